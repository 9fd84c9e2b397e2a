import { inspect } from 'node:util'

import type { Fingerprint } from '../codec/fingerprint.js'
import { printAs, targetKey, Traps } from './draft.js'
import type { CopyOf, Draft, DraftHost, Visit } from './draft.js'
import { SmallMap } from './small-map.js'

type Key = string | symbol
type Properties = Record<Key, unknown>

const ordinary = { writable: true, enumerable: true, configurable: true }
const noKeys = Object.create(null) as Properties

/** The handler of the views of all plain objects of a state. */
export class ObjectTraps extends Traps<Properties> {
  /** An own property, because V8 searches the handler for it at every read. */
  readonly get = (target: Properties, key: Key): unknown => {
    const { host } = this.access
    if (host.hasDeletedProperties && this.#isDeleted(target, key)) return inherited(target)[key]
    const value = target[key]
    if (typeof value !== 'object') return value === undefined && key === targetKey ? target : value
    return key === '__proto__' && !Object.hasOwn(target, key) ? null : host.viewOf(value)
  }

  has(target: Properties, key: Key): boolean {
    return key in (this.#isDeleted(target, key) ? inherited(target) : target)
  }

  ownKeys(target: Properties): Key[] {
    return this.#draftOf(target)?.keys() ?? Object.keys(target)
  }

  getOwnPropertyDescriptor(target: Properties, key: Key): PropertyDescriptor | undefined {
    if (!Object.hasOwn(target, key) || this.#isDeleted(target, key)) return undefined
    return { value: this.get(target, key), writable: true, enumerable: true, configurable: true }
  }

  set(target: Properties, key: Key, value: unknown): boolean {
    const { host } = this.access
    if (typeof key === 'symbol') return host.refuse(target, 'have a symbol as a key')
    host.change(target, key, ObjectDraft).set(key, host.accept(value))
    return true
  }

  deleteProperty(target: Properties, key: Key): boolean {
    const draft = this.access.host.change(target, key, ObjectDraft)
    if (typeof key === 'string') draft.delete(key)
    return true
  }

  #isDeleted(target: Properties, key: Key): boolean {
    return typeof key === 'string' && this.#draftOf(target)?.isDeleted(key) === true
  }

  #draftOf(target: Properties): ObjectDraft | undefined {
    return this.access.current?.draftOf(target) as ObjectDraft | undefined
  }
}

/** Values are written in place. An original property is deleted only at the commit, because a rollback could not put it back into
 *  its position without listing all keys. */
class ObjectDraft implements Draft {
  readonly target: Properties
  readonly #host: DraftHost
  /** The original values of the properties that were overwritten or deleted. */
  readonly #originals = new SmallMap<string, unknown>()
  /** Original keys. One that is set again is also in `#added`. */
  #deleted: Set<string> | null = null
  #added: Set<string> | null = null

  constructor(host: DraftHost, target: Properties) {
    this.#host = host
    this.target = target
  }

  isDeleted(key: string): boolean {
    return this.#deleted?.has(key) === true && this.#added?.has(key) !== true
  }

  keys(): string[] {
    const keys = Object.keys(this.target)
    if (this.#deleted === null) return keys
    // An object lists integer keys first, whenever they were added.
    const ordered = Object.create(null) as Properties
    for (const key of keys) if (this.#isOriginal(key)) ordered[key] = null
    for (const key of this.#added ?? []) ordered[key] = null
    return Object.keys(ordered)
  }

  set(key: string, value: unknown): void {
    if (this.#isOriginal(key)) this.#remember(key)
    else (this.#added ??= new Set()).add(key)
    setOwn(this.target, key, value)
  }

  delete(key: string): void {
    if (!this.#isOriginal(key)) {
      this.#added?.delete(key)
      if (this.#deleted?.has(key) !== true) Reflect.deleteProperty(this.target, key)
      return
    }
    if (this.#deleted === null) {
      this.#deleted = new Set()
      this.#host.hasDeletedProperties = true
      printAs(this.target, () => ({ ...(this.#host.viewOf(this.target) as object) }))
    }
    this.#remember(key)
    this.#deleted.add(key)
  }

  findNew(found: Visit): void {
    for (const key of this.#writtenKeys()) {
      if (this.#host.isNew(this.target[key])) found(this.target[key], key)
    }
  }

  compare(gained: (item: unknown) => void, lost: (item: unknown) => void): void {
    for (const key of this.#writtenKeys()) gained(this.target[key])
    for (const value of this.#originals.values) lost(value)
    this.#added?.forEach(gained)
    this.#deleted?.forEach(lost)
  }

  commit(copyOf: CopyOf, fingerprint: Fingerprint): void {
    if (this.#deleted !== null) this.#commitDeletions(this.#deleted, fingerprint)
    for (const key of this.#writtenKeys()) {
      const value = this.target[key]
      if (typeof value === 'object') setOwn(this.target, key, copyOf(value))
      fingerprint.addWrite(key, value)
    }
  }

  rollback(): void {
    const { target } = this
    if (this.#deleted !== null) Reflect.deleteProperty(target, inspect.custom)
    for (const key of this.#added ?? []) {
      if (!this.#originals.has(key)) Reflect.deleteProperty(target, key)
    }
    for (const key of this.#originals.keys) setOwn(target, key, this.#originals.get(key))
  }

  #commitDeletions(deleted: ReadonlySet<string>, fingerprint: Fingerprint): void {
    const { target } = this
    Reflect.deleteProperty(target, inspect.custom)
    for (const key of deleted) {
      if (this.isDeleted(key)) Reflect.deleteProperty(target, key)
      fingerprint.addWrite(undefined, key)
    }
    // A key that was deleted and set again is still in its original position.
    for (const key of this.#added ?? []) {
      const value = target[key]
      Reflect.deleteProperty(target, key)
      setOwn(target, key, value)
    }
  }

  #writtenKeys(): readonly string[] {
    const { keys } = this.#originals
    const updated = this.#deleted === null ? keys : keys.filter((key) => this.#isOriginal(key))
    return this.#added === null ? updated : [...updated, ...this.#added]
  }

  #isOriginal(key: string): boolean {
    if (this.#added?.has(key) === true || this.#deleted?.has(key) === true) return false
    return Object.hasOwn(this.target, key)
  }

  #remember(key: string): void {
    if (!this.#originals.has(key)) this.#originals.add(key, this.target[key])
  }
}

const inherited = (target: object): Properties =>
  (Object.getPrototypeOf(target) as Properties | null) ?? noKeys

function setOwn(target: Properties, key: string, value: unknown): void {
  if (key === '__proto__') Object.defineProperty(target, key, { value, ...ordinary })
  else target[key] = value
}

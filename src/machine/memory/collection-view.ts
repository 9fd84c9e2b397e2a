/** The view of a Map or Set is a real one, so that Node.js and libraries recognize it. Its own methods work on the target. */
import { inspect } from 'node:util'

import { Existing } from '../codec/object-numbers.js'
import { viewedCollection } from '../codec/value-writer.js'
import { CollectionDraft, valueIn } from './collection-draft.js'
import type { Collection } from './collection-draft.js'
import { Traps } from './draft.js'
import type { Access, DraftHost } from './draft.js'
import { EntryIterator, ViewIterator } from './view-iterator.js'

type Key = string | symbol
type Callback = (...given: unknown[]) => unknown
type Method = (host: DraftHost, target: Collection, first?: unknown, second?: unknown) => unknown

/** The only real member of a view. `structuredClone` bypasses the methods, and fails with this text. */
const notCloneable = Symbol('use plainCopy() from clustor: a Map or Set of the state')

export class CollectionView extends Existing {
  readonly #access: Access
  readonly #target: Collection

  constructor(access: Access, target: Collection) {
    super(target instanceof Map ? new Map().set(notCloneable, null) : new Set().add(notCloneable))
    this.#access = access
    this.#target = target
    Object.defineProperties(this, target instanceof Map ? mapProperties : setProperties)
    Object.preventExtensions(this)
  }

  static targetOf(view: object, access: Access): object | undefined {
    return #target in view && view.#access === access ? view.#target : undefined
  }

  /** Getters take no memory in each view. */
  static propertiesFor(prototype: Collection): PropertyDescriptorMap {
    const properties: PropertyDescriptorMap = {
      size: {
        get(this: CollectionView) {
          return contentsOf(this.#access.host, this.#target).size
        },
      },
    }
    for (const key of [...Reflect.ownKeys(prototype), inspect.custom]) {
      const method = methodOf(prototype, key)
      if (method === undefined) continue
      properties[key] = {
        get(this: CollectionView): Callback {
          return (first, second) => method(this.#access.host, this.#target, first, second)
        },
      }
    }
    return properties
  }
}

/** Commands before the gate `machine-rules` got a proxy. Libraries treat that differently, so their replay needs one too. */
export class CollectionTraps extends Traps<Collection> {
  get(target: Collection, key: Key): unknown {
    const { host } = this.access
    if (key === 'size') return contentsOf(host, target).size
    if (key === viewedCollection) return true
    const method = methodOf(target, key)
    if (method === undefined) return Reflect.get(target, key)
    return (first: unknown, second: unknown) => method(this.access.host, target, first, second)
  }

  ownKeys(): Key[] {
    return []
  }

  set(target: Collection, key: Key): boolean {
    return this.access.host.refuse(target, `have the property ${String(key)}`)
  }
}

function methodOf(collection: Collection, key: Key): Method | undefined {
  if (key === inspect.custom) return shallowCopy
  if (key === 'size' || key in Object.prototype) return undefined
  const builtIn: unknown = Reflect.get(collection, key)
  if (typeof builtIn !== 'function') return undefined
  // The iterator's name is `entries` or `values`.
  const method = methods[key === Symbol.iterator ? builtIn.name : key]
  // The other methods, such as `union`, only read.
  return (
    method ??
    ((host, target, other) => (builtIn as Callback).call(shallowCopy(host, target), other))
  )
}

const draftOf = (host: DraftHost, target: Collection): CollectionDraft | undefined =>
  host.draftOf(target) as CollectionDraft | undefined

const contentsOf = (host: DraftHost, target: Collection): CollectionDraft | Collection =>
  draftOf(host, target) ?? target

/** A real collection of the views of the current contents. */
export function shallowCopy(host: DraftHost, target: Collection): Collection {
  return target instanceof Map ? new Map(entries(host, target)) : new Set(keys(host, target))
}

const has: Method = (host, target, key) => contentsOf(host, target).has(host.targetOf(key))

const get: Method = (host, target, given) => {
  const draft = draftOf(host, target)
  const key = host.targetOf(given)
  return host.viewOf(draft === undefined ? valueIn(target, key) : draft.get(key))
}

const set: Method = (host, target, key, value) => {
  host.change(target, key, CollectionDraft).set(host.accept(key), host.accept(value))
  return host.viewOf(target)
}

const getOrInsertComputed: Method = (host, target, key, make) => {
  if (has(host, target, key) === false) set(host, target, key, (make as Callback)(key))
  return get(host, target, key)
}

function keys(host: DraftHost, target: Collection): Iterable<unknown> {
  if (host.isReadOnly) return new ViewIterator(host, target.keys())
  return iterate(host, target, (key) => host.viewOf(key))
}

function values(host: DraftHost, target: Collection): Iterable<unknown> {
  if (host.isReadOnly) return new ViewIterator(host, target.values())
  return iterate(host, target, (_key, value) => host.viewOf(value))
}

function entries(host: DraftHost, target: Collection): Iterable<[unknown, unknown]> {
  const pairs = host.isReadOnly
    ? new EntryIterator(host, target.keys(), target.values())
    : iterate(host, target, (key, value) => [host.viewOf(key), host.viewOf(value)])
  return pairs as Iterable<[unknown, unknown]>
}

/** Like the iterator of a Map, it sees changes that are made meanwhile. */
function* iterate(host: DraftHost, target: Collection, itemOf: Callback): Generator<unknown, void> {
  let draft: CollectionDraft | undefined
  const originals = target.values()
  for (const key of target.keys()) {
    const original: unknown = originals.next().value
    draft ??= draftOf(host, target)
    if (draft === undefined) yield itemOf(key, original)
    else if (draft.isOriginal(key)) yield itemOf(key, draft.get(key))
  }
  draft ??= draftOf(host, target)
  if (draft === undefined) return
  for (const key of draft.addedKeys()) yield itemOf(key, draft.get(key))
}

const methods: Readonly<Partial<Record<Key, Method>>> = {
  has,
  get,
  set,
  keys,
  values,
  entries,
  getOrInsertComputed,
  getOrInsert: (host, target, key, value) => getOrInsertComputed(host, target, key, () => value),
  add: (host, target, member) => set(host, target, member, member),
  delete: (host, target, key) =>
    host.change(target, key, CollectionDraft).delete(host.targetOf(key)),
  clear: (host, target) => {
    for (const key of iterate(host, target, (each) => each)) {
      host.change(target, key, CollectionDraft).delete(key)
    }
  },
  forEach: (host, target, callback, receiver) => {
    const view = host.viewOf(target)
    const visit = callback as Callback
    for (const entry of entries(host, target)) visit.call(receiver, entry[1], entry[0], view)
  },
}

const mapProperties = CollectionView.propertiesFor(Map.prototype)
const setProperties = CollectionView.propertiesFor(Set.prototype)

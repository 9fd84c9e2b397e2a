import type { Fingerprint } from '../fingerprint.js'
import { ProxyDraft, refuse } from './draft.js'
import { Overlay } from './overlay.js'
import type { Keyed } from './overlay.js'

type Properties = Record<string | symbol, unknown>

const ordinary = { writable: true, enumerable: true, configurable: true }

/** A plain object. Its methods with the names of traps are the handler of its view. */
export class ObjectDraft extends ProxyDraft<Properties> {
  #overlay: Overlay | null = null

  get(target: Properties, key: string | symbol): unknown {
    this.host.assertOpen()
    if (!this.#owns(key)) return (Object.getPrototypeOf(target) as Properties | null)?.[key]
    const value = this.#overlay === null ? target[key] : this.#overlay.get(key)
    return this.host.viewOf(value, this, key)
  }

  has(target: Properties, key: string | symbol): boolean {
    return this.#owns(key) || key in ((Object.getPrototypeOf(target) as object | null) ?? noKeys)
  }

  ownKeys(target: Properties): (string | symbol)[] {
    if (this.#overlay === null) return Object.keys(target)
    // An object lists integer keys first, whenever they were added.
    const ordered = Object.create(null) as Properties
    for (const key of this.#overlay.keys()) ordered[key as string] = null
    return Object.keys(ordered)
  }

  getOwnPropertyDescriptor(
    target: Properties,
    key: string | symbol,
  ): PropertyDescriptor | undefined {
    if (!this.#owns(key)) return undefined
    return { value: this.get(target, key), writable: true, enumerable: true, configurable: true }
  }

  set(_target: Properties, key: string | symbol, value: unknown): boolean {
    if (typeof key === 'symbol') refuse(this, 'have a symbol as a key')
    this.#change(key).set(key, this.host.accept(value))
    return true
  }

  deleteProperty(_target: Properties, key: string | symbol): boolean {
    this.#change(key).delete(key)
    return true
  }

  findNew(found: (value: unknown, key: unknown) => void): void {
    this.#overlay?.findNew(this.host, found)
  }

  commit(copyOf: (value: unknown) => unknown, fingerprint: Fingerprint): void {
    this.#overlay?.commit(copyOf, fingerprint)
  }

  #owns(key: string | symbol): boolean {
    return this.#overlay === null ? Object.hasOwn(this.target, key) : this.#overlay.has(key)
  }

  #change(key: string | symbol): Overlay {
    this.host.willChange(this, key)
    return (this.#overlay ??= new Overlay(new OwnProperties(this.target)))
  }
}

const noKeys = Object.create(null) as object

class OwnProperties implements Keyed {
  readonly #object: Properties

  constructor(object: Properties) {
    this.#object = object
  }

  has(key: string): boolean {
    return Object.hasOwn(this.#object, key)
  }

  get(key: string): unknown {
    return this.#object[key]
  }

  set(key: string, value: unknown): void {
    if (key === '__proto__') Object.defineProperty(this.#object, key, { value, ...ordinary })
    else this.#object[key] = value
  }

  delete(key: string): boolean {
    return Reflect.deleteProperty(this.#object, key)
  }

  keys(): string[] {
    return Object.keys(this.#object)
  }
}

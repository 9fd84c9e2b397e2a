import type { Fingerprint } from '../fingerprint.js'
import { viewedCollection } from '../value-writer.js'
import { ProxyDraft, refuse } from './draft.js'
import { Overlay } from './overlay.js'
import type { Keyed } from './overlay.js'

type Collection = Map<unknown, unknown> | Set<unknown>
type Method = (draft: CollectionDraft, ...given: never[]) => unknown

/** A Map or a Set. A Set is treated as a Map from each member to itself. */
export class CollectionDraft extends ProxyDraft<Collection> {
  readonly #overlay = new Overlay('get' in this.target ? this.target : membersOf(this.target))

  /** The built-in methods reject a proxy as their receiver, so a view has its own. */
  static readonly #methods: Readonly<Record<string | symbol, Method | undefined>> = {
    __proto__: null as never,
    has: (draft, key: unknown) => draft.#overlay.has(draft.host.targetOf(key)),
    get: (draft, key: unknown) => draft.#valueAt(draft.host.targetOf(key)),
    set: (draft, key: unknown, value: unknown) => draft.#put(key, value),
    add: (draft, member: unknown) => draft.#put(member, member),
    getOrInsert: (draft, key: unknown, value: unknown) => draft.#ensure(key, () => value),
    getOrInsertComputed: (draft, key: unknown, make: (key: unknown) => unknown) =>
      draft.#ensure(key, make),
    delete: (draft, key: unknown) => draft.#change(key).delete(draft.host.targetOf(key)),
    clear: (draft) => {
      for (const key of draft.#overlay.keys()) draft.#change(key).delete(key)
    },
    keys: (draft) => draft.#each((key) => draft.host.viewOf(key, draft, key)),
    values: (draft) => draft.#each((key) => draft.#valueAt(key)),
    entries: (draft) => draft.#each((key) => draft.#entryAt(key)),
    forEach: (draft, visit: (...given: unknown[]) => unknown, receiver: unknown) => {
      for (const [key, value] of draft.#each((each) => draft.#entryAt(each))) {
        visit.call(receiver, value, key, draft.view)
      }
    },
  }

  get(target: Collection, key: string | symbol): unknown {
    this.host.assertOpen()
    if (key === 'size') return target.size + this.#overlay.growth
    if (key === viewedCollection) return true
    const builtIn: unknown = Reflect.get(target, key)
    if (typeof builtIn !== 'function' || key === 'constructor') return builtIn
    // The iterator's name is `entries` or `values`.
    const method = CollectionDraft.#methods[key === Symbol.iterator ? builtIn.name : key]
    if (method !== undefined) return (...given: never[]) => method(this, ...given)
    if ('get' in target || key in Object.prototype) return builtIn
    // The other methods of a Set, such as `union`, only read.
    return builtIn.bind(new Set(this.view as Set<unknown>))
  }

  set(_target: Collection, key: string | symbol): boolean {
    return refuse(this, `have the property ${String(key)}`)
  }

  override stepTo(key: unknown): string {
    const isShown = typeof key === 'string' || typeof key === 'number'
    return 'get' in this.target ? `.get(${isShown ? JSON.stringify(key) : '…'})` : '<member>'
  }

  findNew(found: (value: unknown, key: unknown) => void): void {
    this.#overlay.findNew(this.host, found)
  }

  commit(copyOf: (value: unknown) => unknown, fingerprint: Fingerprint): void {
    this.#overlay.commit(copyOf, fingerprint)
  }

  *#each<Item>(itemAt: (key: unknown) => Item): Generator<Item, void> {
    for (const key of this.#overlay.keys()) yield itemAt(key)
  }

  #entryAt(key: unknown): [unknown, unknown] {
    return [this.host.viewOf(key, this, key), this.#valueAt(key)]
  }

  #valueAt(key: unknown): unknown {
    return this.host.viewOf(this.#overlay.get(key), this, key)
  }

  #put(key: unknown, value: unknown): object {
    this.#change(key).set(this.host.accept(key), this.host.accept(value))
    return this.view
  }

  #ensure(key: unknown, make: (key: unknown) => unknown): unknown {
    if (!this.#overlay.has(this.host.targetOf(key))) this.#put(key, make(key))
    return this.#valueAt(this.host.targetOf(key))
  }

  #change(key: unknown): Overlay {
    this.host.willChange(this, key)
    return this.#overlay
  }
}

const membersOf = (set: Set<unknown>): Keyed => ({
  has: (member) => set.has(member),
  get: (member) => member,
  set: (member) => set.add(member),
  delete: (member) => set.delete(member),
  keys: () => set.keys(),
})

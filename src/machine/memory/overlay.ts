import type { Fingerprint } from '../fingerprint.js'
import type { DraftHost } from './draft.js'

/** The operations of an object, a Map or a Set. */
export interface Keyed {
  has(key: unknown): boolean
  get(key: unknown): unknown
  set(key: unknown, value: unknown): unknown
  delete(key: unknown): unknown
  keys(): Iterable<unknown>
}

/** Changes to a keyed container that reach it only at the commit. An undo journal could not put a deleted key back into its place
 *  without listing all keys. */
export class Overlay {
  readonly #base: Keyed
  /** New values of keys that keep their place. */
  #updated: Map<unknown, unknown> | null = null
  /** Keys of the base that were deleted. One that is set again is also in `#added`. */
  #deleted: Set<unknown> | null = null
  #added: Map<unknown, unknown> | null = null

  constructor(base: Keyed) {
    this.#base = base
  }

  /** By how many keys the container has grown. */
  get growth(): number {
    return (this.#added?.size ?? 0) - (this.#deleted?.size ?? 0)
  }

  has(key: unknown): boolean {
    return this.#isInBase(key) || this.#added?.has(key) === true
  }

  get(key: unknown): unknown {
    if (this.#updated?.has(key) === true) return this.#updated.get(key)
    if (this.#added?.has(key) === true) return this.#added.get(key)
    return this.#deleted?.has(key) === true ? undefined : this.#base.get(key)
  }

  set(key: unknown, value: unknown): void {
    if (this.#isInBase(key)) (this.#updated ??= new Map()).set(key, value)
    else (this.#added ??= new Map()).set(key, value)
  }

  delete(key: unknown): boolean {
    if (!this.#isInBase(key)) return this.#added?.delete(key) ?? false
    this.#updated?.delete(key)
    ;(this.#deleted ??= new Set()).add(key)
    return true
  }

  /** Like the iterator of a Map, it sees changes that are made meanwhile. */
  *keys(): Generator<unknown, void> {
    for (const key of this.#base.keys()) if (this.#deleted?.has(key) !== true) yield key
    if (this.#added !== null) yield* this.#added.keys()
  }

  findNew(host: DraftHost, found: (value: unknown, key: unknown) => void): void {
    const visit = (value: unknown, key: unknown): void => {
      if (host.isNew(key)) found(key, key)
      if (host.isNew(value)) found(value, key)
    }
    this.#updated?.forEach(visit)
    this.#added?.forEach(visit)
  }

  commit(copyOf: (value: unknown) => unknown, fingerprint: Fingerprint): void {
    const write = (value: unknown, key: unknown): void => {
      this.#base.set(copyOf(key), copyOf(value))
      fingerprint.addWrite(key, value)
    }
    this.#deleted?.forEach((key) => {
      this.#base.delete(key)
      fingerprint.addWrite(undefined, key)
    })
    this.#updated?.forEach(write)
    this.#added?.forEach(write)
  }

  #isInBase(key: unknown): boolean {
    return this.#base.has(key) && this.#deleted?.has(key) !== true
  }
}

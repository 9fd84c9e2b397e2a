import type { Fingerprint } from '../codec/fingerprint.js'
import type { CopyOf, Draft, DraftHost, Visit } from './draft.js'

/** A Set is treated as a Map from each member to itself. */
export type Collection = Map<unknown, unknown> | Set<unknown>

export const valueIn = (target: Collection, key: unknown): unknown =>
  target instanceof Map ? target.get(key) : key

/** Changes to a Map or Set reach it only at the commit. An undo journal could not put a deleted key back into its position without
 *  listing all keys. */
export class CollectionDraft implements Draft {
  readonly target: Collection
  readonly #host: DraftHost
  /** New values of keys that keep their position. */
  #updated: Map<unknown, unknown> | null = null
  /** Original keys. One that is set again is also in `#added`. */
  #deleted: Set<unknown> | null = null
  #added: Map<unknown, unknown> | null = null

  constructor(host: DraftHost, target: Collection) {
    this.#host = host
    this.target = target
  }

  get size(): number {
    return this.target.size + (this.#added?.size ?? 0) - (this.#deleted?.size ?? 0)
  }

  has(key: unknown): boolean {
    return this.isOriginal(key) || this.#added?.has(key) === true
  }

  isOriginal(key: unknown): boolean {
    return this.target.has(key) && this.#deleted?.has(key) !== true
  }

  addedKeys(): Iterable<unknown> {
    return this.#added?.keys() ?? []
  }

  get(key: unknown): unknown {
    if (this.#updated?.has(key) === true) return this.#updated.get(key)
    if (this.#added?.has(key) === true) return this.#added.get(key)
    return this.#deleted?.has(key) === true ? undefined : valueIn(this.target, key)
  }

  set(key: unknown, value: unknown): void {
    if (this.isOriginal(key)) (this.#updated ??= new Map()).set(key, value)
    else (this.#added ??= new Map()).set(key, value)
  }

  delete(key: unknown): boolean {
    if (!this.isOriginal(key)) return this.#added?.delete(key) ?? false
    this.#updated?.delete(key)
    ;(this.#deleted ??= new Set()).add(key)
    return true
  }

  findNew(found: Visit): void {
    const visit: Visit = (value, key) => {
      if (this.#host.isNew(key)) found(key, key)
      if (this.#host.isNew(value)) found(value, key)
    }
    this.#updated?.forEach(visit)
    this.#added?.forEach(visit)
  }

  compare(gained: (item: unknown) => void, lost: (item: unknown) => void): void {
    this.#updated?.forEach((value, key) => {
      gained(value)
      lost(valueIn(this.target, key))
    })
    this.#added?.forEach((value, key) => [key, value].forEach(gained))
    this.#deleted?.forEach((key) => [key, valueIn(this.target, key)].forEach(lost))
  }

  commit(copyOf: CopyOf, fingerprint: Fingerprint): void {
    const { target } = this
    const write: Visit = (value, key) => {
      if (target instanceof Map) target.set(copyOf(key), copyOf(value))
      else target.add(copyOf(key))
      fingerprint.addWrite(key, value)
    }
    this.#deleted?.forEach((key) => {
      target.delete(key)
      fingerprint.addWrite(undefined, key)
    })
    this.#updated?.forEach(write)
    this.#added?.forEach(write)
  }

  rollback(): void {
    // The target has not been touched.
  }
}

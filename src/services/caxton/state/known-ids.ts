import { idCharactersMax } from '../base/json.js'

/** An id alone is known for all receivers. `further` marks an id that another receiver had first. */
export type KnownId = string | readonly [id: string, receiver: string, further?: 1]

export const knownIdsMin = 1_000_000

/** Remembers at least the latest `countMin` ids, and forgets older ones a hundredth of that at a time. */
export class KnownIds {
  readonly #countMin: number
  /** With the first receiver of each; null for all receivers. */
  readonly #ids = new Map<string, string | null>()
  readonly #further = new Set<string>()
  #open: KnownId[] = []
  /** Full generations, the newest first. They are serialized once: a million ids in every snapshot would stall Raft. */
  #sealed: { readonly count: number; readonly json: Buffer }[] = []

  constructor(countMin: number) {
    this.#countMin = countMin
  }

  /** Without a receiver: whether any has had the id. */
  has(id: string, receiver?: string): boolean {
    const first = this.#ids.get(id)
    if (receiver === undefined) return first !== undefined
    return first === null || first === receiver || this.slotOf(id, receiver) !== id
  }

  /** Undefined for an id that is unknown, or known for all receivers. */
  firstReceiverOf(id: string): string | undefined {
    return this.#ids.get(id) ?? undefined
  }

  /** Under which name the answer to a message, or its dead letter, is kept: its id, unless another receiver had that first. */
  slotOf(id: string, receiver: string): string {
    if (this.#further.size === 0) return id
    const pair = pairOf(id, receiver)
    return this.#further.has(pair) ? pair : id
  }

  add(id: string, receiver?: string): void {
    const known: KnownId =
      receiver === undefined ? id : this.#ids.has(id) ? [id, receiver, 1] : [id, receiver]
    this.#remember(known)
    if (this.#open.push(known) < this.#countMin / 100) return
    this.#sealed.unshift(seal(this.#open.splice(0)))
    const size = this.#ids.size + this.#further.size
    if (size - (this.#sealed.at(-1)?.count ?? 0) < this.#countMin) return
    for (const old of JSON.parse(String(this.#sealed.pop()?.json)) as KnownId[]) this.#forget(old)
  }

  save(): KnownId[][] {
    return [[...this.#open]]
  }

  /** Lists in JSON, for `loadSealed`. */
  saveSealed(): Buffer[] {
    return this.#sealed.map(({ json }) => json)
  }

  load([open = [], ...older]: KnownId[][]): void {
    this.#open = open
    this.#sealed = []
    this.#ids.clear()
    this.#further.clear()
    for (const known of open) this.#remember(known)
    for (const ids of older) this.loadSealed(ids)
  }

  loadSealed(ids: readonly KnownId[]): void {
    this.#sealed.push(seal(ids))
    for (const known of ids) this.#remember(known)
  }

  #remember(known: KnownId): void {
    if (typeof known === 'string') this.#ids.set(known, null)
    else if (known[2] === undefined) this.#ids.set(known[0], known[1])
    else this.#further.add(pairOf(known[0], known[1]))
  }

  #forget(known: KnownId): void {
    if (typeof known === 'string') this.#ids.delete(known)
    else if (known[2] === undefined) this.#ids.delete(known[0])
    else this.#further.delete(pairOf(known[0], known[1]))
  }
}

/** Longer than any id, so that no client can choose it as one. */
const pairOf = (id: string, receiver: string): string =>
  JSON.stringify([id, receiver]).padEnd(idCharactersMax + 1)

const seal = (ids: readonly KnownId[]) => ({
  count: ids.length,
  json: Buffer.from(JSON.stringify(ids)),
})

/** Request ids are 32 bits on the wire; these stay small integers for V8. */
const idCount = 2 ** 30
const slotCountMin = 64

/** The unanswered requests of a connection, by id.
 *
 *  A request's slot is its id modulo the number of slots, and ids whose slot is taken are skipped. A `Map` would do, but each of its
 *  discarded tables refers to the next, so that one in V8's old generation keeps every later request alive until a full collection. */
export class PendingRequests<Request> {
  #ids: number[] = new Array<number>(slotCountMin).fill(0)
  #requests: (Request | null)[] = new Array<null>(slotCountMin).fill(null)
  #lastId = 0
  #count = 0

  get count(): number {
    return this.#count
  }

  /** @returns the id of the request, which no other unanswered one has. */
  add(request: Request): number {
    if (this.#count * 2 >= this.#ids.length) this.#grow()
    do this.#lastId = (this.#lastId + 1) % idCount
    while (this.#requests[this.#slotOf(this.#lastId)] !== null)
    this.#place(this.#lastId, request)
    this.#count += 1
    return this.#lastId
  }

  get(id: number): Request | null {
    const slot = this.#slotOf(id)
    return this.#ids[slot] === id ? (this.#requests[slot] ?? null) : null
  }

  /** Removes a request and returns it; null if there is none with that id. */
  take(id: number): Request | null {
    const request = this.get(id)
    if (request === null) return null
    this.#requests[this.#slotOf(id)] = null
    this.#count -= 1
    return request
  }

  /** The ids in use, oldest first. */
  ids(): number[] {
    const age = (id: number): number => (this.#lastId - id + idCount) % idCount
    return this.#ids
      .filter((_, slot) => this.#requests[slot] !== null)
      .sort((a, b) => age(b) - age(a))
  }

  #slotOf(id: number): number {
    return id & (this.#ids.length - 1)
  }

  #place(id: number, request: Request): void {
    const slot = this.#slotOf(id)
    this.#ids[slot] = id
    this.#requests[slot] = request
  }

  /** Ids that have different slots still do when there are twice as many. */
  #grow(): void {
    const [ids, requests] = [this.#ids, this.#requests]
    this.#ids = new Array<number>(2 * ids.length).fill(0)
    this.#requests = new Array<null>(2 * ids.length).fill(null)
    for (const [slot, request] of requests.entries()) {
      if (request !== null) this.#place(ids[slot] ?? 0, request)
    }
  }
}

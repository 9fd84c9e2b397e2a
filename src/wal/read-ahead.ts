import { drop, hold, surrender } from '../os/lent-bytes.js'
import type { Ownership } from '../os/lent-bytes.js'
import type { FrameBatch } from './replica-log.js'

/** Entries to read: as many as fit into `bytesMax`, and at least one. */
export interface BatchRequest {
  readonly firstIndex: number
  readonly lastIndex: number
  readonly bytesMax: number
  /** Default: `keep`. */
  readonly ownership?: Ownership | undefined
}

interface StartedRead extends BatchRequest {
  /** Its bytes are held. Null if the read failed. Whoever needs the batch reads again, and gets the error of that moment. */
  readonly batch: Promise<FrameBatch | null>
}

/** Reads batches before they are requested, while the caller works on the previous one.
 *  Its owner calls `discard` whenever entries are dropped. */
export class ReadAhead {
  readonly #fetch: (request: BatchRequest) => Promise<FrameBatch>
  readonly #batchesMax: number
  /** Oldest first. */
  readonly #started: StartedRead[] = []

  constructor(fetch: (request: BatchRequest) => Promise<FrameBatch>, batchesMax: number) {
    this.#fetch = fetch
    this.#batchesMax = batchesMax
  }

  get isEmpty(): boolean {
    return this.#started.length === 0
  }

  /** Starts a read that is expected next. Beyond `batchesMax`, the oldest one is dropped. */
  start(request: BatchRequest): void {
    if (this.#started.length === this.#batchesMax) this.#started.splice(0, 1).forEach(abandon)
    this.#started.push({ ...request, batch: this.#fetch(request).then(held, () => null) })
  }

  /** Returns a batch that was read ahead if it fits the request, and otherwise reads one. */
  async read(request: BatchRequest): Promise<FrameBatch> {
    const position = this.#started.findIndex((started) => fits(started, request))
    const batch = position < 0 ? null : await this.#started.splice(position, 1)[0]?.batch
    if (batch === null || batch === undefined) return await this.#fetch(request)
    drop(batch.bytes)
    // It may have been read ahead for another caller.
    if (request.ownership !== 'borrow') surrender(batch.bytes)
    return batch
  }

  discard(): void {
    this.#started.splice(0).forEach(abandon)
  }
}

function held(batch: FrameBatch): FrameBatch {
  hold(batch.bytes)
  return batch
}

function abandon({ batch }: StartedRead): void {
  // eslint-disable-next-line @typescript-eslint/no-floating-promises -- It is never rejected.
  batch.then((read) => read && drop(read.bytes))
}

const fits = (started: BatchRequest, request: BatchRequest): boolean =>
  started.firstIndex === request.firstIndex &&
  started.lastIndex <= request.lastIndex &&
  started.bytesMax <= request.bytesMax

import { CallStopped } from '../../machine/storage/storage.js'

/** After a lost batch, each call commits by itself for this long, so that one kind of call cannot keep delaying the others. */
const separateMs = 10_000

interface StoppedCall {
  /** Where the proposal is in the queue's buffer. That tells it from a neighbour with the same bytes. */
  readonly byteOffset: number
  readonly payload: Buffer
  readonly error: CallStopped
}

/** What a leader remembers about the last batch whose shared transaction was lost. */
export class LostBatches {
  #separateUntilMs = -Infinity
  #stopped: StoppedCall | null = null

  get allowsSharing(): boolean {
    return performance.now() >= this.#separateUntilMs
  }

  noteLoss(): void {
    this.#separateUntilMs = performance.now() + separateMs
  }

  /** A call that has used up its time must not take that time again when its batch is repeated. */
  noteCause(payload: Uint8Array, error: unknown): void {
    if (!(error instanceof CallStopped)) return
    this.#stopped = { byteOffset: payload.byteOffset, payload: Buffer.from(payload), error }
  }

  /** @returns the error with which this proposal was stopped in the lost batch. */
  takeStop(payload: Uint8Array): CallStopped | null {
    const stopped = this.#stopped
    if (stopped?.byteOffset !== payload.byteOffset || !stopped.payload.equals(payload)) return null
    this.#stopped = null
    return stopped.error
  }
}

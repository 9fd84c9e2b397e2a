import { KeyValueMachine } from '../../src/key-value/machine.js'
import { decodeCommand } from '../../src/key-value/codec.js'
import type {
  CommittedBatch,
  CommittedEntry,
  SnapshotMoment,
  StateMachine,
} from '../../src/apply/state-machine.js'
import { integerBetween } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import { Digest } from './digest.js'

/** One entry that a machine applied, and a digest of all that it had applied and answered by then. */
export interface AppliedEntry {
  readonly index: number
  /** The value that the command writes, unique in a run; null for a command that writes none. */
  readonly value: string | null
  readonly digest: string
}

/** How long a machine takes for a batch. */
export interface ApplyDelay {
  readonly random: Random
  stepsMax: number
}

/** A machine that can be watched. */
export interface InnerMachine {
  apply(batch: CommittedBatch): readonly unknown[]
  snapshot(at: SnapshotMoment): AsyncIterable<Uint8Array>
  restore(chunks: AsyncIterable<Uint8Array>): Promise<void>
}

const digestBytes = 16

async function* withHead(
  head: Uint8Array,
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, undefined> {
  yield head
  yield* chunks
}

async function* inOnePiece(bytes: Uint8Array): AsyncGenerator<Uint8Array, void, undefined> {
  yield await Promise.resolve(bytes)
}

/** The key-value machine or another one, remembering what reached it. */
export class WatchedMachine implements StateMachine {
  readonly keyValue = new KeyValueMachine()
  readonly applied: AppliedEntry[] = []
  readonly #inner: InnerMachine
  readonly #delay: ApplyDelay | null
  /** What is to be done with a batch, and in how many steps. */
  #pending: { steps: number; readonly answer: () => void } | null = null
  readonly #digest = new Digest()

  /** @param delay null: `apply` answers without a promise. */
  constructor(delay: ApplyDelay | null, inner?: InnerMachine) {
    this.#inner = inner ?? this.keyValue
    this.#delay = delay
  }

  apply(batch: CommittedBatch): readonly unknown[] | Promise<readonly unknown[]> {
    return this.#delay === null ? this.#apply(batch) : this.#applyLater(batch, this.#delay)
  }

  /** The digest travels with the rows: who goes on from a snapshot is held to what all others have applied. */
  snapshot(at: SnapshotMoment): AsyncIterable<Uint8Array> {
    return withHead(Buffer.from(this.#digest.toString()), this.#inner.snapshot(at))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const parts: Uint8Array[] = []
    for await (const chunk of chunks) parts.push(Buffer.from(chunk))
    const bytes = Buffer.concat(parts)
    this.#digest.resume(bytes.toString('latin1', 0, digestBytes))
    await this.#inner.restore(inOnePiece(bytes.subarray(digestBytes)))
  }

  /** A step of time passes. */
  step(): void {
    if (this.#pending === null) return
    this.#pending.steps -= 1
    if (this.#pending.steps > 0) return
    this.#pending.answer()
    this.#pending = null
  }

  /** From now on it takes no time. */
  calm(): void {
    if (this.#delay !== null) this.#delay.stepsMax = 0
  }

  #applyLater(
    batch: CommittedBatch,
    { random, stepsMax }: ApplyDelay,
  ): Promise<readonly unknown[]> {
    const steps = integerBetween(random, 0, stepsMax)
    if (steps === 0) return Promise.resolve(this.#apply(batch))
    return new Promise((resolve) => {
      const answer = (): void => {
        resolve(this.#apply(batch))
      }
      this.#pending = { steps, answer }
    })
  }

  #apply(batch: CommittedBatch): readonly unknown[] {
    const results = this.#inner.apply(batch)
    for (const [at, entry] of batch.entries()) this.#note(entry, results[at])
    return results
  }

  #note({ index, payload }: CommittedEntry, result: unknown): void {
    this.#digest.addNumber(index)
    this.#digest.add(payload)
    this.#digest.add(result instanceof Uint8Array ? result : Buffer.from(JSON.stringify(result)))
    const command = this.#inner === this.keyValue ? decodeCommand(payload) : null
    const written = command === null || command.kind === 'delete' ? null : command.value
    const value = written === null ? null : Buffer.from(written).toString()
    this.applied.push({ index, value, digest: this.#digest.toString() })
  }
}

/** Admits the proposals of a machine that does not execute them on the leader, by the disk space of the voters
 *  (docs/explanation/databases.md, "Partitions without a page log"). */
import { decodeProposal } from '../../apply/command.js'
import type { Command, SessionStamp } from '../../apply/command.js'
import { viewOf } from '../../base/bytes.js'
import type { ClustorError } from '../../base/errors.js'
import { readUint32 } from '../../base/integers.js'
import { drop, hold } from '../../os/lent-bytes.js'
import { entryKinds } from '../../raft/entry-range.js'
import { framePrefixBytes, frameTrailerBytes } from '../../wal/frames.js'
import { asClustorError } from '../stop-errors.js'
import type { ProposalBatch, ProposalQueue } from './proposals.js'
import { RefusedSessions } from './refused-sessions.js'

/** What a leader knows about the disks of the voters, and about its machine. */
export interface ProposalSpace {
  /** Whether nothing speaks against so many more bytes of log. It waits for no voter. */
  takesSmallWrite(logBytes: number): boolean
  /** @returns by how many bytes a proposal would grow the state; less than zero if it deletes data. */
  growthOf(payload: Uint8Array): number
  /** @returns why a majority has no room for the write; null if it has. */
  claim(logBytes: number, growthBytes: number): Promise<ClustorError | null>
}

interface DiskAdmissionParts {
  readonly queue: ProposalQueue
  readonly ticks: { nowMs(): number }
  readonly wake: () => void
}

/** A batch that stays taken from the queue until the voters have answered. */
interface HeldBatch {
  readonly batch: ProposalBatch
  /** Whether all its proposals change the size of the state in the same direction. */
  readonly isUniform: boolean
  /** Undefined until then. */
  refusal?: ClustorError | null
}

/** So much log passes between two checks, which spares a quiet partition the calls to its voters. A reserve covers it. */
const uncheckedBytesMax = 64 * 1024
/** A batch becomes a block of the log, which is aligned to a page. */
const blockPaddingBytes = 4096
/** After a refusal, deletions and other proposals go into separate batches for this long. A client retries sooner. */
const shortageMs = 10_000

export class DiskAdmission {
  readonly #parts: DiskAdmissionParts
  readonly #space: ProposalSpace
  readonly #refused = new RefusedSessions()
  #held: HeldBatch | null = null
  #uncheckedBytes = 0
  /** Null while no proposal has been refused lately. */
  #shortUntilMs: number | null = null

  constructor(parts: DiskAdmissionParts, space: ProposalSpace) {
    this.#parts = parts
    this.#space = space
  }

  /** Whether proposals are admitted one by one. Each then needs a call of its own in the queue. */
  get isShort(): boolean {
    return this.#shortUntilMs !== null
  }

  /** Of the batch that has been taken from the queue, if any. */
  get state(): 'none' | 'waiting' | 'decided' {
    if (this.#held === null) return 'none'
    return this.#held.refusal === undefined ? 'waiting' : 'decided'
  }

  /** In place of `ProposalQueue.takeBatch`, on a leader. @returns null if no batch may be appended yet. */
  takeBatch(): ProposalBatch | null {
    const { queue, ticks } = this.#parts
    if (this.#held !== null) return this.#release(this.#held)
    if (this.#shortUntilMs !== null && ticks.nowMs() >= this.#shortUntilMs) this.#endShortage()
    if (this.isShort && queue.nextCall?.kind === entryKinds.normal) return this.#holdUniform()
    const batch = queue.takeBatch()
    if (batch?.kind !== entryKinds.normal || this.#hasCredit(batch)) return batch
    return this.#hold({ batch, isUniform: false }, batch.bytes.length)
  }

  /** Forgets the held batch, whose proposals the caller drops. */
  abandon(): void {
    this.#held = null
    this.#endShortage()
  }

  #endShortage(): void {
    this.#shortUntilMs = null
    this.#refused.clear()
  }

  #hasCredit(batch: ProposalBatch): boolean {
    this.#uncheckedBytes += logBytesOf(batch)
    if (this.#uncheckedBytes < uncheckedBytesMax) return true
    const hasCredit = this.#space.takesSmallWrite(this.#uncheckedBytes)
    this.#uncheckedBytes = hasCredit ? 0 : uncheckedBytesMax
    return hasCredit
  }

  /** Takes the next proposals that all delete data, all add some, or all do neither. Those behind a refused one are rejected. */
  #holdUniform(): null {
    const { queue } = this.#parts
    let first: number | ClustorError | undefined
    let growthBytes = 0
    const batch = queue.takeBatch((frames) => {
      const commands = commandsIn(frames)
      const earlier = this.#refused.errorBefore(commands[0]?.stamp ?? null)
      const bytes = earlier === null ? this.#growthOf(commands) : 0
      const kind = earlier ?? Math.sign(bytes)
      if (kind !== (first ??= kind)) return false
      growthBytes += bytes
      return true
    })
    const error = typeof first === 'object' ? first : null
    if (error !== null) queue.dropped(() => error)
    else if (batch !== null) this.#hold({ batch, isUniform: true }, growthBytes)
    return null
  }

  /** A refusal in the place of a proposal counts as a deletion, because one may be waiting behind it in its session. */
  #growthOf(commands: readonly Command[]): number {
    const growthOf = ({ refusal, payload }: Command): number =>
      refusal === null ? this.#space.growthOf(payload) : -1
    return commands.reduce((bytes, command) => bytes + growthOf(command), 0)
  }

  #hold(held: HeldBatch, growthBytes: number): null {
    const decide = (refusal: ClustorError | null): void => {
      held.refusal = refusal
      this.#parts.wake()
    }
    this.#held = held
    hold(held.batch.bytes)
    this.#space
      .claim(logBytesOf(held.batch), growthBytes)
      .then(decide, (error: unknown) => decide(asClustorError(error)))
    return null
  }

  #release({ batch, isUniform, refusal }: HeldBatch): ProposalBatch | null {
    const { queue, ticks } = this.#parts
    if (refusal === undefined) return null
    this.#held = null
    drop(batch.bytes)
    if (refusal === null) {
      if (isUniform) for (const stamp of stampsOf(batch)) this.#refused.accept(stamp)
      return batch
    }
    this.#shortUntilMs = ticks.nowMs() + shortageMs
    if (!isUniform) {
      queue.putBack()
      return null
    }
    // The first of each session comes last, and counts.
    for (const stamp of stampsOf(batch).reverse()) this.#refused.refuse(stamp, refusal)
    queue.dropped(() => refusal)
    return null
  }
}

const logBytesOf = ({ bytes }: ProposalBatch): number => bytes.length + blockPaddingBytes

const stampsOf = ({ bytes }: ProposalBatch): (SessionStamp | null)[] =>
  commandsIn(bytes).map(({ stamp }) => stamp)

function commandsIn(frames: Uint8Array): Command[] {
  const commands: Command[] = []
  for (let start = 0; start < frames.length;) {
    const end = start + readUint32(frames, start)
    commands.push(decodeProposal(viewOf(frames, start + framePrefixBytes, end - frameTrailerBytes)))
    start = end
  }
  return commands
}

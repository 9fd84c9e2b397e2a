import { continuedFlag, flagsOffset, partFlag, writeEnvelope } from '../../apply/command.js'
import type { Parts } from '../../apply/execution.js'
import type { Term } from '../../base/ids.js'
import { writeUint32 } from '../../base/integers.js'
import { drop, hold, lend } from '../../os/lent-bytes.js'
import { entryKinds } from '../../raft/entry-range.js'
import { frameOverheadBytes, framePrefixBytes } from '../../wal/frames.js'
import { executedLimitBytes, proposalLimits } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'
import type { ProposalBatch } from './proposals.js'

export interface ExecutedEntry {
  readonly envelope: Uint8Array
  readonly payload: Uint8Array
  /** Whether a proposal was taken from the queue for it. Such entries come first. */
  readonly isProposal: boolean
}

/** What one batch of an execution has produced. */
interface Executed {
  readonly term: Term
  readonly queuedMs: number
  readonly entries: readonly ExecutedEntry[]
  readonly parts: Parts | null
}

export interface ExecutedBatch extends ProposalBatch {
  readonly proposalCount: number
}

/** Of an entry without a session. */
export const plainEnvelope = new Uint8Array(2)
writeEnvelope(plainEnvelope, 0, null, false)

/** A replica decodes a part within a few milliseconds. */
export const partBytesMax = 256 * 1024
/** With less room left in a batch, the first part goes into the next one. */
const partRoomMin = 1024

export const frameBytesOf = ({ envelope, payload }: ExecutedEntry): number =>
  frameOverheadBytes + envelope.length + payload.length

/** An entry may be a view of the queue's memory, which later proposals overwrite. */
export const copyOfEntry = (entry: ExecutedEntry): ExecutedEntry => ({
  ...entry,
  envelope: Buffer.from(entry.envelope),
  payload: Buffer.from(entry.payload),
})

/** The entries of one executed batch on their way into the log. They may need many appends. */
export class ExecutedEntries {
  readonly term: Term
  /** Whether the log has some of them. The others must then follow before any other entry. */
  hasBegun = false
  readonly #queuedMs: number
  readonly #settings: ReplicaSettings
  readonly #isGroup: boolean
  #entries: readonly ExecutedEntry[]
  /** Null after the last part. */
  #parts: Parts | null
  readonly #abandon: () => void
  /** It stays until the core has taken it. */
  #batch: ExecutedBatch | null = null

  constructor({ term, queuedMs, entries, parts }: Executed, settings: ReplicaSettings) {
    this.term = term
    this.#queuedMs = queuedMs
    this.#settings = settings
    this.#isGroup = parts !== null
    this.#entries = entries
    this.#parts = parts
    this.#abandon = () => parts?.abandon()
  }

  get isDone(): boolean {
    return this.#batch === null && this.#entries.length === 0 && this.#parts === null
  }

  /** @param firstIndex that the batch will have. @throws as `Parts.next`. */
  nextBatch(firstIndex: number): ExecutedBatch {
    if (this.#batch !== null) return this.#batch
    this.#batch = this.#build(firstIndex)
    hold(this.#batch.bytes)
    return this.#batch
  }

  appended(): void {
    this.hasBegun = true
    if (this.#batch !== null) drop(this.#batch.bytes)
    this.#batch = null
  }

  abandon(): void {
    this.#abandon()
  }

  #build(firstIndex: number): ExecutedBatch {
    const { batchBytesMax } = proposalLimits(this.#settings)
    const taken: ExecutedEntry[] = []
    let byteCount = 0
    for (const entry of this.#entries) {
      if (taken.length > 0 && byteCount + frameBytesOf(entry) > batchBytesMax) break
      taken.push(entry)
      byteCount += frameBytesOf(entry)
    }
    this.#entries = this.#entries.slice(taken.length).map(copyOfEntry)
    const flags = taken.map((): number => (this.#isGroup ? continuedFlag : 0))
    const room = batchBytesMax - byteCount - frameOverheadBytes - plainEnvelope.length
    if (this.#parts !== null && this.#entries.length === 0 && room >= partRoomMin) {
      const bytesMax = Math.min(room, partBytesMax, executedLimitBytes(this.#settings))
      const { payload, isLast } = this.#parts.next(firstIndex + taken.length, bytesMax)
      taken.push({ envelope: plainEnvelope, payload, isProposal: false })
      flags.push(isLast ? partFlag : partFlag | continuedFlag)
      if (isLast) this.#parts = null
    }
    return batchOf(taken, flags, this.#queuedMs)
  }
}

function batchOf(
  entries: readonly ExecutedEntry[],
  flags: readonly number[],
  queuedMs: number,
): ExecutedBatch {
  const byteLengths = new Uint32Array(entries.length)
  let [byteCount, proposalCount] = [0, 0]
  entries.forEach((entry, at) => {
    byteCount += byteLengths[at] = frameBytesOf(entry)
    if (entry.isProposal) proposalCount += 1
  })
  const bytes = lend(byteCount)
  let offset = 0
  entries.forEach((entry, at) => {
    const { envelope, payload } = entry
    const start = offset + framePrefixBytes
    writeUint32(bytes, offset, frameBytesOf(entry))
    bytes.set(envelope, start)
    bytes[start + flagsOffset] = (envelope[flagsOffset] ?? 0) | (flags[at] ?? 0)
    bytes.set(payload, start + envelope.length)
    offset += frameBytesOf(entry)
  })
  return { kind: entryKinds.normal, queuedMs, bytes, byteLengths, proposalCount }
}

/** Turns the waiting proposals of an `Executing` machine into entries (docs/explanation/databases.md). */
import type { Applier } from '../../apply/applier.js'
import { decodeProposal } from '../../apply/command.js'
import type { Execution, Hold } from '../../apply/execution.js'
import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex, Term } from '../../base/ids.js'
import { writeUint32 } from '../../base/integers.js'
import { entryKinds } from '../../raft/entry-range.js'
import { frameOverheadBytes, framePrefixBytes } from '../../wal/frames.js'
import type { ProposalBatch, ProposalQueue } from './proposals.js'
import { executedLimitBytes, proposalLimits } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'

export interface ExecutionParts {
  readonly queue: ProposalQueue
  readonly applier: Applier
  readonly settings: ReplicaSettings
  readonly ticks: { nowMs(): number }
}

interface Executed {
  readonly envelope: Uint8Array
  readonly payload: Uint8Array
}

/** A batch takes no further proposal after this long, so that heartbeats go on. */
const batchMsMax = 20

/** Takes proposals from the queue, as `takeBatch` does. One that has run but does not fit stays there, and runs again.
 *  @returns null if none is left, or the first one was refused. */
export function executeBatch(
  { queue, applier, settings, ticks }: ExecutionParts,
  execution: Execution,
  term: Term,
): ProposalBatch | Hold | null {
  const { batchBytesMax, batchCountMax } = proposalLimits(settings)
  const willApply = applier.sessions.forecast(batchCountMax)
  const execute = (bytes: Uint8Array, index: LogIndex): Executed | Hold => {
    const { stamp, refusal, payload } = decodeProposal(bytes)
    const envelope = bytes.subarray(0, bytes.length - payload.length)
    const isDue = stamp === null || willApply(index, stamp)
    // The applier answers such an entry without the machine.
    if (!isDue || refusal !== null || applier.fence.isFrozen) return { envelope, payload }
    const result = execution.run({ index, term, payload }, executedLimitBytes(settings))
    return typeof result === 'function' ? result : { envelope, payload: result }
  }
  const entries: Executed[] = []
  const queuedMs = queue.nextCall?.queuedMs ?? 0
  const endMs = ticks.nowMs() + batchMsMax
  let byteCount = 0
  try {
    while (queue.nextCall?.kind === entryKinds.normal) {
      const entry = execute(queue.nextPayload(), asIndex(applier.appliedIndex + 1 + entries.length))
      if (typeof entry === 'function' && entries.length === 0) return entry
      if (typeof entry === 'function') break
      if (entries.length > 0 && byteCount + frameBytesOf(entry) > batchBytesMax) break
      queue.takeNext()
      byteCount += frameBytesOf(entry)
      const isFull = entries.push(entry) === batchCountMax || byteCount > batchBytesMax / 2
      if (isFull || execution.isOver || ticks.nowMs() >= endMs) break
    }
  } catch (error) {
    if (!(error instanceof ClustorError)) throw error
    if (entries.length === 0) {
      queue.takeNext()
      queue.dropped(() => error)
    }
  } finally {
    execution.end()
  }
  if (entries.length === 0) return null
  return { kind: entryKinds.normal, queuedMs, ...framesOf(entries, byteCount) }
}

const frameBytesOf = ({ envelope, payload }: Executed): number =>
  frameOverheadBytes + envelope.length + payload.length

function framesOf(
  entries: readonly Executed[],
  byteCount: number,
): Pick<ProposalBatch, 'bytes' | 'byteLengths'> {
  const bytes = Buffer.allocUnsafeSlow(byteCount)
  const byteLengths = Uint32Array.from(entries, frameBytesOf)
  let offset = 0
  for (const entry of entries) {
    writeUint32(bytes, offset, frameBytesOf(entry))
    bytes.set(entry.envelope, offset + framePrefixBytes)
    bytes.set(entry.payload, offset + framePrefixBytes + entry.envelope.length)
    offset += frameBytesOf(entry)
  }
  return { bytes, byteLengths }
}

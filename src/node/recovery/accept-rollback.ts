/** A node's answers to a peer that was rolled back while it was stopped. `fencePeers` is the other side. */
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { firstTermOf } from '../../base/fencing.js'
import { isPresent } from '../../os/is-present.js'
import type { RecoveredEntries } from '../../raft/core-options.js'
import { entryKinds } from '../../raft/entry-range.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { inspectReplicaLog } from '../../wal/inspect.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { SupervisedPartition } from '../partitions/supervised-partition.js'
import { hasRollbackFile, readHistoryEnds } from '../replicas/rollback-file.js'
import type { HistoryEnd } from '../replicas/rollback-file.js'
import { findingOf } from '../replicas/stop-causes.js'
import { inspectSurvivor } from '../replicas/survivor.js'

interface Question {
  readonly host: PartitionHost
  readonly replica: SupervisedPartition
  readonly directory: string
  readonly newEpoch: number
  readonly abandons: readonly HistoryEnd[]
}

export function offlineRollbackHandlers(host: PartitionHost, dataDir: string): PeerHandlers {
  const answerWith =
    (find: (question: Question) => Promise<boolean>) => async (request: ControlMap) => {
      const partition = readText(request, 'partition')
      const replica = host.supervisor.getAwake(partition)
      if (replica?.spec.created !== readInteger(request, 'created')) {
        throw new ClustorError('ERR_UNAVAILABLE', `${partition} is not open on this node`)
      }
      const directory = path.join(dataDir, partition)
      // This node was rolled back too, and has accepted no write since. The later epoch wins when the two meet.
      if (hasRollbackFile(directory)) return { hasLaterWrites: false }
      const abandons = readHistoryEnds(request['abandons'])
      const newEpoch = readInteger(request, 'epoch')
      return { hasLaterWrites: await find({ host, replica, directory, newEpoch, abandons }) }
    }
  return { 'check-rollback': answerWith(hasLaterWrites), 'accept-rollback': answerWith(leaveEpoch) }
}

/** The log is examined while it is closed, so that no write arrives between the check and the promise.
 *  @returns true if it has later writes, and stays in its epoch. */
function leaveEpoch(question: Question): Promise<boolean> {
  const { host, replica, newEpoch } = question
  const leave = async (): Promise<boolean> => {
    if (await hasLaterWrites(question)) return true
    await host.logs.noteEpoch(replica.spec.name, replica.spec.created, newEpoch)
    return false
  }
  return new Promise((resolve, reject) => {
    replica.restart(() => leave().then(resolve, reject))
    replica.closed.catch(reject)
  })
}

/** A missing or corrupt log has none: it is replaced in either history. */
async function hasLaterWrites({
  host: { keys },
  directory,
  newEpoch,
  abandons,
}: Question): Promise<boolean> {
  if (!isPresent(path.join(directory, 'identity.json'))) return false
  try {
    const { epoch } = await inspectSurvivor(directory, { keys })
    // A later recovery has superseded the rollback.
    if (epoch >= newEpoch) return false
    const { recovered } = await inspectReplicaLog(directory, { keys })
    const { index, term } = lastWriteOf(recovered.entries)
    // Another node may have been rolled back a moment earlier, and have begun an epoch without writes so far.
    const isInherited = term > 0 && term < firstTermOf(epoch)
    const covers = (end: HistoryEnd): boolean =>
      end.epoch > epoch ||
      ((end.epoch === epoch || isInherited) &&
        index <= end.lastIndex &&
        term <= (end.lastTerm ?? term))
    return index > 0 && !abandons.some(covers)
  } catch (error) {
    if (findingOf(error) === null) throw error
    return false
  }
}

/** Elections and sessions add entries too. Any compacted entry may have been a write. */
function lastWriteOf({ firstIndex, runs }: RecoveredEntries): { index: number; term: number } {
  let index = firstIndex - 1
  let last = { index, term: 0 }
  for (const { kind, count, term } of runs) {
    index += count
    if (kind === entryKinds.normal) last = { index, term }
  }
  return last
}

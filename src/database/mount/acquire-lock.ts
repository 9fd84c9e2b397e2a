import { ClustorError } from '../../base/errors.js'
import type { QueueHost, TransactionQueue } from '../write-lock/transaction-queue.js'
import type { WriteLock } from '../write-lock/write-lock.js'
import type { Deadline } from './deadline.js'

export type ReplicaWriter = QueueHost & { readonly queue: TransactionQueue }

/** Acquires the write lock for a mount, on a replica that has applied every earlier write. The caller must release it.
 *  @throws (by rejection) ERR_ABORTED if others hold it until the deadline; why the leader has refused it. */
export async function acquireLock(writer: ReplicaWriter, deadline: Deadline): Promise<WriteLock> {
  const acquiring = new Promise<WriteLock>((resolve, reject) => {
    const run = (lock: WriteLock): Promise<void> => {
      resolve(lock)
      return lock.released
    }
    writer.queue
      .useLock({ readsCommitted: true, isWanted: () => !deadline.hasPassed, run })
      .then((isUsed) => isUsed || reject(replicaBehind()), reject)
  })
  acquiring.catch((error: unknown) => writer.ports.stopIfInvariant(error))
  const lock = await deadline.race(acquiring)
  if (lock !== null) return lock
  acquiring.then(
    (late) => late.release(),
    () => undefined,
  )
  throw new ClustorError(
    'ERR_ABORTED',
    'the leader has not granted the write lock within timeoutMs (clustor why shows what is in the way)',
  )
}

export const replicaBehind = (): ClustorError =>
  new ClustorError('ERR_UNAVAILABLE', "this node's replica has not caught up with its leader")

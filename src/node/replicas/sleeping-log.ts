/** Decides whether the log of a replica that is closed until it is needed gives its preallocated space back
 *  (docs/reference/disk-space.md, "Sleeping partitions"). */
import type { ReplicaLog } from '../../wal/replica-log.js'
import { reserveBytesMin } from '../common/volume.js'
import type { Volume } from '../common/volume.js'

/** Call it before the log is closed. A trimmed log has room for one wake and a small write, and then depends on the reserve of its
 *  volume. Where overwriting takes free space, even a vote needs the headroom. */
export function trimForSleep(log: ReplicaLog, volume: Volume): void {
  if (!volume.isCopyOnWrite && volume.reserveBytes >= reserveBytesMin) log.trimOnClose?.()
}

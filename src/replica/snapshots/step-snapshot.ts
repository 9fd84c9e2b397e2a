import type { Core } from '../../raft/core.js'
import type { InstallSnapshot } from '../../raft/messages.js'

/** Gives the core a snapshot whose data are here.
 *  @returns whether the log is to begin behind it: it may have got there by itself, or another leader may have come, while the data
 *  were on their way. */
export function stepSnapshot(core: Core, message: InstallSnapshot): boolean {
  const wasNeeded = core.needsSnapshot(message.snapshot)
  core.step(message)
  return wasNeeded && !core.needsSnapshot(message.snapshot)
}

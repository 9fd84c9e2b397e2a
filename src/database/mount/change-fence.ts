import { fenceOf, saveFence } from '../standby/fence.js'
import type { ApplicationFence } from '../standby/fence.js'
import type { Deadline } from './deadline.js'
import type { Draft } from './draft.js'
import type { MountedDatabase } from './mounted-database.js'
import type { SubmittedWrite } from './submitted-write.js'

export type FenceWriter = (draft: Draft) => Promise<SubmittedWrite>

/** Replaces the fence under the write lock, so that no other change comes in between.
 *  @param change may be called again. It returns null to leave the fence as it is.
 *  @param commit for a caller that holds the lock already.
 *  @returns what was stored. @throws (by rejection) as `MountedDatabase.commit`. */
export async function changeFence(
  database: MountedDatabase,
  deadline: Deadline,
  change: (current: ApplicationFence | null) => ApplicationFence | null,
  commit: FenceWriter = (draft) => database.commit(draft, null, deadline),
): Promise<ApplicationFence | null> {
  const outcome: { fence?: ApplicationFence | null } = {}
  const draft: Draft = {
    changesSchema: false,
    isInternal: true,
    adopt(_, call) {
      outcome.fence = change(fenceOf(database.machine))
      if (outcome.fence === null) return false
      saveFence(call, outcome.fence)
      return true
    },
  }
  try {
    const write = await commit(draft)
    write.forget()
  } catch (error) {
    if (outcome.fence !== null) throw error
  }
  return outcome.fence ?? null
}

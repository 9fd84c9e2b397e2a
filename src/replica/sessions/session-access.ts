import type { Applier } from '../../apply/applier.js'
import type { SessionOwner } from '../../apply/command.js'
import type { LogIndex } from '../../base/ids.js'
import type { ReplicaLoop } from '../loop/loop.js'

/** Whether somebody may propose in a session. `later`: this leader has applied no entry of its own term, so that it may not know
 *  the session yet. */
export type SessionAccess = 'allowed' | 'foreign' | 'unknown' | 'later'

/** Only a leader decides: everybody else refuses the proposal itself. */
export function sessionAccess(
  { role, term, stopError }: Pick<ReplicaLoop, 'role' | 'term' | 'stopError'>,
  { appliedTerm, sessions }: Pick<Applier, 'appliedTerm' | 'sessions'>,
  session: LogIndex,
  owner: SessionOwner,
): SessionAccess {
  if (role !== 'leader' || stopError !== null) return 'allowed'
  if (appliedTerm !== term) return 'later'
  const found = sessions.ownerOf(session)
  if (found === undefined) return 'unknown'
  return found === null || found === owner ? 'allowed' : 'foreign'
}

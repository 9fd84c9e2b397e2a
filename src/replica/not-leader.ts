import { ClustorError } from '../base/errors.js'
import type { Term } from '../base/ids.js'
import type { NodeAddress } from './replica-options.js'

/** Says who leads instead, so that callers need not look. @param leader null when nobody is known to lead. */
export function notLeader(leader: NodeAddress | null, term: Term): ClustorError {
  const hint = leader === null ? 'no leader is known' : `leader is ${leader.node}`
  return new ClustorError('ERR_NOT_LEADER', `not leader in term ${term}; ${hint}`, {
    fields: {
      term,
      leader: leader?.node ?? null,
      leaderHint: leader === null || leader.clientAddress === '' ? null : leader.clientAddress,
    },
  })
}

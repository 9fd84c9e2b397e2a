/** Whether one replica's state is disputed, and why. It is stored and copied with that state, but is not part of its digest. Pure. */
import type { Conflict, Verdict } from './verdict.js'

export interface DisputeStatus {
  /** See `StateReport`. */
  readonly origin: string
  readonly conflict: Conflict | null
  /** The index of the last verdict that was applied; 0 for none. */
  readonly verdictIndex: number
  /** `absent`: a dispute was decided without this state, which may be one of those that lost. */
  readonly outcome: 'kept' | 'absent' | 'outvoted'
  /** The commands named by the verdict that has outvoted this state. */
  readonly commands: readonly string[]
}

export const newDisputeStatus = (origin: string): DisputeStatus => ({
  origin,
  conflict: null,
  verdictIndex: 0,
  outcome: 'kept',
  commands: [],
})

export const isAnswering = ({ conflict, outcome }: DisputeStatus): boolean =>
  conflict === null && outcome === 'kept'

export function statusAfter(
  before: DisputeStatus,
  { index, rule, kept, outvoted, commands }: Verdict,
  { stateId, verdictIndex }: { readonly stateId: string; readonly verdictIndex: number },
): DisputeStatus {
  if (kept.includes(stateId)) {
    const isLater = rule === 'agreement' && (before.conflict?.index ?? 0) > index
    const conflict = isLater ? before.conflict : null
    return { ...newDisputeStatus(`${stateId}/${verdictIndex}`), conflict, verdictIndex }
  }
  if (before.outcome === 'outvoted' || rule === 'agreement') return { ...before, verdictIndex }
  const outcome = outvoted.includes(stateId) ? 'outvoted' : 'absent'
  return { ...before, verdictIndex, outcome, commands }
}

/** Why a state does not answer, as a clause. */
export function describeDispute({ conflict, outcome, commands }: DisputeStatus): string {
  if (outcome === 'outvoted') return `its state was outvoted${afterCommands(commands)}`
  if (conflict === null) return 'its state has not been compared since a dispute'
  return `its results differ from those in entry ${conflict.index}${afterCommands(conflict.commands)}`
}

export const afterCommands = (commands: readonly string[]): string =>
  commands.length === 0 ? '' : ` after the command ${commands.join(' or ')}`

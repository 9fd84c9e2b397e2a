/** What is known against one replica's state. It is stored and copied with that state, but is not part of its digest. Pure. */
import type { Conflict, Verdict } from './verdict.js'

export interface Standing {
  /** See `StateReport`. */
  readonly origin: string
  readonly conflict: Conflict | null
  /** The index of the last verdict that was applied; 0 for none. */
  readonly verdictIndex: number
  /** `absent`: a dispute was decided without this state, which may be one of those that lost. */
  readonly outcome: 'kept' | 'absent' | 'outvoted'
  /** Of the verdict that has outvoted it. */
  readonly commands: readonly string[]
}

export const newStanding = (origin: string): Standing => ({
  origin,
  conflict: null,
  verdictIndex: 0,
  outcome: 'kept',
  commands: [],
})

export const isAnswering = ({ conflict, outcome }: Standing): boolean =>
  conflict === null && outcome === 'kept'

export function standingAfter(
  before: Standing,
  { index, rule, kept, outvoted, commands }: Verdict,
  { stateId, verdictIndex }: { readonly stateId: string; readonly verdictIndex: number },
): Standing {
  if (kept.includes(stateId)) {
    const isLater = rule === 'agreement' && (before.conflict?.index ?? 0) > index
    const conflict = isLater ? before.conflict : null
    return { ...newStanding(`${stateId}/${verdictIndex}`), conflict, verdictIndex }
  }
  if (before.outcome === 'outvoted' || rule === 'agreement') return { ...before, verdictIndex }
  const outcome = outvoted.includes(stateId) ? 'outvoted' : 'absent'
  return { ...before, verdictIndex, outcome, commands }
}

/** Why a state does not answer, as a clause. */
export function describeStanding({ conflict, outcome, commands }: Standing): string {
  if (outcome === 'outvoted') return `its state was outvoted${afterCommands(commands)}`
  if (conflict === null) return 'its state has not been compared since a dispute'
  return `its results differ from those in entry ${conflict.index}${afterCommands(conflict.commands)}`
}

export const afterCommands = (commands: readonly string[]): string =>
  commands.length === 0 ? '' : ` after the command ${commands.join(' or ')}`

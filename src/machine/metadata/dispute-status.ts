/** Whether one replica's state is disputed, and why. It is stored and copied with that state, but is not part of its digest. Pure. */
import type { Conflict, UndecidedCause, Verdict } from './verdict.js'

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
  /** Set from the entry that records an undecided dispute until the next verdict. */
  readonly openCause?: UndecidedCause
  readonly foreign?: ForeignWrites
}

/** The entries that another driver or SQLite version ran on the leader, and that this state has replayed since it was last kept. */
export interface ForeignWrites {
  readonly count: number
  /** The index of the last of them. */
  readonly index: number
  /** The SQLite that ran the last of them, and the one that replayed it. */
  readonly ranOn: string
  readonly replayedOn: string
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
  { openCause: _ended, ...before }: DisputeStatus,
  { index, rule, kept, outvoted, commands, conflictIndex }: Verdict,
  { stateId, verdictIndex }: { readonly stateId: string; readonly verdictIndex: number },
): DisputeStatus {
  if (kept.includes(stateId)) {
    const isLater = rule === 'agreement' && (before.conflict?.index ?? 0) > index
    const conflict = isLater ? before.conflict : null
    const { foreign } = before
    // Writes between the poll and its verdict have not been compared.
    const uncompared = foreign !== undefined &&
      foreign.index > index && {
        foreign: { ...foreign, count: Math.min(foreign.count, foreign.index - index) },
      }
    return {
      ...newDisputeStatus(`${stateId}/${verdictIndex}`),
      conflict,
      verdictIndex,
      ...uncompared,
    }
  }
  if (before.outcome === 'outvoted' || rule === 'agreement') return { ...before, verdictIndex }
  if (outvoted.includes(stateId)) return { ...before, verdictIndex, outcome: 'outvoted', commands }
  const { conflict } = before
  // A restored state meets the kept state's conflict again. Older verdicts do not say which one that was.
  const isSettled =
    conflict !== null &&
    (conflictIndex === undefined ? commands.length > 0 : conflictIndex === conflict.index)
  return {
    ...before,
    verdictIndex,
    outcome: 'absent',
    commands,
    conflict: isSettled ? { ...conflict, isSettled } : conflict,
  }
}

/** Why a state does not answer, as a clause. */
export function describeDispute({ conflict, outcome, commands, foreign }: DisputeStatus): string {
  const versions =
    foreign === undefined
      ? ''
      : ` (${versionsDiffer}: ${foreign.ranOn} answered, and ${foreign.replayedOn} replayed)`
  if (outcome === 'outvoted') return `its state was outvoted${afterCommands(commands)}${versions}`
  if (conflict === null) return 'its state has not been compared since a dispute'
  return `its results differ from those in entry ${conflict.index}${afterCommands(conflict.commands)}${versions}`
}

/** Part of the description that is stored with an outvoted state. `why` then blames the versions instead of the code. */
export const versionsDiffer = 'the SQLite versions differ'

export const afterCommands = (commands: readonly string[]): string =>
  commands.length === 0 ? '' : ` after the command ${commands.join(' or ')}`

/** Which state a partition keeps when its replicas disagree. Pure. The reasoning is in docs/explanation/divergence.md. */

/** The first entry that recorded other results than this state gave. */
export interface Conflict {
  readonly index: number
  /** The commands that ran since the last matching check. */
  readonly commands: readonly string[]
  /** `StateReport.code` at the time of the conflict. */
  readonly code: string
  /** Whether a state machine's entry was written before this replica was started, so that its code may have been edited since. */
  readonly isReplayed: boolean
  /** Set if a database's entry was written before this replica was started or restored. */
  readonly predatesStart?: true
  /** Set once a verdict has kept a state with this conflict. */
  readonly isSettled?: true
}

/** What a replica of a typed machine reports with its digest. */
export interface StateReport {
  /** Changes whenever the state is opened or restored. */
  readonly stateId: string
  /** Shared by a copy and its source until the next verdict. */
  readonly origin: string
  /** A hash of the source text of its commands. */
  readonly code: string
  readonly conflict: Conflict | null
  readonly isOutvoted: boolean
  readonly isAnswering: boolean
  /** The driver and SQLite version of a state on disk. */
  readonly engine?: string
  /** See `ForeignWrites.count`. Absent where the log does not name the SQLite that ran each write. */
  readonly foreignCount?: number
}

/** A replica that took part in a comparison. */
export interface Ballot extends StateReport {
  readonly node: string
  readonly isVoter: boolean
  readonly digest: string
}

export interface Poll {
  /** The log index of the digests. */
  readonly index: number
  readonly ballots: readonly Ballot[]
  /** The number of voters, including those that did not report. */
  readonly voterCount: number
  readonly leader: string
  /** The node whose state an operator wants to keep. */
  readonly chosen?: string | undefined
  /** Whether the log records an undecided dispute, which only a verdict ends. */
  readonly isOpen?: boolean
}

/** An entry of the log. */
export interface Verdict {
  /** The index of its poll. */
  readonly index: number
  readonly rule: 'agreement' | 'majority' | 'answered' | 'operator'
  /** Both are lists of `stateId`. */
  readonly kept: readonly string[]
  readonly outvoted: readonly string[]
  /** The commands that may have given different results. */
  readonly commands: readonly string[]
  /** The index of the kept state's conflict, or 0. Only with the rule `recordsDisputes`. */
  readonly conflictIndex?: number
  /** Where the replicas have several SQLite versions, that of the kept state. */
  readonly engine?: string
}

/** Why a poll has no verdict, as a clause for `clustor why`. */
export const undecidedCauses = {
  'absent-voter': 'a voter that could decide it has not been compared',
  'all-outvoted': 'the state that was kept is not available',
  'contradicts-log':
    'every state contradicts the log, and none is the one that answered the callers',
  'possible-edit':
    'a majority disagrees with entries from before its start, so its code may have been edited',
  'two-states': 'two states agree with the log, and no independent third decides between them',
  'independent-rivals':
    'independent states agree with each other and with the log, but not with the leader',
  'only-a-copy': 'only a copy of one state would decide between two states',
  'mixed-versions':
    'the replicas have several SQLite versions, and those with the version that answered disagree',
  'unknown-source': 'the chosen source is not a voter that could be compared',
} as const

export type UndecidedCause = keyof typeof undecidedCauses

/** An entry of a database's log: no command is accepted until a verdict follows. */
export interface OpenDispute {
  /** The index of its poll. */
  readonly index: number
  readonly rule: 'undecided'
  readonly cause: UndecidedCause
}

type Choice = { readonly rule: Verdict['rule']; readonly winner: Ballot } | UndecidedCause

/** @returns `unneeded` if an entry would change nothing. */
export function verdictOf(poll: Poll): Verdict | OpenDispute | 'unneeded' {
  const { index, ballots } = poll
  const remaining = ballots.filter(({ isOutvoted }) => !isOutvoted)
  const isSettled =
    poll.isOpen !== true &&
    countOf(remaining, 'digest') === 1 &&
    remaining.every(({ isAnswering }) => isAnswering)
  const choice = choose(
    poll,
    remaining.filter(({ isVoter }) => isVoter),
  )
  if (typeof choice === 'string')
    return isSettled ? 'unneeded' : { index, rule: 'undecided', cause: choice }
  const { digest, conflict, engine, foreignCount } = choice.winner
  const kept = ballots.filter((each) => each.digest === digest)
  const isUnchanged = isSettled && kept.every(({ isAnswering }) => isAnswering)
  const isConfirmed =
    countOf(kept, 'origin') === kept.length && kept.every((each) => (each.foreignCount ?? 0) === 0)
  if (isUnchanged && isConfirmed) return 'unneeded'
  const isAgreement =
    isUnchanged || (kept.length === ballots.length && kept.every((each) => each.conflict === null))
  return {
    index,
    rule: isAgreement ? 'agreement' : choice.rule,
    kept: kept.map(({ stateId }) => stateId),
    outvoted: ballots.filter((each) => !kept.includes(each)).map(({ stateId }) => stateId),
    commands: [...new Set(ballots.flatMap(({ conflict }) => conflict?.commands ?? []))],
    ...(foreignCount !== undefined && { conflictIndex: conflict?.index ?? 0 }),
    ...(engine !== undefined && countOf(ballots, 'engine') > 1 && { engine }),
  }
}

/** Whether the voters that have not lost yet contradict each other or the log. */
export function hasContradiction(ballots: readonly Ballot[]): boolean {
  const voters = ballots.filter(({ isVoter, isOutvoted }) => isVoter && !isOutvoted)
  return countOf(voters, 'digest') > 1 || voters.some(contradictsLog)
}

/** @param voters those that have reported, and have not been outvoted. */
function choose(poll: Poll, voters: readonly Ballot[]): Choice {
  if (poll.chosen !== undefined) {
    const winner = poll.ballots.find(({ node, isVoter }) => node === poll.chosen && isVoter)
    return winner === undefined ? 'unknown-source' : { rule: 'operator', winner }
  }
  if (voters.length === 0) return 'all-outvoted'
  const foreignCountOf = foreignCounts(poll, voters)
  // A conflict shows that the leader was wrong only if a peer with the leader's SQLite has met it when the entry was new.
  const isWitness = (each: Ballot): boolean =>
    poll.voterCount > 1 && each.conflict?.predatesStart !== true && foreignCountOf(each) === 0
  if (voters.every((each) => contradictsLog(each) && !isWitness(each))) {
    return hasAllVoters(poll) ? 'contradicts-log' : 'absent-voter'
  }
  const isMixed = countOf(voters, 'code') === 1 && voters.some((each) => foreignCountOf(each) > 0)
  return isMixed
    ? chooseAmongVersions(poll, voters, foreignCountOf)
    : chooseAmongEquals(poll, voters)
}

/** Another SQLite may store other values for the same statement, so its replicas never outvote the state that answered. */
function chooseAmongVersions(
  poll: Poll,
  voters: readonly Ballot[],
  foreignCountOf: (ballot: Ballot) => number,
): Choice {
  const isComplete = hasAllVoters(poll)
  const undecided = isComplete ? 'mixed-versions' : 'absent-voter'
  const agreeing = voters.filter((each) => !contradictsLog(each))
  const fewest = Math.min(...agreeing.map(foreignCountOf))
  const winner = preferLeader(
    poll,
    agreeing.filter((each) => foreignCountOf(each) === fewest),
  )
  // An absent voter may have the state that answered.
  if (winner === undefined || (fewest > 0 && !isComplete)) return undecided
  if (hasMajority(poll, voters, winner)) return { rule: 'majority', winner }
  const peers = voters.filter((each) => foreignCountOf(each) <= fewest)
  const supported = peers.find(
    (each) => each.conflict?.isReplayed !== true && hasMajority(poll, peers, each),
  )
  if (supported !== undefined) return { rule: 'majority', winner: supported }
  return isComplete && countOf(peers, 'digest') === 1 ? { rule: 'answered', winner } : undecided
}

function chooseAmongEquals(poll: Poll, voters: readonly Ballot[]): Choice {
  const peersOf = ({ digest }: Ballot): Ballot[] => voters.filter((each) => each.digest === digest)
  // Replicas that all disagree with the log since a restart have probably all been given the same edit.
  const credible = voters.filter(({ conflict }) => conflict?.isReplayed !== true)
  const isSameCode = countOf(voters, 'code') === 1
  const isComplete = hasAllVoters(poll)
  const lastAgreed = isComplete ? Math.max(...credible.map(agreedUntil)) : Infinity
  const answered = credible.filter((each) => agreedUntil(each) === lastAgreed)
  const supported = (isSameCode ? credible : answered).find((each) =>
    hasMajority(poll, voters, each),
  )
  if (supported !== undefined) return { rule: 'majority', winner: supported }

  const winner = preferLeader(poll, answered)
  if (winner === undefined) return isComplete ? 'contradicts-log' : 'absent-voter'
  if (!isSameCode) return { rule: 'answered', winner }
  if (!isComplete) return 'absent-voter'
  // Either that majority was edited, or it is right and the state that answered is damaged.
  const isContested = voters.some(
    (each) =>
      !credible.includes(each) &&
      peersOf(each).length > poll.voterCount / 2 &&
      !answered.some(({ digest }) => digest === each.digest),
  )
  if (isContested) return 'possible-edit'
  if (countOf(answered, 'digest') > 1 && countOf(answered, 'origin') < 3) return 'two-states'
  // Independent states that agree with each other and with the log are unlikely to be the damaged ones.
  const hasRival = answered.some(
    (each) => each.digest !== winner.digest && countOf(peersOf(each), 'origin') > 1,
  )
  if (hasRival) return 'independent-rivals'
  return winsByCopy(winner, voters) ? 'only-a-copy' : { rule: 'answered', winner }
}

/** Where the log does not name the SQLite of each write, the leader's is taken to be the one that answered. */
function foreignCounts(poll: Poll, voters: readonly Ballot[]): (ballot: Ballot) => number {
  const answering = preferLeader(
    poll,
    voters.filter((each) => !contradictsLog(each)),
  )?.engine
  return ({ foreignCount, engine = answering }) =>
    foreignCount ?? Number(engine !== (answering ?? engine))
}

const hasAllVoters = ({ ballots, voterCount }: Poll): boolean =>
  ballots.filter(({ isVoter }) => isVoter).length === voterCount

function hasMajority({ voterCount }: Poll, voters: readonly Ballot[], { digest }: Ballot): boolean {
  const equal = voters.filter((each) => each.digest === digest)
  return countOf(equal, 'origin') > voterCount / 2
}

const preferLeader = ({ leader }: Poll, ballots: readonly Ballot[]): Ballot | undefined =>
  ballots.find(({ node }) => node === leader) ?? ballots[0]

export const contradictsLog = ({ conflict }: Pick<StateReport, 'conflict'>): boolean =>
  conflict !== null && conflict.isSettled !== true

/** Whether a copy has taken the place of the voter that could have decided between two independent states. */
function winsByCopy(winner: Ballot, voters: readonly Ballot[]): boolean {
  const kept = voters.filter(({ digest }) => digest === winner.digest)
  const originCount = countOf(kept, 'origin')
  const hasIndependentLoser = countOf(voters, 'origin') > originCount
  return originCount < kept.length && hasIndependentLoser && countOf(voters, 'digest') === 2
}

/** A replica may have answered callers up to its first conflict with the log. */
const agreedUntil = ({ conflict }: Ballot): number => conflict?.index ?? Infinity

const countOf = (
  ballots: readonly Ballot[],
  field: 'digest' | 'origin' | 'code' | 'engine',
): number => new Set(ballots.map((ballot) => ballot[field])).size

/** Whether a value from the log is a verdict. */
export function isVerdict(value: unknown): value is Verdict {
  const { index, kept, outvoted, commands } = (value ?? {}) as Partial<Record<string, unknown>>
  return typeof index === 'number' && [kept, outvoted, commands].every(Array.isArray)
}

/** Whether a value from the log records an undecided dispute. */
export function isOpenDispute(value: unknown): value is OpenDispute {
  const { index, rule } = (value ?? {}) as Partial<Record<string, unknown>>
  return typeof index === 'number' && rule === 'undecided'
}

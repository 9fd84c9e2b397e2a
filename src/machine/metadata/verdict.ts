/** Which state a partition keeps when its replicas disagree. Pure. The reasoning is in docs/explanation/divergence.md. */

/** The first entry that recorded other results than this state gave. */
export interface Conflict {
  readonly index: number
  /** The commands that ran since the last matching check. */
  readonly commands: readonly string[]
  /** `StateReport.code` at the time of the conflict. */
  readonly code: string
  /** Whether the entry was written before this replica was started. */
  readonly isReplayed: boolean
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
}

/** @returns `unneeded` if an entry would change nothing, and `undecided` if it takes an absent voter or an operator. */
export function verdictOf(poll: Poll): Verdict | 'unneeded' | 'undecided' {
  const { index, ballots } = poll
  const remaining = ballots.filter(({ isOutvoted }) => !isOutvoted)
  const isSettled =
    countOf(remaining, 'digest') === 1 && remaining.every(({ isAnswering }) => isAnswering)
  const choice = choose(poll, remaining)
  if (choice === null) return isSettled ? 'unneeded' : 'undecided'
  const kept = ballots.filter(({ digest }) => digest === choice.winner.digest)
  const isUnchanged = isSettled && kept.every(({ isAnswering }) => isAnswering)
  if (isUnchanged && countOf(kept, 'origin') === kept.length) return 'unneeded'
  const isAgreement =
    isUnchanged || (kept.length === ballots.length && kept.every((each) => each.conflict === null))
  return {
    index,
    rule: isAgreement ? 'agreement' : choice.rule,
    kept: kept.map(({ stateId }) => stateId),
    outvoted: ballots.filter((each) => !kept.includes(each)).map(({ stateId }) => stateId),
    commands: [...new Set(ballots.flatMap(({ conflict }) => conflict?.commands ?? []))],
  }
}

function choose(
  { ballots, voterCount, leader, chosen }: Poll,
  remaining: readonly Ballot[],
): { readonly rule: Verdict['rule']; readonly winner: Ballot } | null {
  const by = (rule: Verdict['rule'], winner?: Ballot): ReturnType<typeof choose> =>
    winner === undefined ? null : { rule, winner }
  if (chosen !== undefined) {
    return by(
      'operator',
      ballots.find(({ node, isVoter }) => node === chosen && isVoter),
    )
  }
  const voters = remaining.filter(({ isVoter }) => isVoter)
  const peersOf = ({ digest }: Ballot): Ballot[] => voters.filter((each) => each.digest === digest)
  // Replicas that all disagree with the log since a restart have probably all been given the same edit.
  const credible = voters.filter(({ conflict }) => conflict?.isReplayed !== true)
  const hasMajority = (ballot: Ballot): boolean =>
    countOf(peersOf(ballot), 'origin') > voterCount / 2
  const isSameCode = countOf(voters, 'code') === 1
  if (isSameCode && credible.some(hasMajority)) return by('majority', credible.find(hasMajority))

  const hasAllVoters = ballots.filter(({ isVoter }) => isVoter).length === voterCount
  const lastAgreed = hasAllVoters ? Math.max(...credible.map(agreedUntil)) : Infinity
  const answered = credible.filter((each) => agreedUntil(each) === lastAgreed)
  if (answered.some(hasMajority)) return by('majority', answered.find(hasMajority))
  if (isSameCode && !hasAllVoters) return null
  // Either that majority was edited, or it is right and the state that answered is damaged.
  const isContested = voters.some(
    (each) =>
      !credible.includes(each) &&
      peersOf(each).length > voterCount / 2 &&
      !answered.some(({ digest }) => digest === each.digest),
  )
  if (isSameCode && isContested) return null
  // Several states gave the recorded results, and nothing tells which of them is damaged.
  if (isSameCode && countOf(answered, 'digest') > 1 && countOf(answered, 'origin') < 3) return null
  const winner = answered.find(({ node }) => node === leader) ?? answered[0]
  // Independent states that agree with each other and with the log are unlikely to be the damaged ones.
  const hasRival = answered.some(
    (each) => each.digest !== winner?.digest && countOf(peersOf(each), 'origin') > 1,
  )
  if (isSameCode && (hasRival || winsByCopy(winner, voters))) return null
  return by('answered', winner)
}

/** Whether a copy has taken the place of the voter that could have decided between two independent states. */
function winsByCopy(winner: Ballot | undefined, voters: readonly Ballot[]): boolean {
  const kept = voters.filter(({ digest }) => digest === winner?.digest)
  const originCount = countOf(kept, 'origin')
  const hasIndependentLoser = countOf(voters, 'origin') > originCount
  return originCount < kept.length && hasIndependentLoser && countOf(voters, 'digest') === 2
}

/** A replica may have answered callers up to its first conflict with the log. */
const agreedUntil = ({ conflict }: Ballot): number => conflict?.index ?? Infinity

const countOf = (ballots: readonly Ballot[], field: 'digest' | 'origin' | 'code'): number =>
  new Set(ballots.map((ballot) => ballot[field])).size

/** Whether a value from the log is a verdict. */
export function isVerdict(value: unknown): value is Verdict {
  const { index, kept, outvoted, commands } = (value ?? {}) as Partial<Record<string, unknown>>
  return typeof index === 'number' && [kept, outvoted, commands].every(Array.isArray)
}

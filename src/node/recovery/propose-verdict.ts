import type { ReplicaDigest } from '../../control-plane/comparison.js'
import { encodeEngineEntry } from '../../machine/entries/entries.js'
import { verdictOf } from '../../machine/metadata/verdict.js'
import type { Poll, StateReport } from '../../machine/metadata/verdict.js'
import type { Replica } from '../../replica/replica.js'
import { typedMachineOf } from '../partitions/typed-replica.js'

/** `manual`: the partition has no verdicts, so an operator rebuilds the replicas that differ. `source` is a node with the state that is kept. */
export type Settlement = 'manual' | 'undecided' | { readonly source: string }

export type ReportedDigest = ReplicaDigest & { readonly report: StateReport | null }

/** Appends what follows from a comparison, on the leader. */
export async function proposeVerdict(
  replica: Replica,
  answers: readonly ReportedDigest[],
  poll: Pick<Poll, 'index' | 'leader' | 'chosen'>,
): Promise<Settlement> {
  const machine = typedMachineOf(replica)
  const compared = answers.filter(({ digest }) => digest !== null)
  const ballots = compared.flatMap(({ node, isVoter, digest, report }) =>
    report === null ? [] : { ...report, node, isVoter, digest: String(digest) },
  )
  if (machine === undefined || ballots.length < Math.max(1, compared.length)) return 'manual'
  const voterCount = answers.filter(({ isVoter }) => isVoter).length
  const verdict = verdictOf({ ...poll, ballots, voterCount })
  if (verdict === 'undecided') return verdict
  const kept = ballots.find(
    ({ stateId, isVoter, isAnswering }) =>
      isVoter && (verdict === 'unneeded' ? isAnswering : verdict.kept.includes(stateId)),
  )
  const decided = { source: kept?.node ?? poll.leader }
  if (verdict === 'unneeded') return decided
  const entry = encodeEngineEntry({ kind: 'verdict', verdict })
  // The partition may be frozen, or have another leader. The comparison is valid all the same.
  return machine
    .privileged('verdict', () => replica.propose(entry))
    .then(
      () => decided,
      () => 'undecided',
    )
}

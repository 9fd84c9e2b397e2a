import type { ReplicaDigest } from '../../control-plane/comparison.js'
import { encodeEngineEntry } from '../../machine/entries/entries.js'
import { isDatabase } from '../../machine/metadata/machine-code.js'
import { hasContradiction, verdictOf } from '../../machine/metadata/verdict.js'
import type { OpenDispute, Poll, StateReport, Verdict } from '../../machine/metadata/verdict.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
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
  const { dispute, rules, activation } = machine.metadata
  const verdict = verdictOf({
    ...poll,
    ballots,
    voterCount,
    isOpen: dispute.openCause !== undefined,
  })
  if (verdict !== 'unneeded' && verdict.rule === 'undecided') {
    if (poll.chosen !== undefined) return 'undecided'
    machine.checks.undecidedCause = verdict.cause
    const isNew =
      dispute.openCause === undefined
        ? hasContradiction(ballots)
        : dispute.openCause !== verdict.cause
    if (isNew && rules.recordsDisputes && isDatabase(activation))
      await append(replica, machine, verdict)
    return 'undecided'
  }
  machine.checks.undecidedCause = null
  const kept = ballots.find(
    ({ stateId, isVoter, isAnswering }) =>
      isVoter && (verdict === 'unneeded' ? isAnswering : verdict.kept.includes(stateId)),
  )
  const decided = { source: kept?.node ?? poll.leader }
  return verdict === 'unneeded' || (await append(replica, machine, verdict)) ? decided : 'undecided'
}

/** @returns false if the partition is frozen, or has another leader. The comparison is valid all the same. */
function append(
  replica: Replica,
  machine: TypedMachine,
  verdict: Verdict | OpenDispute,
): Promise<boolean> {
  const entry = encodeEngineEntry({ kind: 'verdict', verdict })
  return machine
    .privileged('verdict', () => replica.propose(entry))
    .then(
      () => true,
      () => false,
    )
}

/** The part of a replica's status that the nodes of a settled cluster agree on. */
export interface ReplicaView {
  readonly partition: string
  readonly replica: number
  readonly role: string
  readonly leader: string | null
  readonly term: number
  readonly voters: readonly number[]
  readonly configuration: { readonly learners: readonly number[] }
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly durableIndex: number
}

/** Describes the first partition whose replicas disagree on leader, term or voters, or lack an entry; null if there is none.
 *  A partition is skipped if these replicas are too few to elect a leader.
 *  @param earlier views whose committed entries every member must have. */
export function findDisagreement(
  views: readonly ReplicaView[],
  earlier: readonly ReplicaView[],
): string | null {
  for (const partition of new Set(views.map((view) => view.partition))) {
    const replicas = views.filter((view) => view.partition === partition)
    if (!hasMajority(replicas)) continue
    const leader = replicas.find(({ role }) => role === 'leader')
    if (leader === undefined) return `${partition} has no leader`
    // A replica that was removed gets no more entries.
    const members = [...leader.voters, ...leader.configuration.learners]
    for (const view of replicas.filter(({ replica }) => members.includes(replica))) {
      const subject = `replica ${view.replica} of ${partition}`
      if (lags(view, earlier)) return `${subject} lacks committed entries`
      if (describe(view) !== describe(leader)) {
        return `${subject} reports ${describe(view)} instead of ${describe(leader)}`
      }
    }
  }
  return null
}

/** Whether a replica has not stored and applied what another one knows to be committed. */
export const lags = (
  { partition, appliedIndex, durableIndex }: ReplicaView,
  others: readonly ReplicaView[],
): boolean =>
  others.some(
    (other) =>
      other.partition === partition && other.commitIndex > Math.min(appliedIndex, durableIndex),
  )

function hasMajority(replicas: readonly ReplicaView[]): boolean {
  const { voters } = replicas.reduce((a, b) => (b.commitIndex > a.commitIndex ? b : a))
  return 2 * replicas.filter(({ replica }) => voters.includes(replica)).length > voters.length
}

const describe = ({ leader, term, voters }: ReplicaView): string =>
  `leader ${leader ?? 'unknown'} in term ${term} with voters ${voters.toSorted((a, b) => a - b).join()}`

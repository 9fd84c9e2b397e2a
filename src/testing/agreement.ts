/** The part of a replica's status that the nodes of a settled cluster agree on. */
export interface ReplicaView {
  readonly partition: string
  readonly replica: number
  readonly role: string
  readonly leader: string | null
  readonly term: number
  readonly voters: readonly number[]
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly durableIndex: number
}

/** Describes the first partition whose replicas disagree on leader, term or voters; null if there is none. A partition is skipped
 *  if these replicas are too few to elect a leader. */
export function findDisagreement(views: readonly ReplicaView[]): string | null {
  for (const partition of new Set(views.map((view) => view.partition))) {
    const replicas = views.filter((view) => view.partition === partition)
    if (!hasMajority(replicas)) continue
    const leader = replicas.find(({ role }) => role === 'leader')
    if (leader === undefined) return `${partition} has no leader`
    const other = replicas
      .filter(({ replica }) => leader.voters.includes(replica))
      .find((view) => describe(view) !== describe(leader))
    if (other === undefined) continue
    return `${partition} has ${describe(leader)}, but replica ${other.replica} reports ${describe(other)}`
  }
  return null
}

function hasMajority(replicas: readonly ReplicaView[]): boolean {
  const { voters } = replicas.reduce((a, b) => (b.commitIndex > a.commitIndex ? b : a))
  return 2 * replicas.filter(({ replica }) => voters.includes(replica)).length > voters.length
}

const describe = ({ leader, term, voters }: ReplicaView): string =>
  `leader ${leader ?? 'unknown'} in term ${term} with voters ${voters.toSorted((a, b) => a - b).join()}`

import type { Host } from '../host/host.js'

export interface PartitionView {
  readonly partitioned: boolean
  readonly sides: readonly { readonly nodes: readonly string[]; readonly side: string }[]
  readonly healing: string
}

/** Who is on this side. The other side cannot be seen: it is named after those who do not answer. */
export function detectPartition(host: Host): PartitionView {
  const members = host.gossip.members()
  const isAbsent = (status: string): boolean => status === 'failed' || status === 'suspect'
  const absent = members.filter(({ status }) => isAbsent(status)).map(({ id }) => id)
  const present = members.filter(({ status }) => !isAbsent(status)).map(({ id }) => id)
  const isMajority = host.delivery.hasMajority
  const sides = [
    { nodes: present.sort(), side: isMajority ? 'majority' : 'minority' },
    { nodes: absent.sort(), side: isMajority ? 'minority' : 'majority' },
  ]
  return {
    partitioned: absent.length > 0,
    sides: isMajority ? sides : [...sides].reverse(),
    healing: host.machine.settings.has('manual-healing') ? 'manual' : 'auto',
  }
}

interface StateRow {
  readonly term: number
  readonly commit: number
  readonly applied: number
  readonly hash: string
  readonly agents: number
  readonly queued: number
  readonly last_contact_ms: number
}

/** What this node has, for a comparison. */
export async function ownState(host: Host): Promise<StateRow> {
  const { term, commitIndex, appliedIndex } = host.partition.status()
  const digest = await host.machine.view().digest()
  return {
    term,
    commit: commitIndex,
    applied: appliedIndex,
    hash: digest.slice(0, 12),
    agents: host.agentsHere().length,
    queued: host.outbox.waiting,
    last_contact_ms: host.delivery.lease.sinceConfirmedMs(),
  }
}

/** All nodes side by side. Nodes at different entries may differ; at the same entry they must not. */
export async function comparePartition(host: Host): Promise<unknown> {
  const { rows, silent } = await host.reports.gather<StateRow>('state', {}, { timeoutMs: 30_000 })
  const furthest = Math.max(...rows.map(({ applied }) => applied))
  const compared = rows.map((row) => {
    const peers = rows.filter(({ applied }) => applied === row.applied)
    const differs = peers.some(({ hash }) => hash !== row.hash)
    const behind = furthest - row.applied
    const verdict = differs ? 'DIFFERS' : behind > 0 ? `${behind} entries behind` : 'equal'
    return { ...row, verdict }
  })
  return { rows: compared, silent }
}

/** Which partitions of the cluster sleep. They have no leader to ask, and asking for one would wake them. */
import {
  readCount,
  readList,
  readRecord,
  readReplica,
  readWord,
} from '../../control-plane/known-member.js'
import type { ReplicaId } from '../../base/ids.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { Authority } from './authority.js'

export interface SleepingPorts extends Pick<PeerNetwork, 'callReplica'> {
  readonly members: ClusterMembers
  readonly authority: Pick<Authority, 'gates'>
  readonly host: Pick<PartitionHost, 'sleepers' | 'supervisor'>
}

/** What one node says of a replica that sleeps there. */
interface SleepingRow {
  readonly partition: string
  readonly voters: readonly ReplicaId[]
  readonly frozen: number | null
  /** Where its log ends. */
  readonly index: number
}

/** The row of its longest log, and where the log of each sleeping replica ends. */
export interface SleepingPartition extends SleepingRow {
  readonly indexes: ReadonlyMap<ReplicaId, number>
}

/** An answer has at most 60 KiB. */
const rowsMax = 200
const callTimeoutMs = 1_000

export class SleepingPartitions {
  readonly #ports: SleepingPorts

  constructor(ports: SleepingPorts) {
    this.#ports = ports
  }

  peerHandlers(): PeerHandlers {
    return { asleep: ({ after }) => Promise.resolve({ rows: this.#ownRows(String(after)) }) }
  }

  /** By name, those that sleep on a node that answers. Empty unless this node lets partitions sleep too. */
  async all(): Promise<ReadonlyMap<string, SleepingPartition>> {
    const { members, authority, host } = this.#ports
    const found = new Map<string, SleepingRow & { indexes: Map<ReplicaId, number> }>()
    if (!host.sleepers.isEnabled || !authority.gates.includes('sleeping-partitions')) return found
    const ask = async (replica: ReplicaId): Promise<void> => {
      for (const row of await this.#rowsOf(replica)) {
        const known = found.get(row.partition) ?? { ...row, indexes: new Map<ReplicaId, number>() }
        known.indexes.set(replica, row.index)
        found.set(row.partition, row.index > known.index ? { ...known, ...row } : known)
      }
    }
    await Promise.all([members.self, ...members.peers.map(({ replica }) => replica)].map(ask))
    return found
  }

  /** Those of `all`, and those that are held here and are not open: a starting node may not have read their notes yet. */
  async findClosed(): Promise<(partition: string) => boolean> {
    const { members, host } = this.#ports
    const found = await this.all()
    return (name) =>
      found.has(name) ||
      (Object.hasOwn(members.held, name) && host.supervisor.getAwake(name) === undefined)
  }

  async #rowsOf(replica: ReplicaId): Promise<readonly SleepingRow[]> {
    const rows: SleepingRow[] = []
    for (let count = rowsMax; count === rowsMax;) {
      const request = { call: 'asleep', after: rows.at(-1)?.partition ?? '' }
      // The pages that arrived before a failure are still valid.
      const answer: ControlMap = await this.#ports
        .callReplica(replica, request, callTimeoutMs)
        .catch(() => ({ rows: [] }))
      const page = readList(answer['rows']).map(readRow)
      rows.push(...page)
      count = page.length
    }
    return rows
  }

  #ownRows(after: string): SleepingRow[] {
    return this.#ports.host.sleepers
      .notes()
      .filter(([name]) => name > after)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, rowsMax)
      .map(([partition, { voters, frozen, anchor }]) => ({
        partition,
        voters,
        frozen,
        index: anchor.index,
      }))
  }
}

function readRow(value: unknown): SleepingRow {
  const map = readRecord(value)
  return {
    partition: readWord(map, 'partition'),
    voters: readList(map['voters']).map(readReplica),
    frozen: typeof map['frozen'] === 'number' ? map['frozen'] : null,
    index: readCount(map['index'], 'index'),
  }
}

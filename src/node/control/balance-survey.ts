/** Collects what a rebalance is planned from: the placements in `_control`, and what each node says of itself. */
import { join } from 'node:path'

import { lockMachine } from '../../client/cluster-lock.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { ControlNode, ControlState } from '../../control-plane/control-state.js'
import { readCount, readList, readRecord, readWord } from '../../control-plane/known-member.js'
import type {
  BalancedNode,
  BalancedPartition,
  BalanceFacts,
} from '../../control-plane/rebalance-plan.js'
import { membersOf } from '../../control-plane/wanted-members.js'
import { codeOf } from '../../machine/definition.js'
import type { Replica } from '../../replica/replica.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { directoryBytes } from '../common/directory-bytes.js'
import type { NodeVolumes } from '../common/node-volumes.js'
import { isInternal } from '../common/partition-settings.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import type { SleepNote } from '../replicas/sleep-note.js'
import type { Machines } from './directory-reconciler.js'

export interface BalanceSurveyPorts {
  readonly config: NodeConfig
  readonly volumes: NodeVolumes
  readonly host: Pick<PartitionHost, 'all' | 'sleepers'>
  readonly machines: Machines | undefined
  /** The databases that this node mounts. */
  readonly mounted: () => ReadonlySet<string>
  readonly callReplica: PeerNetwork['callReplica']
}

/** A partition as one of its replicas describes it, open or asleep. */
interface ReplicaRow {
  readonly partition: string
  readonly bytes: number
  /** Replica ids. */
  readonly voters: readonly number[]
  /** Of a typed state machine; otherwise 0. */
  readonly version: number
  readonly isFrozen: boolean
  readonly leads: boolean
  /** It has given up the leadership for a fault. An older node does not say. */
  readonly hasYielded: boolean
}

interface Answer extends BalancedNode {
  readonly mounts: ReadonlySet<string>
  readonly held: readonly ReplicaRow[]
}

/** A rebalance leaves this share of a disk free. */
const freeShareMin = 0.1
/** An answer has at most 60 KiB. */
const rowsMax = 200
const callTimeoutMs = 5_000

export class BalanceSurvey {
  readonly #ports: BalanceSurveyPorts

  constructor(ports: BalanceSurveyPorts) {
    this.#ports = ports
  }

  peerHandlers(): PeerHandlers {
    return {
      capacity: () => this.#ownCapacity(),
      'replica-sizes': async ({ after }) => ({ rows: await this.#ownRows(String(after)) }),
    }
  }

  async take(state: ControlState): Promise<BalanceFacts> {
    const present = membersOf(state, { replicas: null, members: [] })
    const nodes = await Promise.all(present.map((node) => this.#ask(node)))
    const rows = mergeRows(nodes)
    const yielded = yieldersOf(nodes)
    const partitions = state.partitions.map((each): BalancedPartition => {
      const { name: partition, machine, replicas } = each
      const row = rows.get(partition)
      const voters = present.filter(({ replica }) => row?.voters.includes(replica))
      return {
        partition,
        needs: needsOf(machine, row?.version ?? 0),
        bytes: row?.bytes ?? 0,
        members: replicas === null ? namesOf(present) : each.members,
        voters: replicas === null ? namesOf(voters) : null,
        leader: row?.leads === true ? row.node : null,
        mountedOn: namesOf(nodes.filter(({ mounts }) => mounts.has(partition))),
        yieldedOn: yielded.get(partition) ?? [],
        obstacle: obstacleOf(row),
      }
    })
    return { nodes, partitions }
  }

  async #ask({ node, zone, state, replica }: ControlNode): Promise<Answer> {
    const call = (request: ControlMap): Promise<ControlMap> =>
      this.#ports.callReplica(replica, request, callTimeoutMs)
    try {
      const capacity = await call({ call: 'capacity' })
      const held: ReplicaRow[] = []
      for (let count = rowsMax; count === rowsMax;) {
        const { rows } = await call({ call: 'replica-sizes', after: held.at(-1)?.partition ?? '' })
        const page = readList(rows).map(readRow)
        held.push(...page)
        count = page.length
      }
      return {
        ...{ node, zone, held, state: state === 'active' ? 'active' : 'drained' },
        roomBytes: Number(capacity['roomBytes']),
        machines: readNames(capacity['machines']),
        mounts: readNames(capacity['mounts']),
      }
    } catch {
      const none = new Set<string>()
      return { node, zone, state: 'silent', roomBytes: 0, machines: none, mounts: none, held: [] }
    }
  }

  async #ownCapacity(): Promise<ControlMap> {
    const { machines = {}, mounted } = this.#ports
    const space = await this.#ports.volumes.space.recent()
    const runnable = Object.entries(machines).flatMap(([kind, factory]) => [
      kind,
      ...(codeOf(factory)?.versions ?? []).map(({ version }) => needsOf(kind, version)),
    ])
    return {
      // A disk that cannot be examined gets nothing.
      roomBytes: space ? Math.floor(space.freeBytes - space.totalBytes * freeShareMin) : -1,
      machines: [...runnable, lockMachine],
      mounts: [...mounted()],
    }
  }

  #ownRows(after: string): Promise<readonly ReplicaRow[]> {
    const { host } = this.#ports
    const sources = new Map<string, () => Promise<ReplicaRow>>()
    // A replica that is waking has not replayed its log yet, so its note comes first.
    for (const [name, note] of host.sleepers.notes())
      sources.set(name, () => Promise.resolve(rowOfSleeper(name, note)))
    for (const replica of host.all()) {
      if (!sources.has(replica.name) && !replica.isStopped)
        sources.set(replica.name, () => this.#rowOf(replica))
    }
    const page = [...sources]
      .filter(([name]) => name > after && !isInternal(name))
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, rowsMax)
    return Promise.all(page.map(([, read]) => read()))
  }

  async #rowOf(replica: Replica): Promise<ReplicaRow> {
    const { partition, log, snapshots, configuration, fence, role } = replica.status()
    const version = typedMachineOf(replica)?.activation.version ?? 0
    const machineBytes = await directoryBytes(
      join(this.#ports.config.dataDir, partition, 'machine'),
    )
    const bytes = log.diskBytes + (snapshots?.bytes ?? 0) + machineBytes
    return {
      partition,
      bytes,
      version,
      voters: configuration.incoming,
      isFrozen: fence.isFrozen,
      leads: role === 'leader',
      hasYielded: replica.hasYielded,
    }
  }
}

function rowOfSleeper(partition: string, note: SleepNote): ReplicaRow {
  const { bytes, fileBytes, version, voters, frozen } = note
  return {
    partition,
    bytes: bytes + fileBytes,
    version,
    voters,
    isFrozen: frozen !== null,
    leads: false,
    hasYielded: false,
  }
}

/** The leader's row counts. Without a leader some replicas may lag, so the highest version counts, and then the largest size. */
function mergeRows(nodes: readonly Answer[]): Map<string, ReplicaRow & { readonly node: string }> {
  const ascending = nodes
    .flatMap(({ node, held }) => held.map((row) => ({ ...row, node })))
    .sort((a, b) => Number(a.leads) - Number(b.leads) || a.version - b.version || a.bytes - b.bytes)
  return new Map(ascending.map((row) => [row.partition, row]))
}

/** By partition, the nodes that have given up its leadership for a fault. */
function yieldersOf(nodes: readonly Answer[]): Map<string, readonly string[]> {
  const found = new Map<string, readonly string[]>()
  for (const { node, held } of nodes) {
    for (const { partition, hasYielded } of held)
      if (hasYielded) found.set(partition, [...(found.get(partition) ?? []), node])
  }
  return found
}

function obstacleOf(row: ReplicaRow | undefined): string | null {
  if (row === undefined) return 'has no replica that answers'
  return row.isFrozen ? 'is frozen' : null
}

const needsOf = (kind: string, version: number): string =>
  version === 0 ? kind : `${kind}@${version}`

const namesOf = (nodes: readonly { readonly node: string }[]): string[] =>
  nodes.map(({ node }) => node)

/** There may be more than `readList` accepts. */
const readNames = (value: unknown): Set<string> =>
  new Set(Array.isArray(value) ? value.map(String) : [])

function readRow(value: unknown): ReplicaRow {
  const map = readRecord(value)
  return {
    partition: readWord(map, 'partition'),
    bytes: readCount(map['bytes'], 'bytes'),
    voters: readList(map['voters']).map(Number),
    version: readCount(map['version'], 'version'),
    isFrozen: map['isFrozen'] === true,
    leads: map['leads'] === true,
    hasYielded: map['hasYielded'] === true,
  }
}

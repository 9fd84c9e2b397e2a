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
import { DiskSpace } from '../common/disk-space.js'
import { isInternal } from '../common/partition-settings.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import { directoriesOf } from '../common/volumes.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import type { Machines } from './keeper.js'

export interface BalanceSurveyPorts {
  readonly config: NodeConfig
  readonly host: Pick<PartitionHost, 'all'>
  readonly machines: Machines | undefined
  /** The databases that this node mounts. */
  readonly mounted: () => ReadonlySet<string>
  readonly callReplica: PeerNetwork['callReplica']
}

/** A partition as its leader describes it. */
interface LedRow {
  readonly partition: string
  readonly bytes: number
  /** Replica ids. */
  readonly voters: readonly number[]
  /** Of a typed state machine; otherwise 0. */
  readonly version: number
  readonly isFrozen: boolean
}

interface Answer extends BalancedNode {
  readonly mounts: ReadonlySet<string>
  readonly led: readonly LedRow[]
}

/** A rebalance leaves this share of a disk free. */
const freeShareMin = 0.1
/** An answer has at most 60 KiB. */
const rowsMax = 200
const callTimeoutMs = 5_000

export class BalanceSurvey {
  readonly #ports: BalanceSurveyPorts
  readonly #disk: DiskSpace

  constructor(ports: BalanceSurveyPorts) {
    this.#ports = ports
    this.#disk = new DiskSpace(...directoriesOf(ports.config))
  }

  peerHandlers(): PeerHandlers {
    return {
      capacity: () => this.#ownCapacity(),
      'led-sizes': async ({ after }) => ({ rows: await this.#ownRows(String(after)) }),
    }
  }

  async take(state: ControlState): Promise<BalanceFacts> {
    const present = membersOf(state, { replicas: null, members: [] })
    const nodes = await Promise.all(present.map((node) => this.#ask(node)))
    const led = new Map(
      nodes.flatMap(({ node, led: rows }) => rows.map((row) => [row.partition, { ...row, node }])),
    )
    const meanBytes = [...led.values()].reduce((sum, { bytes }) => sum + bytes / led.size, 0)
    const partitions = state.partitions.map((each): BalancedPartition => {
      const { name: partition, machine, replicas } = each
      const row = led.get(partition)
      const voters = present.filter(({ replica }) => row?.voters.includes(replica))
      return {
        partition,
        needs: needsOf(machine, row?.version ?? 0),
        bytes: row?.bytes ?? meanBytes,
        members: replicas === null ? namesOf(present) : each.members,
        voters: replicas === null ? namesOf(voters) : null,
        leader: row?.node ?? null,
        mountedOn: namesOf(nodes.filter(({ mounts }) => mounts.has(partition))),
        obstacle: row?.isFrozen === true ? 'is frozen' : null,
      }
    })
    return { nodes, partitions }
  }

  async #ask({ node, zone, state, replica }: ControlNode): Promise<Answer> {
    const call = (request: ControlMap): Promise<ControlMap> =>
      this.#ports.callReplica(replica, request, callTimeoutMs)
    try {
      const capacity = await call({ call: 'capacity' })
      const led: LedRow[] = []
      for (let count = rowsMax; count === rowsMax;) {
        const { rows } = await call({ call: 'led-sizes', after: led.at(-1)?.partition ?? '' })
        const page = readList(rows).map(readRow)
        led.push(...page)
        count = page.length
      }
      return {
        ...{ node, zone, led, state: state === 'active' ? 'active' : 'drained' },
        roomBytes: Number(capacity['roomBytes']),
        machines: readNames(capacity['machines']),
        mounts: readNames(capacity['mounts']),
      }
    } catch {
      const none = new Set<string>()
      return { node, zone, state: 'silent', roomBytes: 0, machines: none, mounts: none, led: [] }
    }
  }

  async #ownCapacity(): Promise<ControlMap> {
    const { machines = {}, mounted } = this.#ports
    const space = await this.#disk.recent()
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

  #ownRows(after: string): Promise<readonly LedRow[]> {
    const page = this.#ports.host
      .all()
      .filter(({ name, activity }) => name > after && activity.leads && !isInternal(name))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .slice(0, rowsMax)
    return Promise.all(page.map((replica) => this.#rowOf(replica)))
  }

  async #rowOf(replica: Replica): Promise<LedRow> {
    const { partition, log, snapshots, configuration, fence } = replica.status()
    const version = typedMachineOf(replica)?.activation.version ?? 0
    const machineBytes = await directoryBytes(
      join(this.#ports.config.dataDir, partition, 'machine'),
    )
    const bytes = log.diskBytes + (snapshots?.bytes ?? 0) + machineBytes
    return { partition, bytes, version, voters: configuration.incoming, isFrozen: fence.isFrozen }
  }
}

const needsOf = (kind: string, version: number): string =>
  version === 0 ? kind : `${kind}@${version}`

const namesOf = (nodes: readonly { readonly node: string }[]): string[] =>
  nodes.map(({ node }) => node)

/** There may be more than `readList` accepts. */
const readNames = (value: unknown): Set<string> =>
  new Set(Array.isArray(value) ? value.map(String) : [])

function readRow(value: unknown): LedRow {
  const map = readRecord(value)
  return {
    partition: readWord(map, 'partition'),
    bytes: readCount(map['bytes'], 'bytes'),
    voters: readList(map['voters']).map(Number),
    version: readCount(map['version'], 'version'),
    isFrozen: map['isFrozen'] === true,
  }
}

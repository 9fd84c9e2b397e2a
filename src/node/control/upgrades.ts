import type { ClusterFacts } from '../../console/facts.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type {
  AdministrationOptions,
  MemberRow,
  UpgradeReport,
} from '../../control-plane/administration.js'
import { readList } from '../../control-plane/known-member.js'
import { newestOf, planUpgrade } from '../../control-plane/upgrade-plan.js'
import type { UpgradeNode, UpgradePartition } from '../../control-plane/upgrade-plan.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { Authority } from './authority.js'
import type { ControlPlane } from './control-plane.js'
import type { LeaderCalls } from './leader-calls.js'
import type { SleepingPartition, SleepingPartitions } from './sleeping-partitions.js'
import type { PartitionHost } from '../partitions/partition-host.js'

/** What upgrades need from their node. */
export interface UpgradePorts {
  readonly members: ClusterMembers
  readonly authority: Authority
  readonly leaderCalls: LeaderCalls
  readonly host: PartitionHost
  readonly sleeping: SleepingPartitions
  readonly isConnected: (replica: ReplicaId) => boolean
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  /** Asks every node now. A cached report could show a stopped node as running, and a second one would be restarted. */
  readonly facts: () => Promise<ClusterFacts>
}

/** Long enough for an election. */
const leaderTimeoutMs = 2_000
/** So many leaders are asked at a time. */
const askedMax = 16

/** Two versions in one cluster: how far the change from one to the other is, and its end (docs/guide/upgrade.md). */
export class Upgrades {
  readonly #ports: UpgradePorts

  constructor(ports: UpgradePorts) {
    this.#ports = ports
  }

  /** @param to the version that every node is to run; by default the newest of those that run, and of `known`. */
  async report({
    to,
    known = [],
  }: { readonly to?: string; readonly known?: readonly string[] } = {}): Promise<UpgradeReport> {
    const [nodes, partitions] = await Promise.all([this.#nodes(), this.#partitions()])
    const versions = nodes.flatMap(({ version }) => version ?? [])
    return planUpgrade({
      nodes,
      partitions,
      to: to ?? newestOf([...versions, ...known]) ?? '',
      openGates: this.#ports.authority.gates,
    })
  }

  /** Opens every gate that some node knows. Each node first notes durably that it may be used: so none can come back with a version that lacks it.
   *  @returns the gates that were opened.
   *  @throws ERR_GATE_CLOSED when a node does not know one, or does not answer. After any other failure it has to be said again: some nodes may
   *  have noted the gates by then. */
  async finalize(
    control: ControlPlane,
    options: AdministrationOptions,
  ): Promise<readonly string[]> {
    const { closedGates } = await this.report()
    const nodes = await this.#nodes()
    for (const node of nodes) assertReady(node, closedGates)
    await this.#admit(closedGates)
    for (const gate of this.#inOpeningOrder(closedGates)) {
      await control.decide({ kind: 'open-gate', gate }, { timeoutMs: options.timeoutMs })
    }
    return closedGates
  }

  /** `compatibility-marks` marks no partition once the gates of 0.5.0 are open. */
  #inOpeningOrder(gates: readonly string[]): readonly string[] {
    if (!this.#ports.authority.hasRunPageLogRelease) return gates
    const rankOf = (gate: string): number => (gate === 'compatibility-marks' ? 1 : 0)
    return gates.toSorted((left, right) => rankOf(left) - rankOf(right))
  }

  async #admit(gates: readonly string[]): Promise<void> {
    const { members, call } = this.#ports
    const request = { call: 'admit-gates', gates }
    await Promise.all([
      members.admitGates(gates),
      ...members.peers.map(({ address }) => call(address, request)),
    ])
  }

  async #nodes(): Promise<UpgradeNode[]> {
    const { nodes } = await this.#ports.facts()
    return nodes.map(({ node, version, silentSinceMs, gates }) => ({
      node,
      version,
      isThere: silentSinceMs === null,
      // Versions from before there were gates say nothing of them.
      gates: gates ?? [],
    }))
  }

  async #partitions(): Promise<UpgradePartition[]> {
    const { host, authority } = this.#ports
    const all = [...host.all(), ...authority.state.partitions]
    const sleeping = await this.#ports.sleeping.all()
    const names = [...new Set(all.map(({ name }) => name))].filter((name) => !sleeping.has(name))
    const found = Array.from(sleeping.values(), (each) => this.#membersOfSleeper(each))
    for (let at = 0; at < names.length; at += askedMax) {
      const some = names.slice(at, at + askedMax).map((name) => this.#membersOf(name))
      found.push(...(await Promise.all(some)))
    }
    return found
  }

  /** A voter is in step if its replica sleeps too. Any other is down, or is catching up. */
  #membersOfSleeper({ partition, voters, index, indexes }: SleepingPartition): UpgradePartition {
    const members = voters.map((replica): MemberRow => {
      const node = this.#ports.members.get(replica)?.node ?? null
      const lagEntries = index - (indexes.get(replica) ?? index)
      return { node, replica, role: 'voter', lagEntries, isActive: indexes.has(replica) }
    })
    return { partition, members }
  }

  async #membersOf(partition: string): Promise<UpgradePartition> {
    const { leaderCalls, isConnected, members: known } = this.#ports
    try {
      const answer = await leaderCalls.run(partition, { call: 'members' }, leaderTimeoutMs)
      const rows = readList(answer['members']) as readonly MemberRow[]
      // Nobody is heard of in a silent partition: there a connection has to do.
      const members = rows.map((row) => {
        const replica = row.replica as ReplicaId
        const isHere = replica === known.self || isConnected(replica)
        return { ...row, isActive: row.isActive || isHere }
      })
      return { partition, members }
    } catch (error) {
      if (error instanceof ClustorError) return { partition, members: null }
      throw error
    }
  }
}

function assertReady({ node, isThere, version, gates }: UpgradeNode, wanted: readonly string[]) {
  const lacking = wanted.filter((gate) => !gates.includes(gate))
  if (isThere && lacking.length === 0) return
  const why = isThere
    ? `${node} runs ${version ?? 'a version'} that does not know ${lacking.join(', ')}: upgrade it first`
    : `${node} does not answer, and could come back with an older version: start it, or remove it with clustor nodes remove ${node}`
  throw new ClustorError('ERR_GATE_CLOSED', why, { fields: { node } })
}

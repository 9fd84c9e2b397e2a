/** Creates `_control` in a running cluster that was founded without it (docs/explanation/membership.md, "Adoption"). */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError, messageOf } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { AdministrationOptions, MemberRow } from '../../control-plane/administration.js'
import { firstPartition } from '../../control-plane/apply-partition.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { adoptionGate, assertGatesKnown } from '../../control-plane/gates.js'
import { readList, readWords } from '../../control-plane/known-member.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { areOtherClusters } from '../members/cluster-id.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { readWhereabouts } from '../members/cluster-search.js'
import { readBelonging } from '../members/node-file.js'
import type { Belonging } from '../members/node-file.js'
import type { LeaderCalls } from './leader-calls.js'
import { until } from './until.js'
import type { PeerHandlers } from '../common/peer-calls.js'

export interface AdoptionPorts {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  /** The kind of state machine that the existing partitions run. */
  readonly machine: string
  readonly leaderCalls: Pick<LeaderCalls, 'run'>
  readonly call: (address: string, request: ControlMap, timeoutMs?: number) => Promise<ControlMap>
  /** Stops the node's partitions until it is restarted. */
  readonly halt: (reason: ClustorError) => void
  /** Aborted when the node closes. */
  readonly signal: AbortSignal
  readonly onProblem: (error: ClustorError) => void
}

/** How often a node asks its peers whether it has missed the adoption. */
const pollMs = 3_000
/** Time for a busy peer, and for its write of `node.json`. */
const callTimeoutMs = 5_000
const foundedTimeoutMs = 30_000

/** All nodes must open `_control` with the same initial voters, so only one finalize may choose them. The coordinator prepares every
 *  member and then records its choice in its own `node.json`, which is the commit point; the others copy it from there. Of two
 *  coordinators, one either sees the other's record or is prepared by the other before it commits, and then gives up. */
export class Adoption {
  readonly #ports: AdoptionPorts
  /** How often another coordinator has prepared this node. */
  #preparedCount = 0
  #wake = new AbortController()

  constructor(ports: AdoptionPorts) {
    this.#ports = ports
  }

  /** The existing partitions. Creation 0 keeps the identity that their logs, channels and backups already have. */
  get partitions(): readonly ControlPartition[] {
    const { config, machine, members } = this.#ports
    const founders = members.belonging?.founders ?? []
    return config.partitions.map((name) => firstPartition({ name, machine, created: 0, founders }))
  }

  /** Resolves when `node.json` durably says that the cluster has `_control`. @throws when the node closes. */
  async whenAdopted(): Promise<void> {
    const { members, signal, onProblem } = this.#ports
    for (;;) {
      this.#wake = new AbortController()
      const woken = AbortSignal.any([signal, this.#wake.signal])
      try {
        if (!members.hasControl) await this.#poll()
        if (members.hasControl) {
          await members.written()
          return
        }
      } catch (error) {
        onProblem(asClustorError(error))
      }
      await pause(pollMs, undefined, { signal: woken, ref: false }).catch(() =>
        signal.throwIfAborted(),
      )
    }
  }

  /** Resolves when `_control` has recorded the members and the partitions. Safe to repeat.
   *  @returns the gates that are open from now on.
   *  @throws ERR_GATE_CLOSED naming a member that is not upgraded or does not answer; ERR_MEMBERSHIP_BUSY; ERR_TIMEOUT. */
  async finalize({
    timeoutMs = foundedTimeoutMs,
  }: AdministrationOptions): Promise<readonly string[]> {
    const { members, call, signal } = this.#ports
    if (!members.hasControl) await this.#poll()
    if (!members.hasControl) await this.#coordinate(timeoutMs)
    this.#wake.abort()
    // A node that misses this call finds out at its next poll.
    await Promise.allSettled(members.peers.map(({ address }) => call(address, { call: 'adopted' })))
    await until(
      () => members.version > 0,
      { timeoutMs, signal },
      () => '_control has no majority of its voters',
    )
    return [...(members.belonging?.gates ?? [])].sort()
  }

  peerHandlers(): PeerHandlers {
    return {
      'prepare-adoption': (request) => this.#prepare(readWords(request, 'partitions')),
      adopted: () => {
        this.#wake.abort()
        return Promise.resolve({})
      },
    }
  }

  async #coordinate(timeoutMs: number): Promise<void> {
    const { members, config, call } = this.#ports
    const preparedCount = this.#preparedCount
    const { nodes, voters } = await this.#currentMembers(timeoutMs)
    const others = nodes.filter(({ replica }) => replica !== members.self)
    // Checked first, so that a refusal leaves every node able to downgrade.
    await Promise.all(others.map((member) => this.#assertReady(member)))
    const request = { call: 'prepare-adoption', partitions: config.partitions }
    const answers = await Promise.all(
      others.map((member) => call(this.#addressOf(member), request, callTimeoutMs)),
    )
    for (const { belonging } of answers) await this.#follow(readBelonging(belonging))
    const { belonging, hasControl, knownGates } = members
    if (hasControl || belonging === null) return
    if (this.#preparedCount !== preparedCount) throw concurrentFinalize()
    const ids = [...belonging.founders, ...members.replicaIds]
    const adoption = { voters, nextReplica: Math.max(...ids) + 1 }
    await this.#record({ ...belonging, members: nodes, gates: knownGates, adoption })
  }

  /** Who belongs to the partitions now. `node.json` also lists the nodes that were removed or replaced. */
  async #currentMembers(
    timeoutMs: number,
  ): Promise<{ readonly nodes: KnownMember[]; readonly voters: ReplicaId[] }> {
    const { config, leaderCalls, members } = this.#ports
    const rows: MemberRow[] = []
    for (const partition of config.partitions) {
      await leaderCalls.run(partition, { call: 'confirm' }, timeoutMs)
      const answer = await leaderCalls.run(partition, { call: 'members' }, timeoutMs)
      rows.push(...(readList(answer['members']) as readonly MemberRow[]))
    }
    const idsOf = (some: readonly MemberRow[]): ReplicaId[] =>
      [...new Set(some.map(({ replica }) => asReplica(replica)))].sort((a, b) => a - b)
    const ids = idsOf(rows)
    if (!ids.includes(members.self)) throw notAMember(config)
    const nodes = ids.map((id) => (id === members.self ? members.own : members.get(id)))
    if (!nodes.every((node) => node !== null)) throw membersChanging()
    return { nodes, voters: idsOf(rows.filter(({ role }) => role !== 'learner')) }
  }

  async #assertReady(member: KnownMember): Promise<void> {
    const { call, members } = this.#ports
    const { node, replica } = member
    const answer = await call(
      this.#addressOf(member),
      { call: 'whereabouts' },
      callTimeoutMs,
    ).catch((cause: unknown) => {
      throw notReady(node, `does not answer (${messageOf(cause)}): start it, or replace it`)
    })
    const { belonging, gates } = readWhereabouts(answer)
    if (belonging?.replica !== replica) throw membersChanging()
    const lacking = members.knownGates.filter((gate) => !gates.includes(gate))
    if (lacking.length > 0) throw notReady(node, 'runs an older version: upgrade it first')
    assertGatesKnown(gates, members.knownGates)
  }

  #addressOf({ replica, listen }: KnownMember): string {
    return this.#ports.members.peers.find((peer) => peer.replica === replica)?.address ?? listen
  }

  /** From here on no version without adoption opens this directory. */
  async #prepare(partitions: readonly string[]): Promise<ControlMap> {
    const { config, members } = this.#ports
    const [own, theirs] = [config.partitions, partitions].map((all) => all.toSorted().join(', '))
    if (own !== theirs) {
      const why = `has the partitions ${own}, and the finalizing node ${theirs}: configure the same on every node`
      throw notReady(config.nodeId, why)
    }
    this.#preparedCount += 1
    await members.admitGates([adoptionGate])
    return { belonging: { ...members.belonging, version: 0, partitions: [] } }
  }

  async #poll(): Promise<void> {
    const { members, call, config, halt } = this.#ports
    const asked = members.peers.map(async ({ address }) => {
      const answer = await call(address, { call: 'whereabouts' }).catch(() => null)
      const theirs = answer && readWhereabouts(answer).belonging
      if (!theirs?.adoption || !this.#isOwnCluster(theirs)) return
      await this.#follow(theirs)
      if (!members.hasControl && Number(answer?.['version']) > 0) halt(notAMember(config))
    })
    await Promise.all(asked)
  }

  #isOwnCluster({ clusterId, founders }: Belonging): boolean {
    const { members } = this.#ports
    const hasSameFounders = founders.join() === members.belonging?.founders.join()
    return hasSameFounders && !areOtherClusters(clusterId, members.clusterId)
  }

  /** Copies a peer's record of the adoption, if it has one that includes this node. */
  async #follow(theirs: Belonging): Promise<void> {
    const { members } = this.#ports
    const isListed = theirs.members.some(({ replica }) => replica === members.self)
    if (members.hasControl || theirs.adoption === undefined || !isListed) return
    assertGatesKnown(theirs.gates, members.knownGates)
    await this.#record({ ...members.belonging, ...theirs, replica: members.self })
  }

  /** The partitions are recorded with it: the directory reconciler moves a directory that is not listed to the trash. */
  #record(belonging: Belonging): Promise<void> {
    return this.#ports.members.belongTo({ ...belonging, partitions: this.partitions })
  }
}

const notReady = (node: string, why: string): ClustorError =>
  new ClustorError('ERR_GATE_CLOSED', `${node} ${why}`, { fields: { node } })

const membersChanging = (): ClustorError =>
  new ClustorError(
    'ERR_MEMBERSHIP_BUSY',
    'a node is joining or being replaced: finalize again when it has caught up',
  )

const concurrentFinalize = (): ClustorError =>
  new ClustorError('ERR_MEMBERSHIP_BUSY', 'another node is finalizing the upgrade: try again')

const notAMember = ({ nodeId, dataDir }: NodeConfig): ClustorError =>
  new ClustorError(
    'ERR_MEMBERSHIP_REFUSED',
    `${nodeId} is no longer a member of its cluster. To let it join again, stop it, move its data (${dataDir}) aside and start it with an empty directory`,
    { fields: { node: nodeId } },
  )

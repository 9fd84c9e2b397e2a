import { ClustorError, messageOf } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type {
  AdministrationOptions,
  ClusterAdministration,
  KeyRow,
  MemberRow,
  NodeRow,
  OverrideRequest,
  RoleTable,
  UpgradeReport,
} from '../../control-plane/administration.js'
import type { Comparison } from '../../control-plane/comparison.js'
import type { ControlNode } from '../../control-plane/control-state.js'
import { readList } from '../../control-plane/known-member.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import type { Override, OverrideChange, OverrideScope } from '../../control-plane/overrides.js'
import { certificateName, readSerial } from '../../security/certificate.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { readWhereabouts } from '../members/cluster-search.js'
import type { Whereabouts } from '../members/founding.js'
import { nodeClosed } from '../common/node-closed.js'
import { isInternal } from '../common/partition-settings.js'
import { unlessControlUnavailable } from '../common/request-notes.js'
import type { SettledComparison } from '../recovery/comparisons.js'
import { rebuildReplicas } from '../recovery/rebuild.js'
import { readNewOverride, readOverrideScope } from './override-requests.js'
import { longTimeoutMs, PartitionOperations } from './partition-operations.js'
import type { ClusterOperationsPorts } from './partition-operations.js'
import { prepareSuccessor } from './succession.js'
import { until } from './until.js'

type RebuildRequest = Parameters<ClusterAdministration['rebuildReplicas']>[0]
type Rebuilt = Awaited<ReturnType<ClusterAdministration['rebuildReplicas']>>

/** Time for an election. */
const leaderTimeoutMs = 3_000

/** What people and programs ask of the cluster, answered by any node. */
export class ClusterOperations extends PartitionOperations implements ClusterAdministration {
  readonly #ports: ClusterOperationsPorts

  constructor(ports: ClusterOperationsPorts) {
    super(ports)
    this.#ports = ports
  }

  nodes(): Promise<readonly NodeRow[]> {
    return Promise.resolve(this.#nodes().map((node) => this.#rowOf(node)))
  }

  async addNode({
    address,
    timeoutMs = longTimeoutMs,
  }: Parameters<ClusterAdministration['addNode']>[0]): Promise<NodeRow> {
    const { call, members } = this.#ports
    // Until a cluster has adopted `_control`, the leaders of its partitions admit the node.
    if (!members.awaitsAdoption) this.control()
    const invite = async (): Promise<Whereabouts> => {
      const addresses = [members.own.listen, ...members.peers.map((peer) => peer.address)]
      return readWhereabouts(await call(address, { call: 'invite', addresses }))
    }
    const { node, directory, belonging } = await invite().catch((cause: unknown) => {
      throw noNodeAt(address, cause)
    })
    const find = (): ControlNode | undefined =>
      this.#nodes().find((each) => each.directory === directory)
    if (belonging !== null && find() === undefined) throw belongsElsewhere(node, address)
    // A node that restarts before it has stored its membership has forgotten the invitation.
    const hasJoined = async (): Promise<boolean> =>
      Boolean((await invite().catch(() => null))?.belonging) && find() !== undefined
    await until(
      hasJoined,
      { timeoutMs, signal: this.#ports.signal },
      () => `${node} has not joined`,
    )
    return this.#rowOf(find() as ControlNode)
  }

  async removeNode({
    node,
    timeoutMs = longTimeoutMs,
    ...options
  }: { readonly node: string } & AdministrationOptions): Promise<void> {
    const control = this.control()
    const leaving = control.state.nodes.filter((each) => each.node === node).at(-1)
    const views = await this.#ports.views.nodes()
    await control.decide({ kind: 'remove-node', node, views }, { ...options, timeoutMs })
    const isGone = async (): Promise<boolean> => {
      const lists = await this.#memberLists()
      return lists.length > 0 && !lists.flat().some(({ replica }) => replica === leaving?.replica)
    }
    await until(
      isGone,
      { timeoutMs, signal: this.#ports.signal },
      () => `${node} is leaving; it is still a member of a partition`,
    )
  }

  async replaceNode({
    node,
    by,
    ...options
  }: { readonly node: string; readonly by: string } & AdministrationOptions): Promise<void> {
    const control = this.control()
    await control.hearsAll()
    const { nodes } = control.state
    if (!nodes.some((each) => each.node === node)) throw unknownNode(node, nodes)
    const name = by.includes(':') ? (await this.addNode({ address: by, ...options })).node : by
    const successor = control.state.nodes.findLast((each) => each.node === name)
    if (successor === undefined) throw unknownNode(by, nodes)
    if (successor.node === node) {
      const message = `${node} cannot replace itself; if it lost its disk, start it under the same name: it takes its former place without this call`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    const { members, call } = this.#ports
    const addressOf = (): string =>
      members.peers.find((peer) => peer.node === name)?.address ?? successor.listen
    const callSuccessor =
      successor.replica === members.self
        ? null
        : (request: ControlMap) => call(addressOf(), request)
    const ports = { control, cluster: this, callSuccessor, signal: this.#ports.signal }
    await prepareSuccessor(node, successor, ports, options)
    await this.removeNode({ node, ...options })
  }

  async drainNode({
    node,
    timeoutMs = longTimeoutMs,
    ...options
  }: { readonly node: string } & AdministrationOptions): Promise<void> {
    await this.control().decide(
      { kind: 'set-node-state', node, state: 'drained' },
      { ...options, timeoutMs },
    )
    const leadsNothing = async (): Promise<boolean> => {
      const led = [...(await this.#ports.views.leaders()).values()]
      const own = this.#ports.host.all().map((partition) => partition.status())
      return [...led, ...own].every(({ leader }) => leader !== node)
    }
    await until(
      leadsNothing,
      { timeoutMs, signal: this.#ports.signal },
      () => `${node} still leads a partition`,
    )
  }

  async resumeNode({
    node,
    ...options
  }: { readonly node: string } & AdministrationOptions): Promise<void> {
    await this.control().decide({ kind: 'set-node-state', node, state: 'active' }, options)
  }

  async transferLeadership({
    partition,
    to,
    timeoutMs,
  }: Parameters<ClusterAdministration['transferLeadership']>[0]): Promise<{ leader: string }> {
    await this.assertExists(partition)
    const { members, leaderCalls } = this.#ports
    const target = to === undefined ? undefined : members.named(to).at(-1)
    if (to !== undefined && target === undefined) {
      throw unknownNode(to, members.belonging?.members ?? [])
    }
    const request = { call: 'transfer', to: target?.replica ?? 0 }
    const { leader } = await leaderCalls.run(partition, request, timeoutMs)
    const replica = asReplica(Number(leader))
    return { leader: members.get(replica)?.node ?? String(replica) }
  }

  async members({
    partition,
    timeoutMs,
  }: Parameters<ClusterAdministration['members']>[0]): Promise<readonly MemberRow[]> {
    await this.assertExists(partition)
    const answer = await this.#ports.leaderCalls.run(partition, { call: 'members' }, timeoutMs)
    // Another node of this cluster made them.
    return readList(answer['members']) as readonly MemberRow[]
  }

  async compareReplicas({
    partition,
    timeoutMs = longTimeoutMs,
  }: Parameters<ClusterAdministration['compareReplicas']>[0]): Promise<Comparison> {
    return (await this.#compare(partition, timeoutMs)).comparison
  }

  async #compare(
    partition: string,
    timeoutMs: number,
    chosen?: string,
  ): Promise<SettledComparison> {
    const { leaderCalls, authority } = this.#ports
    await this.assertExists(partition)
    if (isInternal(partition)) {
      throw new ClustorError(
        'ERR_INVALID_ARGUMENT',
        `the replicas of ${partition} are not compared`,
      )
    }
    authority.assertMayUse('comparisons')
    // Digests may take minutes, but a missing leader is reported soon.
    await leaderCalls.run(partition, { call: 'confirm' }, Math.min(timeoutMs, leaderTimeoutMs))
    const answer = await leaderCalls.run(
      partition,
      { call: 'compare', chosen: chosen ?? null },
      timeoutMs,
    )
    // Another node of this cluster made it.
    return { settlement: 'manual', ...answer } as SettledComparison
  }

  /** A repetition must not choose the same source in a later dispute. */
  async rebuildReplicas(request: RebuildRequest): Promise<Rebuilt> {
    const notes =
      request.source === undefined ? null : this.notesOf('rebuild', request, [request.source])
    // This waits until a node that has stalled reaches `_control` again.
    await notes?.keep('begun', true).catch(unlessControlUnavailable)
    // Another node of this cluster made it.
    const earlier = (await notes?.find('result')) as Rebuilt | undefined
    if (earlier !== undefined) return earlier
    const result = await this.#rebuild(request)
    await notes?.keep('result', result).catch(unlessControlUnavailable)
    return result
  }

  #rebuild({ partition, source, timeoutMs = longTimeoutMs }: RebuildRequest): Promise<Rebuilt> {
    const { members, callReplica } = this.#ports
    const call = async (node: string, request: ControlMap): Promise<ControlMap> => {
      const target = members.named(node).at(-1)
      if (target === undefined) throw unknownNode(node, this.#nodes())
      return callReplica(target.replica, request, timeoutMs)
    }
    const compare = (chosen?: string): Promise<SettledComparison> =>
      this.#compare(partition, timeoutMs, chosen)
    const lead = (to: string): Promise<unknown> => this.transferLeadership({ partition, to })
    return rebuildReplicas({ compare, lead, call, timeoutMs }, source)
  }

  upgrade({ to, version }: { to?: string; version?: string } = {}): Promise<UpgradeReport> {
    return this.#ports.upgrades.report({
      ...(to === undefined ? {} : { to }),
      known: version === undefined ? [] : [version],
    })
  }

  async finalizeUpgrade(
    options: AdministrationOptions = {},
  ): Promise<{ readonly gates: readonly string[] }> {
    const { adoption, members, upgrades } = this.#ports
    const isAdopting = members.version === 0 && members.belonging?.adoption !== undefined
    if (adoption !== null && (members.awaitsAdoption || isAdopting)) {
      return { gates: await adoption.finalize(options) }
    }
    return { gates: await upgrades.finalize(this.control(), options) }
  }

  keys(): Promise<readonly KeyRow[]> {
    return this.#ports.keys.rows()
  }

  async activateKeys(
    request?: Parameters<ClusterAdministration['activateKeys']>[0],
  ): Promise<{ readonly epoch: number }> {
    return { epoch: await this.#ports.keys.activate(this.control(), request) }
  }

  roles(): Promise<RoleTable> {
    return Promise.resolve(this.#ports.authority.state.roles)
  }

  async setRole({
    name,
    role,
    ...options
  }: Parameters<ClusterAdministration['setRole']>[0]): Promise<void> {
    const given = role === 'none' ? null : role
    await this.control().decide(
      { kind: 'set-role', name: certificateName(name), role: given },
      options,
    )
  }

  async revokeCertificate({
    serial,
    untilMs,
    ...options
  }: Parameters<ClusterAdministration['revokeCertificate']>[0]): Promise<void> {
    await this.control().decide({ kind: 'revoke', serial: readSerial(serial), untilMs }, options)
  }

  overrides(): Promise<readonly Override[]> {
    return Promise.resolve(this.#ports.overrides.list())
  }

  async setOverride(request: Parameters<ClusterAdministration['setOverride']>[0]): Promise<void> {
    const { node, partition } = request
    const change = readNewOverride(request, `the program on ${this.#ports.members.own.node}`)
    if (partition !== undefined) await this.assertExists(partition)
    const nodes = this.#nodes()
    if (node !== undefined && !nodes.some((each) => each.node === node))
      throw unknownNode(node, nodes)
    await this.#changeOverrides(change, request)
  }

  async clearOverride(request: OverrideRequest): Promise<void> {
    const scope = readOverrideScope(request)
    const hasLedger = this.#ports.authority.gates.includes('overrides')
    if (!hasLedger && (await this.#endOnNode(scope, request))) return
    await this.#changeOverrides({ what: 'clear', scope }, request)
  }

  /** Without a ledger, only the node itself knows an override that an admin route has set. @returns whether it had one. */
  async #endOnNode(
    { name, node, partition }: OverrideScope,
    { timeoutMs = longTimeoutMs }: AdministrationOptions,
  ): Promise<boolean> {
    const { members, callReplica } = this.#ports
    const target = node === null ? undefined : members.named(node).at(-1)
    if (target === undefined || partition === null) return false
    const request = { call: 'end-override', name, partition }
    return (await callReplica(target.replica, request, timeoutMs))['hasEnded'] === true
  }

  async #changeOverrides(change: OverrideChange, options: AdministrationOptions): Promise<void> {
    const control = this.control()
    // A leader of an older version would not know the change.
    if (control.state.version > 0) this.#ports.authority.assertMayUse('overrides')
    await control.decide({ kind: 'overrides', change }, options)
    await control.hearsAll()
    this.#ports.overrides.refresh()
  }

  /** Who belongs to the cluster. A node that leaves stops hearing from `_control`, so it asks those that stay. */
  async #memberLists(): Promise<readonly (readonly KnownMember[])[]> {
    const { members, call, signal } = this.#ports
    const { state, isLeaving } = this.#ports.authority
    if (signal.aborted) throw nodeClosed()
    if (!isLeaving) return [state.nodes]
    const staying = state.nodes.filter((each) => each.state !== 'leaving')
    const asked = members.peers
      .filter((peer) => staying.some(({ replica }) => replica === peer.replica))
      .map(({ address }) =>
        call(address, { call: 'whereabouts' }).then(readWhereabouts, () => null),
      )
    return (await Promise.all(asked)).flatMap((each) =>
      each?.belonging ? [each.belonging.members] : [],
    )
  }

  #nodes(): readonly ControlNode[] {
    const {
      authority: { state },
      members,
    } = this.#ports
    if (state.version > 0) return state.nodes
    return (members.belonging?.members ?? []).map((each) => ({ ...each, state: 'active' }))
  }

  #rowOf({ node, replica, state, listen, clientListen, zone }: ControlNode): NodeRow {
    const { members, isConnected } = this.#ports
    const isHere = replica === members.self
    return {
      node,
      replica,
      state,
      listen,
      // The record may be from before the node closed its client port.
      clientListen: members.addressOf(replica)?.clientAddress === '' ? '' : clientListen,
      zone,
      isConnected: isHere || isConnected(replica),
    }
  }
}

const noNodeAt = (address: string, cause: unknown): ClustorError => {
  const reason = messageOf(cause)
  const help = 'start it with --join invitation, and name the address at which it listens for nodes'
  return new ClustorError('ERR_NODE_UNKNOWN', `no node answers at ${address}: ${reason}; ${help}`, {
    cause,
  })
}

const belongsElsewhere = (node: string, address: string): ClustorError =>
  new ClustorError(
    'ERR_MEMBERSHIP_REFUSED',
    `node ${node} at ${address} belongs to a cluster already; keep its data directory, which may be that cluster's last copy, and start it with --join invitation and a new one`,
  )

const unknownNode = (node: string, nodes: readonly { readonly node: string }[]): ClustorError =>
  new ClustorError(
    'ERR_NODE_UNKNOWN',
    `the cluster has no node ${node}; it has ${nodes.map((each) => each.node).join(', ')}`,
  )

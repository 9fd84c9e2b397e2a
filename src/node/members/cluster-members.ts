import { setTimeout as pause } from 'node:timers/promises'

import type { ReplicaId } from '../../base/ids.js'
import { asReplica, noReplica } from '../../base/ids.js'
import type { ClusterRules, ControlState } from '../../control-plane/control-state.js'
import { adoptionGate, assertGatesKnown } from '../../control-plane/gates.js'
import { partitionIn } from '../../control-plane/partition-index.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { NodeAddress } from '../../replica/replica-options.js'
import type { PeerConfig } from '../../transport/wire/handshake.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import type { Volume } from '../common/volume.js'
import type { Belonging, HeldPartitions, NodeRecord } from './node-file.js'
import { holdsPartitions, lacksControl, newRecord, readNodeFile } from './node-file.js'
import { NodeFileWriter } from './node-file-writer.js'
import { clusterIdOf } from './cluster-id.js'
import { decideStart } from './decide-start.js'
import type { StartEvidence, StartKind } from './decide-start.js'
import { isWildcard, OwnAddresses } from './own-addresses.js'
import type { Announcement } from './own-addresses.js'
import { assertOwnLogs } from './own-logs.js'
import {
  readRestoredCluster,
  removeRestoredCluster,
  restoredGates,
  restoredWithOthers,
} from './restored-cluster.js'
import type { RestoredCluster } from './restored-cluster.js'

const addressesMax = 16

/** The members of the cluster as this node knows them, on its disk and in memory. */
export class ClusterMembers {
  /** The gates that this version knows; none without a control plane. */
  readonly knownGates: readonly string[]
  readonly #config: NodeConfig
  readonly #retired = new Set<number>()
  readonly #file: NodeFileWriter
  /** Changed in place, because a copy takes as long as there are partitions. It inherits nothing, so any name is a plain key. */
  readonly #held = Object.create(null) as Record<string, number>
  #record: NodeRecord
  #writing: Promise<void> = Promise.resolve()
  #isWriteWaiting = false
  readonly #own: OwnAddresses
  /** Members that peers with a newer copy of `_control` have listed. */
  #heard: { readonly version: number; readonly members: readonly KnownMember[] } = {
    version: 0,
    members: [],
  }
  /** Where members have said that they listen, until `_control` says so too. */
  readonly #announced = new Map<ReplicaId, Announcement>()
  /** By name, the addresses that a node has left: one that loses its disk no longer says so. */
  readonly #left = new Map<string, readonly string[]>()
  #restored: RestoredCluster | null = null
  /** The restored partitions whose backup did not name a state machine. */
  #withoutMachine: readonly string[] = []
  #start: StartKind = 'restart'
  #changed: () => void = () => undefined

  /** Reads what the directory says, and decides what its configuration alone can decide.
   *  @throws as readNodeFile, assertOwnLogs, NodeFileWriter.write and assertGatesKnown. */
  static async open(
    config: NodeConfig,
    volume: Volume,
    knownGates: readonly string[] = [],
  ): Promise<ClusterMembers> {
    const { cluster, nodeId: node, dataDir } = config
    const found = readNodeFile(dataDir, { cluster, node })
    const record = found ?? newRecord(cluster, node)
    assertGatesKnown(record.belonging?.gates ?? [], knownGates)
    const members = new ClusterMembers(config, volume, record, knownGates)
    if (members.version === 0) members.#restored = readRestoredCluster(dataDir)
    if (found === null && members.#restored !== null) assertOwnLogs(dataDir, cluster)
    members.#withoutMachine = (members.#restored?.partitions ?? []).flatMap(({ name, machine }) =>
      machine === null ? name : [],
    )
    const start = (members.#start = decideStart(members.#startEvidence()))
    if (start === 'refuse') throw restoredWithOthers(dataDir)
    if (members.#restored !== null)
      members.#record = { ...members.#record, rules: members.#restored.rules }
    if (start === 'configured' || start === 'restored') await members.belongTo(members.#evident())
    else if (found === null) await members.#file.write(record)
    return members
  }

  private constructor(
    config: NodeConfig,
    volume: Volume,
    record: NodeRecord,
    knownGates: readonly string[],
  ) {
    this.knownGates = knownGates
    this.#config = config
    this.#file = new NodeFileWriter(volume)
    this.#record = { ...record, held: Object.assign(this.#held, record.held) }
    this.#own = new OwnAddresses(config, record.addresses?.at(-1))
    for (const { name, listen } of config.members)
      if (record.outdatedAddresses?.includes(listen) === true) this.#left.set(name, [listen])
  }

  /** How this process has started. */
  get start(): StartKind {
    return this.#start
  }

  /** 0 while the node belongs to no cluster. */
  get self(): ReplicaId {
    return this.#record.belonging?.replica ?? noReplica
  }

  /** Null while the node belongs to no cluster, or to one that has no id yet. */
  get clusterId(): string | null {
    return this.#record.belonging?.clusterId ?? null
  }

  get directory(): string {
    return this.#record.directory
  }

  /** Of all members, as far as they are known here. */
  get directories(): readonly string[] {
    return this.#all()
      .map(({ directory }) => directory)
      .filter((directory) => directory !== '')
  }

  get belonging(): Belonging | null {
    return this.#record.belonging
  }

  /** Whether the node was opened with the option `adopt`. */
  get canAdopt(): boolean {
    return this.knownGates.includes(adoptionGate)
  }

  /** Whether the node takes part in `_control`. With `adopt` that depends on its cluster, and may become true while it runs. */
  get hasControl(): boolean {
    const { belonging } = this.#record
    return this.canAdopt
      ? belonging !== null && !lacksControl(belonging)
      : this.knownGates.length > 0
  }

  /** Whether the node runs without `_control` until the upgrade is finalized. */
  get awaitsAdoption(): boolean {
    return this.canAdopt && this.belonging !== null && !this.hasControl
  }

  /** Every replica id that is known here. */
  get replicaIds(): readonly ReplicaId[] {
    return this.#all().map(({ replica }) => replica)
  }

  /** Whether its cluster, or the one that it is founding, has no other node. */
  get isAlone(): boolean {
    return this.belonging === null ? this.#start === 'found-alone' : this.peers.length === 0
  }

  get isFounder(): boolean {
    return this.#record.belonging?.founders.includes(this.self) ?? false
  }

  /** Whether the node asks to be taken in by itself: not a founder, and not one whose table says that somebody else decides. */
  get mayEnter(): boolean {
    const { members, nodeId } = this.#config
    return !this.isFounder && members.every(({ name, joins }) => name !== nodeId || !joins)
  }

  /** Those that the configured table would found a cluster with. */
  get configuredFounders(): readonly KnownMember[] {
    const joins = new Set(this.#config.members.filter((each) => each.joins).map(({ name }) => name))
    return this.#configured().filter(({ node }) => !joins.has(node))
  }

  /** The others, for the transport; of each name the newest, for a lost directory does not come back. */
  get peers(): readonly PeerConfig[] {
    if (this.#record.belonging === null) return []
    const newest = new Map(this.#all().map((member) => [member.node, member]))
    return [...newest.values()]
      .filter(({ node, replica }) => node !== this.#config.nodeId && !this.isRetired(replica))
      .map((member) => ({
        replica: member.replica,
        node: member.node,
        address: this.#reachable(member).listen,
      }))
  }

  /** This node, as the others are to know it. */
  get own(): KnownMember {
    const { nodeId: node, zone } = this.#config
    return { replica: this.self, node, directory: this.directory, ...this.#own.advertised, zone }
  }

  /** The members, for a node that joins; this one at the address that it advertises by now. */
  get listed(): readonly KnownMember[] {
    const { listen, clientListen } = this.own
    return (this.#record.belonging?.members ?? []).map((each) =>
      each.replica === this.self && isWildcard(each.listen)
        ? { ...each, listen, clientListen }
        : each,
    )
  }

  /** Where this node says that it listens; null while it cannot tell. */
  get announcement(): Announcement | null {
    const { listen, clientListen } = this.own
    if (listen === '' || isWildcard(listen)) return null
    const former = (this.#record.addresses ?? []).filter((each) => each !== listen)
    return { listen, clientListen, former }
  }

  /** Where the node listens: port 0 lets the system choose. */
  noteListening(addresses: Pick<KnownMember, 'listen' | 'clientListen'>): void {
    this.#own.noteListening(addresses)
  }

  /** Settles the address that this node advertises, and records it.
   *  @param peers addresses of other nodes; see OwnAddresses.routeTo. */
  async advertiseTo(peers: readonly string[]): Promise<void> {
    await this.#own.routeTo(peers)
    const { listen, former = [] } = this.announcement ?? {}
    if (listen === undefined || this.#record.addresses?.at(-1) === listen) return
    await this.update({ addresses: [...former, listen].slice(-addressesMax) })
  }

  /** Resolves when no write of `node.json` is under way. */
  async idle(): Promise<void> {
    await this.#writing.catch(() => undefined)
  }

  /** A member listens at these addresses now. */
  noteAnnouncement(replica: ReplicaId, announcement: Announcement): void {
    const member = this.get(replica)
    if (member === null || replica === this.self) return
    const before = this.#reachable(member).listen
    this.#announced.set(replica, announcement)
    const left = new Set([...(this.#left.get(member.node) ?? []), ...announcement.former])
    left.delete(announcement.listen)
    this.#left.set(member.node, [...left].slice(-addressesMax))
    if (this.#reachable(member).listen !== before) this.#changed()
  }

  /** Stores which addresses in the table their nodes have left. After a restart, a node that has lost its disk would not say so again. */
  async keepOutdatedAddresses(): Promise<void> {
    const { belonging, outdatedAddresses: kept = [] } = this.#record
    const outdatedAddresses = this.#config.members
      .filter(({ name, listen }) => this.#left.get(name)?.includes(listen) === true)
      .map(({ listen }) => listen)
    const mayStore = belonging?.gates.includes('release-0-8') === true
    if (mayStore && outdatedAddresses.join() !== kept.join())
      await this.update({ outdatedAddresses })
  }

  announcementOf(replica: ReplicaId): Announcement | undefined {
    return this.#announced.get(replica)
  }

  /** A peer has followed `_control` further: its members are accepted as peers until this node has caught up. */
  noteNewerMembers(version: number, members: readonly KnownMember[]): void {
    if (version <= Math.max(this.version, this.#heard.version)) return
    this.#heard = { version, members }
    this.#changed()
  }

  /** What a restore left for the founding of the cluster; null for any other directory. */
  get restored(): RestoredCluster | null {
    return this.#restored
  }

  /** Whether this start has given a restored partition the node's first state machine, for lack of its name. */
  hasGuessedMachine(partition: string): boolean {
    return this.hasControl && this.#withoutMachine.includes(partition)
  }

  /** What `node.json` holds, or is about to. */
  get record(): NodeRecord {
    return this.#record
  }

  /** Changes fields of `node.json`; undefined removes one. Resolves when that is durable. */
  update(
    fields: Pick<NodeRecord, 'addresses' | 'outdatedAddresses' | 'isContested'>,
  ): Promise<void> {
    this.#record = { ...this.#record, ...fields }
    return this.#write()
  }

  /** The same for `logs`. @param changed the partitions whose rows differ from those of the last call. */
  updateLogs(logs: NonNullable<NodeRecord['logs']>, changed: readonly string[]): Promise<void> {
    const isFirst = this.#record.logs === undefined
    for (const name of isFirst ? Object.keys(logs) : changed) this.#file.noteChange(name)
    this.#record = { ...this.#record, logs }
    return this.#write()
  }

  /** How far `_control` was when it was followed last. */
  get version(): number {
    return this.#record.belonging?.version ?? 0
  }

  /** Whether there may be a partition of a name, as far as `_control` was followed until now. */
  mayExist(partition: string): boolean {
    const { belonging } = this.#record
    if (belonging === null || belonging.version === 0 || partition.startsWith('_')) return true
    return partitionIn(belonging, partition) !== undefined
  }

  /** The creations of partitions whose directories are here. */
  get held(): HeldPartitions {
    return this.#record.held
  }

  get(replica: ReplicaId): KnownMember | null {
    return this.#all().find((member) => member.replica === replica) ?? null
  }

  /** Everybody of a name: more than one when a directory was lost. */
  named(node: string): readonly KnownMember[] {
    return this.#all().filter((member) => member.node === node)
  }

  addressOf(replica: ReplicaId): NodeAddress | null {
    const member = this.get(replica)
    if (member === null) return null
    return { node: member.node, clientAddress: this.#reachable(member).clientListen }
  }

  /** See Node.retirePeer. */
  retire(replica: number): void {
    if (this.isRetired(replica)) return
    this.#retired.add(replica)
    this.#changed()
  }

  isRetired(replica: number): boolean {
    return this.#retired.has(replica)
  }

  /** Calls back whenever somebody came, went or moved. */
  onChange(changed: () => void): void {
    this.#changed = changed
  }

  /** The node has found its cluster: durable before anything is done in it. */
  async belongTo(belonging: Belonging): Promise<void> {
    await this.#replace(belonging)
  }

  /** Takes over what `_control` says. A copy that replays its log says nothing newer than what is known. */
  async follow({ version, nodes, partitions, gates, clusterId }: ControlState): Promise<void> {
    const { belonging } = this.#record
    const isMember = nodes.some(({ replica }) => replica === this.self)
    if (belonging === null || version <= belonging.version) return this.written()
    if (!isMember) return
    const members = nodes.map(({ state: _, ...member }) => member)
    const used = [...new Set([...belonging.gates, ...gates])]
    for (const { replica, listen } of members) {
      if (this.get(replica)?.listen !== listen) this.#announced.delete(replica)
    }
    const identified = clusterId === undefined ? belonging : { ...belonging, clusterId }
    await this.#put({ ...identified, version, members, partitions, gates: used })
    if (this.#restored === null) return
    this.#restored = null
    await removeRestoredCluster(this.#config.dataDir)
  }

  /** Notes which gates the cluster may use from now on, before it does: from then on no version that lacks one opens the directory.
   *  @throws ERR_FORMAT_NEWER for one that is not known here. */
  async admitGates(gates: readonly string[]): Promise<void> {
    assertGatesKnown(gates, this.knownGates)
    const { belonging } = this.#record
    if (belonging === null) return
    await this.#replace({ ...belonging, gates: [...new Set([...belonging.gates, ...gates])] })
  }

  get rules(): ClusterRules {
    return this.#record.rules ?? { roles: {}, revoked: {} }
  }

  /** False while a node that joins has not replayed `_control` up to its own admission: it knows no earlier revocation then. */
  get knowsRules(): boolean {
    if (this.knownGates.length === 0 || this.awaitsAdoption || this.version > 0) return true
    return this.isFounder || this.belonging?.adoption?.voters.includes(this.self) === true
  }

  /** Keeps the rules of `_control` for the next start. */
  async keepRules({ roles, revoked, keyEpoch }: ClusterRules): Promise<void> {
    const rules = { roles, revoked, keyEpoch }
    if (JSON.stringify(rules) === JSON.stringify(this.rules)) return
    this.#record = { ...this.#record, rules }
    await this.#write()
  }

  /** Notes which creation the directory of a partition belongs to; null forgets the directory. */
  hold(partition: string, created: number | null): Promise<void> {
    if ((this.#held[partition] ?? null) === created) return this.written()
    if (created === null) Reflect.deleteProperty(this.#held, partition)
    else this.#held[partition] = created
    this.#file.noteChange(partition)
    return this.#write()
  }

  /** Takes a member in, or its new addresses. What is said twice changes nothing. */
  learn(member: KnownMember): Promise<void> {
    const { belonging } = this.#record
    const known = this.get(member.replica)
    if (belonging === null || JSON.stringify(known) === JSON.stringify(member)) {
      return this.written()
    }
    const members =
      known === null
        ? [...belonging.members, member]
        : belonging.members.map((each) => (each === known ? member : each))
    return this.#replace({ ...belonging, members })
  }

  #replace(belonging: Belonging): Promise<void> {
    const before = JSON.stringify(this.#record.belonging)
    return JSON.stringify(belonging) === before ? this.written() : this.#put(belonging)
  }

  #put(belonging: Belonging): Promise<void> {
    this.#record = { ...this.#record, belonging }
    this.#changed()
    return this.#write()
  }

  /** Resolves when the record is on disk; a write that failed is made again. */
  written(): Promise<void> {
    return this.#writing.catch(() => this.#write())
  }

  /** A write that has not begun yet takes with it what is new until then. */
  #write(): Promise<void> {
    if (this.#isWriteWaiting) return this.#writing
    const write = async (): Promise<void> => {
      const waitMs = this.#file.pauseMs(this.#record)
      if (waitMs > 0) await pause(waitMs)
      this.#isWriteWaiting = false
      return this.#file.write(this.#record)
    }
    this.#isWriteWaiting = true
    this.#writing = this.#writing.then(write, write)
    return this.#writing
  }

  #startEvidence(): StartEvidence {
    const { members, nodeId, join, dataDir } = this.#config
    const { belonging, isContested = false } = this.#record
    const isJoiner = members.some(({ name, joins }) => name === nodeId && joins)
    const isAlone = this.configuredFounders.every(({ node }) => node === nodeId)
    return {
      membership: belonging === null ? 'none' : isContested ? 'contested' : 'member',
      hasLogs: holdsPartitions(dataDir),
      isRestored: this.#restored !== null,
      discovery: isJoiner ? 'joiner' : join !== null ? 'join' : isAlone ? 'alone' : 'table',
    }
  }

  /** Where a node belongs that needs to ask nobody. */
  #evident(): Belonging {
    const self = this.#config.members.find(({ name }) => name === this.#config.nodeId)
    const belonging = {
      version: 0,
      partitions: [],
      replica: asReplica(self?.replica ?? 0),
      founders: this.configuredFounders.map(({ replica }) => replica),
      members: this.#configured(),
      gates: [],
    }
    if (this.#restored === null || this.#start !== 'restored') return belonging
    const gates = restoredGates(this.#restored, this.knownGates)
    return { ...belonging, clusterId: clusterIdOf(belonging.members), gates }
  }

  #configured(): KnownMember[] {
    return this.#config.members.map(({ name, replica, listen, clientListen }) => ({
      replica: asReplica(replica),
      node: name,
      directory: name === this.#config.nodeId ? this.directory : '',
      listen,
      clientListen,
      zone: name === this.#config.nodeId ? this.#config.zone : '',
    }))
  }

  /** The members, and those that the table names as joining: they are reached, and belong when a change of membership says so. */
  #all(): readonly KnownMember[] {
    const known = this.#record.belonging?.members ?? []
    const heard = this.#heard.version > this.version ? this.#heard.members : []
    const members = [
      ...known,
      ...heard.filter((each) => !known.some(({ replica }) => replica === each.replica)),
    ]
    const joining = this.#config.members.filter(({ joins }) => joins)
    const isNew = (each: KnownMember): boolean =>
      joining.some(({ name }) => name === each.node) &&
      !members.some(({ node, replica }) => node === each.node || replica === each.replica)
    return [...members, ...this.#configured().filter(isNew)]
  }

  /** Where this node reaches a member: its own table knows the way through its network, unless it names an address that the member has left. */
  #reachable(member: KnownMember): Pick<KnownMember, 'listen' | 'clientListen'> {
    const listed = this.#config.members.find(({ name }) => name === member.node)
    const announced = this.#announced.get(member.replica)
    const hasLeft = (address: string): boolean =>
      this.#left.get(member.node)?.includes(address) === true
    return listed === undefined || hasLeft(listed.listen) ? (announced ?? member) : listed
  }
}

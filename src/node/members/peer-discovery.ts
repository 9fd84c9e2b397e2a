/** Finds members and addresses without `_control`, whose leader a node may be unable to reach until it knows them
 *  (docs/reference/peer-protocol.md, "Finding peers"). Being a peer gives no vote: only a partition's configuration does. */
import { Backoff } from '../../base/backoff.js'
import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { readCount, readList, readRecord, readReplica } from '../../control-plane/known-member.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import { readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { TaskGroup } from '../common/task-group.js'
import type { ClusterMembers } from './cluster-members.js'
import { readWhereabouts } from './cluster-search.js'
import { areOtherClusters } from './cluster-id.js'
import type { Belonging } from './node-file.js'
import { readAnnouncement } from './own-addresses.js'
import type { Announcement } from './own-addresses.js'

/** What discovery needs from its node. */
export interface PeerDiscoveryPorts {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  /** The next replica id that `_control` gives out; null without a current copy of it. */
  readonly nextReplica: () => number | null
  readonly isConnected: (replica: ReplicaId) => boolean
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  /** The cluster has no record of this node's joining. */
  readonly leaveCluster: (reason: ClustorError) => void
  readonly tasks: TaskGroup
  readonly onProblem: (error: ClustorError) => void
}

const lookMs = 250
/** A node that stays away is asked after less and less often. */
const pauses = { msMin: 2 * lookMs, msMax: 4_000 }
const strangersMax = 16

/** Exchanges member lists and addresses with the nodes that answer, while a member is unreachable or an unknown one dials. */
export class PeerDiscovery {
  readonly #ports: PeerDiscoveryPorts
  /** Unknown replicas that have dialled since the last round, with the peer addresses that they gave. */
  #strangers = new Map<ReplicaId, string | null>()
  /** The version of a member list that no longer has this node. */
  #removedInVersion = 0

  constructor(ports: PeerDiscoveryPorts) {
    this.#ports = ports
  }

  /** Whether another node has shown a newer member list from which this node was removed. */
  get isRemoved(): boolean {
    return this.#removedInVersion > 0
  }

  /** The keys that `meet` reads in a hello or call of this node. */
  introduce(): ControlMap {
    const { announcement, own } = this.#ports.members
    return { node: own.node, replica: own.replica, ...(announcement && { at: announcement }) }
  }

  /** A node of this cluster has dialled or called. @throws ERR_PROTOCOL */
  meet(greeting: ControlMap): void {
    const replica = readReplica(greeting['replica'])
    const at = greeting['at'] === undefined ? null : readAnnouncement(greeting['at'])
    const known = this.#ports.members.get(replica)
    if (known === null) {
      if (this.#strangers.size < strangersMax) this.#strangers.set(replica, at?.listen ?? null)
    } else if (at !== null && known.node === readText(greeting, 'node')) {
      this.#noteAddress(known, at)
    }
  }

  /** What this node adds to its whereabouts. Addresses are passed on only while they are known to work. */
  answer(): ControlMap {
    const { members, nextReplica, isConnected } = this.#ports
    const others = members.peers.flatMap(({ replica }) => {
      const at = isConnected(replica) ? members.announcementOf(replica) : undefined
      return at === undefined ? [] : [{ replica, at }]
    })
    const own =
      members.announcement === null ? [] : [{ replica: members.self, at: members.announcement }]
    return { version: members.version, nextReplica: nextReplica(), addresses: [...own, ...others] }
  }

  /** Looks for missing members from now on, less often the longer they stay away. */
  start(): void {
    const { members, isConnected, tasks } = this.#ports
    const backoff = new Backoff(pauses)
    let dueMs = 0
    tasks.every('find the other members', lookMs, async () => {
      const isComplete = members.peers.every(({ replica }) => isConnected(replica))
      if (isComplete && this.#strangers.size === 0) {
        backoff.reset()
        dueMs = 0
      } else if (performance.now() >= dueMs) {
        await this.#round()
        dueMs = performance.now() + backoff.next()
      }
    })
  }

  async #round(): Promise<void> {
    const { members, config, isConnected } = this.#ports
    const strangers = this.#strangers
    this.#strangers = new Map()
    // A peer that refuses this node as unknown still answers calls.
    const peers = members.peers.filter(({ replica }) => members.hasControl || isConnected(replica))
    const addresses = [
      ...peers.map(({ address }) => address),
      ...(config.join ?? []),
      ...strangers.values(),
    ]
    const asked = [...new Set(addresses)].flatMap((address) =>
      address === null ? [] : this.#ask(address, [...strangers.keys()]),
    )
    // Whoever does not answer is asked in the next round.
    await Promise.allSettled(asked)
  }

  async #ask(address: string, strangers: readonly ReplicaId[]): Promise<void> {
    const { members, call, isConnected } = this.#ports
    const answer = await call(address, { call: 'whereabouts', ...this.introduce() })
    const { belonging: theirs, node } = readWhereabouts(answer)
    if (theirs === null || !this.#isOwnCluster(theirs, node)) return
    if (members.hasControl) this.#compare(theirs, answer)
    else await this.#learnStrangers(theirs, strangers)
    for (const row of readList(answer['addresses'] ?? []).map(readRecord)) {
      const member = members.get(readReplica(row['replica']))
      if (member !== null && !isConnected(member.replica))
        this.#noteAddress(member, readAnnouncement(row['at']))
    }
  }

  /** Without ids to compare, only a node that is known here is believed. */
  #isOwnCluster({ clusterId, replica }: Belonging, node: string): boolean {
    const { members } = this.#ports
    if (areOtherClusters(clusterId, members.clusterId)) return false
    return clusterId === members.clusterId || members.get(replica)?.node === node
  }

  #compare({ members: listed }: Belonging, answer: ControlMap): void {
    const { members, leaveCluster } = this.#ports
    const version = readCount(answer['version'] ?? 0, 'version')
    if (version <= members.version) return
    const { own } = members
    const holder = listed.find(({ replica }) => replica === own.replica)
    if (holder?.node === own.node) {
      if (version > this.#removedInVersion) this.#removedInVersion = 0
      members.noteNewerMembers(version, listed)
      return
    }
    // A node that was removed has an id that was given out and that nobody else has. One that is joining may be ahead of the peer.
    const isUnissued = own.replica >= Number(answer['nextReplica'] ?? Infinity)
    if (members.version > 0 && (holder !== undefined || isUnissued)) leaveCluster(forgotten(own))
    else if (members.version > 0 && own.replica < Number(answer['nextReplica'] ?? 0))
      this.#removedInVersion = version
  }

  /** Without a control plane lists have no versions, and keep the nodes that have left: only one that dials is taken from them. */
  async #learnStrangers(
    { members: listed }: Belonging,
    strangers: readonly ReplicaId[],
  ): Promise<void> {
    const { members, isConnected } = this.#ports
    for (const member of new Map(listed.map((each) => [each.node, each])).values()) {
      const isTaken = members
        .named(member.node)
        .some(({ replica }) => replica === members.self || isConnected(replica))
      const isNew = strangers.includes(member.replica) && members.get(member.replica) === null
      if (isNew && !isTaken && !members.isRetired(member.replica)) await members.learn(member)
    }
  }

  #noteAddress(member: KnownMember, at: Announcement): void {
    const { members, onProblem } = this.#ports
    members.noteAnnouncement(member.replica, at)
    members.keepOutdatedAddresses().catch(onProblem)
    // Without `_control` nobody else records the move.
    if (members.hasControl || !at.former.includes(member.listen)) return
    members.learn({ ...member, listen: at.listen, clientListen: at.clientListen }).catch(onProblem)
  }
}

const forgotten = ({ node, replica }: KnownMember): ClustorError =>
  new ClustorError(
    'ERR_EPOCH_MISMATCH',
    `the cluster was recovered by force from a node that had not heard of ${node} (replica ${replica}), so ${node} must join again`,
    { fields: { replica } },
  )

import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { KnownMember } from '../../control-plane/known-member.js'
import { readMember, readWord } from '../../control-plane/known-member.js'
import type { WantedMembers } from '../../control-plane/membership-plan.js'
import { memberIds } from '../../raft/membership.js'
import type { MembershipChange, MembershipConfiguration } from '../../raft/membership.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ClusterMembers } from './cluster-members.js'
import { readWhereabouts } from './cluster-search.js'
import { tryCall } from './enter-cluster.js'
import type { EntryPorts } from './enter-cluster.js'
import type { StewardSource } from './membership-source.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Partition } from '../../replica/replica.js'
import type { PeerHandlers } from '../common/peer-calls.js'

/** What admission needs from its node. */
export interface AdmissionPorts extends EntryPorts {
  readonly partitions: () => Iterable<Partition>
  readonly isConnected: (replica: ReplicaId) => boolean
}

const askAgainMs = 250

/** How nodes come into a cluster without a control plane: they ask the leader of each partition, and their addresses travel with
 *  the change that adds them. */
export class Admission implements StewardSource {
  readonly #ports: AdmissionPorts
  /** Who has asked to belong to a partition that this node leads. */
  readonly #admitted = new Map<string, Set<ReplicaId>>()

  constructor(ports: AdmissionPorts) {
    this.#ports = ports
  }

  /** Asks the leader of a partition to be taken in, until this node is a voter of it. Founders are voters from the beginning, unless
   *  they have lost their log. */
  async opened(partition: Partition): Promise<void> {
    const { members, signal } = this.#ports
    if (!members.mayEnter && !partition.status().abstains) return
    while (!signal.aborted && !members.hasControl && !isVoter(partition.status())) {
      const request = { call: 'admit', partition: partition.name, member: { ...members.own } }
      await Promise.all(members.peers.map(({ address }) => tryCall(this.#ports, address, request)))
      await pause(askAgainMs, undefined, { signal })
    }
  }

  peerHandlers(): PeerHandlers {
    return {
      introduce: ({ member }) => this.#meet(readMember(member)),
      admit: (request) =>
        this.#admit(readWord(request, 'partition'), readMember(request['member'])),
    }
  }

  /** The voters of a partition, and who has asked to become one; a lost directory makes room for its successor. */
  wanted({ partition, configuration }: PartitionStatus): WantedMembers | null {
    const { members } = this.#ports
    const admitted = this.#admitted.get(partition)
    if (admitted === undefined) return null
    // A request that is fulfilled must not undo a later demotion or removal.
    for (const id of admitted)
      if (members.isRetired(id) || hasEntered(id, configuration, members)) admitted.delete(id)
    const names = new Set([...admitted].map((replica) => members.get(replica)?.node))
    const stays = (id: ReplicaId): boolean =>
      admitted.has(id) || !names.has(members.get(id)?.node ?? '')
    const voters = new Set([...configuration.incoming.filter(stays), ...admitted])
    const learners = configuration.learners.filter((id) => stays(id) && !voters.has(id))
    return { voters: [...voters], learners }
  }

  idle(): readonly ReplicaId[] {
    return []
  }

  /** What travels with the entry that adds a member, so that nobody has to be told its address. */
  contextOf(replica: ReplicaId): Uint8Array | undefined {
    const member = this.#ports.members.get(replica)
    return member === null ? undefined : Buffer.from(JSON.stringify(member))
  }

  /** A change is in force: who was added travels with it. */
  applied({ context, transition, changes }: MembershipChange): void {
    const [added] = changes
    if (context === undefined || transition === 'forced' || added?.kind !== 'add-learner') return
    const member = readContext(context)
    if (member?.replica !== added.id) return
    // The table in memory is right; the one on disk is written again with the next change, and learned again from the log.
    this.#ports.members.learn(member).catch((error: unknown) => {
      this.#ports.onProblem(error as ClustorError)
    })
  }

  /** Who joined while this node was away is known by its id alone: the entry that had its address is covered by the snapshot. The others
   *  know the rest. */
  async restored(configuration: MembershipConfiguration): Promise<void> {
    const { members, call, signal } = this.#ports
    const isKnown = (id: ReplicaId): boolean => members.get(id) !== null
    while (!signal.aborted && !members.hasControl && !memberIds(configuration).every(isKnown)) {
      for (const { address } of members.peers) {
        const answer = await call(address, { call: 'whereabouts' }).catch(() => null)
        const known = answer === null ? [] : (readWhereabouts(answer).belonging?.members ?? [])
        for (const member of known) if (!isKnown(member.replica)) await members.learn(member)
      }
      await pause(askAgainMs, undefined, { signal })
    }
  }

  async #meet(member: KnownMember): Promise<ControlMap> {
    const { members, isConnected } = this.#ports
    if (members.isRetired(member.replica))
      throw new ClustorError(
        'ERR_MEMBERSHIP_REFUSED',
        `node ${member.node} was removed permanently: to let it join again, move its data directory aside and start it with a new one; keep the old one until clustor why reports no problems`,
      )
    assertNameIsFree(member, members, isConnected)
    await members.advertiseTo([member.listen])
    await members.learn(member)
    return {}
  }

  async #admit(name: string, member: KnownMember): Promise<ControlMap> {
    const status = [...this.#ports.partitions()].find((each) => each.name === name)?.status()
    if (status?.role !== 'leader') return { leads: false }
    await this.#meet(member)
    const admitted = this.#admitted.get(name) ?? new Set()
    this.#admitted.set(name, admitted.add(member.replica))
    return { leads: true }
  }
}

/** Two directories that both live under one name are a mistake that only people can mend.
 *  @throws ERR_REPLICA_REPLACED */
export function assertNameIsFree(
  { node, directory }: KnownMember,
  members: ClusterMembers,
  isConnected: (replica: ReplicaId) => boolean,
): void {
  const other = members
    .named(node)
    .find((each) => each.directory !== directory && isConnected(each.replica))
  if (other === undefined) return
  const message = `node ${node} is already running with another data directory: stop that one first, or give this one another name`
  throw new ClustorError('ERR_REPLICA_REPLACED', message, {
    fields: { node, replica: other.replica },
  })
}

/** Whether a replica votes, and its predecessors of the same name are gone. */
function hasEntered(
  id: ReplicaId,
  configuration: MembershipConfiguration,
  members: ClusterMembers,
): boolean {
  const namesakes = memberIds(configuration).filter(
    (each) => members.get(each)?.node === members.get(id)?.node,
  )
  return configuration.incoming.includes(id) && namesakes.length === 1
}

const isVoter = ({ configuration, replica, abstains }: PartitionStatus): boolean =>
  configuration.incoming.includes(replica) && !abstains

/** The context of an embedder's own change may be anything. */
function readContext(context: Uint8Array): KnownMember | null {
  try {
    return readMember(JSON.parse(Buffer.from(context).toString()))
  } catch {
    return null
  }
}

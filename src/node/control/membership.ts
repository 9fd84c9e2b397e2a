import type { ClustorError } from '../../base/errors.js'
import type { AnchorExchange } from '../members/anchor-exchange.js'
import { ClusterContact } from '../members/cluster-contact.js'
import type { ClusterContactPorts } from '../members/cluster-contact.js'
import type { Phase } from '../members/phase.js'
import type { Authority } from './authority.js'

/** What the membership of a node needs from it. */
export interface MembershipPorts extends Omit<ClusterContactPorts, 'nextReplica' | 'halt'> {
  readonly authority: Authority
  readonly anchors: AnchorExchange
}

/** Finds the node's cluster, and tracks the node's phase in it (docs/guide/members.md). */
export class Membership {
  /** Resolves when the node has found its cluster. */
  readonly found: Promise<void>
  readonly contact: ClusterContact
  readonly #ports: MembershipPorts
  #halted: ClustorError | null = null

  constructor(ports: MembershipPorts) {
    this.#ports = ports
    const nextReplica = (): number | null => ports.authority.currentState?.nextReplica ?? null
    this.contact = new ClusterContact({ ...ports, nextReplica, halt: this.halt })
    // Nothing may be voted before it is known whether the logs here are the newest ones of this node.
    this.found = this.contact.found.then(() => ports.anchors.ask())
  }

  /** Why the node has halted. */
  get halted(): ClustorError | null {
    return this.#halted
  }

  /** Stops every task and partition until the node is restarted. It still answers `clustor why`. */
  readonly halt = (reason: ClustorError): void => {
    const { tasks, onProblem } = this.#ports
    if (tasks.signal.aborted) return
    this.#halted = reason
    onProblem(reason)
    tasks.close()
  }

  /** The id that clients are told. A halted node tells none: a client would keep to it, and refuse the nodes that serve. */
  get clusterId(): string | null {
    return this.#halted === null ? this.#ports.members.clusterId : null
  }

  get phase(): Phase {
    const { members, authority, isConnected } = this.#ports
    if (this.#halted !== null) return 'halted'
    if (members.belonging === null) return 'outside'
    const { nodes } = authority.state
    if (authority.isLeaving) {
      // The nodes that stay close their connections to one that has left.
      const staying = nodes.filter(({ state }) => state !== 'leaving')
      return staying.some(({ replica }) => isConnected(replica)) ? 'leaving' : 'left'
    }
    const isReplaying = nodes.length > 0 && !nodes.some(({ replica }) => replica === members.self)
    return members.knowsRules && !isReplaying ? 'member' : 'joining'
  }

  /** Where clients reach a node that holds a partition, other than this one; null when none is known. */
  clientAddressOf(partition: string): string | null {
    const { members, authority, isConnected } = this.#ports
    const known = authority.holdersOf(partition).find(({ replica }) => isConnected(replica))
    const address = known && members.addressOf(known.replica)?.clientAddress
    return address === undefined || address === '' ? null : address
  }
}

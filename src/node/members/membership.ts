import type { ClustorError } from '../../base/errors.js'
import { systemTimers } from '../../os/timers.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import type { ControlPlane } from '../control/control-plane.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { AnchorExchange } from './anchor-exchange.js'
import { ClusterContact } from './cluster-contact.js'
import type { ClusterContactPorts } from './cluster-contact.js'
import type { MembershipAuthority } from './membership-authority.js'
import { MembershipSteward } from './membership-steward.js'
import type { PeerNetwork } from './peer-network.js'
import type { Phase } from './phase.js'

/** What the membership of a node needs from it. */
export interface MembershipPorts
  extends
    PeerNetwork,
    Omit<ClusterContactPorts, keyof PeerNetwork | 'enter' | 'nextReplica' | 'halt'> {
  readonly host: PartitionHost
  readonly authority: MembershipAuthority
  readonly anchors: AnchorExchange
  /** Aborts `signal`. */
  readonly end: () => void
  /** Called once, when the node is ready. */
  readonly onStarted: () => void
}

const retryMs = 1_000

/** Finds the node's cluster, and tracks the node's phase in it (docs/guide/members.md). */
export class Membership {
  /** Resolves when the node has found its cluster. */
  readonly found: Promise<void>
  readonly contact: ClusterContact
  readonly #ports: MembershipPorts
  readonly #steward: MembershipSteward
  readonly #started: Promise<void>
  #halted: ClustorError | null = null
  #startWaitsFor: string | null = 'it is waiting for the other nodes of its cluster'

  constructor(ports: MembershipPorts) {
    const { authority, anchors, host } = ports
    this.#ports = ports
    this.contact = new ClusterContact({
      ...ports,
      enter: (cluster, found) => authority.enter(cluster, found),
      nextReplica: () => authority.control?.currentState?.nextReplica ?? null,
      halt: (reason) => this.halt(reason),
    })
    this.#steward = new MembershipSteward({
      ...ports,
      partitions: () => host.all(),
      source: () => authority.wishes,
      timers: systemTimers,
    })
    // Nothing may be voted before it is known whether the logs here are the newest ones of this node.
    this.found = this.contact.found.then(() => anchors.ask())
    this.#started = this.found.then(() => authority.start())
    this.#followStart()
  }

  /** See MembershipAuthority.control. */
  get control(): ControlPlane | null {
    return this.#ports.authority.control
  }

  /** Why the node has halted; else why it is not ready yet. */
  get progress(): { readonly halted: string | null; readonly startWaitsFor: string | null } {
    const halted = this.#halted?.message ?? null
    return { halted, startWaitsFor: halted === null ? this.#startWaitsFor : null }
  }

  /** Stops every partition until the node is restarted. It still answers `clustor why`. */
  halt(reason: ClustorError): void {
    if (this.#halted !== null || this.#ports.signal.aborted) return
    this.#halted = reason
    this.#ports.onProblem(reason)
    Promise.all([this.#ports.host.closeAll(), this.close()]).catch(this.#ports.onProblem)
  }

  /** See Node.ready. */
  async ready(): Promise<void> {
    try {
      await this.#started
      await this.#ports.authority.ready()
    } catch (error) {
      throw this.#halted ?? error
    }
    if (this.#halted !== null) throw this.#halted
  }

  /** The id that clients are told. A halted node tells none: a client would keep to it, and refuse the nodes that serve. */
  get clusterId(): string | null {
    return this.#halted === null ? this.#ports.members.clusterId : null
  }

  get phase(): Phase {
    const { belonging, knowsRules, self } = this.#ports.members
    if (this.#halted !== null) return 'halted'
    if (belonging === null) return 'outside'
    const nodes = this.control?.state.nodes ?? []
    if (this.control?.isLeaving === true) {
      // The nodes that stay close their connections to one that has left.
      const staying = nodes.filter(({ state }) => state !== 'leaving')
      return staying.some(({ replica }) => this.#ports.isConnected(replica)) ? 'leaving' : 'left'
    }
    const isReplaying = nodes.length > 0 && !nodes.some(({ replica }) => replica === self)
    return knowsRules && !isReplaying ? 'member' : 'joining'
  }

  /** See MembershipSteward.whyNot. */
  whyNotSettled(partition: string): string | null {
    return this.#steward.whyNot(partition)
  }

  /** Null for a partition that `_control` does not know. */
  routingEpochOf(partition: string): number | null {
    return this.control?.partition(partition)?.routingEpoch ?? null
  }

  /** Where clients reach a node that holds a partition, other than this one; null when none is known. */
  clientAddressOf(partition: string): string | null {
    const others = this.control?.holdersOf(partition) ?? []
    const known = others.find(({ replica }) => this.#ports.isConnected(replica))
    const address = known && this.#ports.members.addressOf(known.replica)?.clientAddress
    return address === undefined || address === '' ? null : address
  }

  async close(): Promise<void> {
    this.#ports.end()
    this.#steward.close()
    await this.#ports.authority.close()
  }

  #followStart(): void {
    this.ready().then(
      () => {
        this.#startWaitsFor = null
        this.#ports.onStarted()
      },
      (error: unknown) => {
        this.#startWaitsFor = asClustorError(error).message
        // The keeper tries again what it could not open.
        if (!this.#ports.signal.aborted) setTimeout(() => this.#followStart(), retryMs).unref()
      },
    )
  }
}

import type { WantedMembers } from '../../control-plane/membership-plan.js'
import { partitionIn } from '../../control-plane/partition-index.js'
import { systemTimers } from '../../os/timers.js'
import type { Replica } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import type { PeerCalls } from '../common/peer-calls.js'
import { Admission } from '../members/admission.js'
import type { AdmissionPorts } from '../members/admission.js'
import type { StewardSource } from '../members/membership-source.js'
import { MembershipSteward } from '../members/membership-steward.js'
import type { PartitionEvents } from '../partitions/host-ports.js'
import type { Adoption } from './adoption.js'
import type { ControlPlane } from './control-plane.js'
import type { Membership } from './membership.js'

interface ReconcilerPorts extends Omit<AdmissionPorts, 'partitions'> {
  readonly partitions: () => Iterable<Replica>
  readonly membership: Membership
  /** Null without `machines`. It is idle while the cluster has yet to adopt `_control`. */
  readonly plane: ControlPlane | null
  readonly adoption: Adoption | null
  readonly events: PartitionEvents
  readonly calls: PeerCalls
}

const retryMs = 1_000

/** Opens the node's partitions, and brings their members to what is wanted: by `_control` if the cluster has it, else by the nodes
 *  that ask a leader to admit them. */
export class Reconciler {
  readonly #ports: ReconcilerPorts
  readonly #admission: Admission
  readonly #steward: MembershipSteward
  readonly #started: Promise<void>
  #startWaitsFor: string | null = 'it is waiting for the other nodes of its cluster'

  constructor(ports: ReconcilerPorts) {
    const { plane, adoption, events, calls, membership, signal } = ports
    const admission = new Admission(ports)
    this.#ports = ports
    this.#admission = admission
    this.#steward = new MembershipSteward({
      ...ports,
      source: () => this.wishes,
      timers: systemTimers,
    })
    signal.addEventListener('abort', () => this.#steward.close())
    calls.add(plane?.peerHandlers() ?? {}, () => this.control !== null)
    calls.add(admission.peerHandlers(), () => this.control === null)
    calls.add(adoption?.peerHandlers() ?? {})
    // These promises reject only when the node closes.
    events.on('opened', (partition) => {
      // The host holds replicas; programs see part of them.
      this.#steward.add(partition as Replica)
      if (this.control === null) admission.opened(partition).catch(() => undefined)
    })
    events.on('membershipRestored', (found) => {
      if (this.control === null) admission.restored(found).catch(() => undefined)
    })
    events.on('membershipApplied', (change) => {
      if (this.control === null) admission.applied(change)
    })
    this.#started = membership.found.then(() => this.#start())
    this.#followStart()
  }

  /** Null without `machines`, and while the cluster has yet to adopt `_control`. */
  get control(): ControlPlane | null {
    return this.#ports.members.hasControl ? this.#ports.plane : null
  }

  get wishes(): StewardSource {
    return this.control?.placement ?? this.#admission
  }

  /** Why the node is not ready yet; null once it is, or has halted. */
  get startWaitsFor(): string | null {
    return this.#ports.membership.halted === null ? this.#startWaitsFor : null
  }

  /** See PlacementSource.expected; null without a control plane. */
  expected(status: PartitionStatus): WantedMembers | null {
    return this.control?.placement.expected(status) ?? null
  }

  /** Undefined without a current copy of `_control` that lists the partition. */
  voterCountOf(name: string): number | undefined {
    const known = this.control && partitionIn(this.control.state, name)
    const count = known ? this.control.placement.voterCountOf(known) : 0
    return count > 0 ? count : undefined
  }

  /** See MembershipSteward.whyNot. */
  whyNotSettled(partition: string): string | null {
    return this.#steward.whyNot(partition)
  }

  /** See Node.ready. @param partition the only one to wait for, besides `_control`. */
  ready(partition?: string): Promise<void> {
    return this.#afterStart((plane) => plane.ready(partition))
  }

  /** See ControlPlane.readyForCalls. */
  readyForCalls(partition: string): Promise<void> {
    return this.#afterStart((plane) => plane.readyForCalls(partition))
  }

  async close(): Promise<void> {
    await this.#ports.plane?.close()
  }

  async #afterStart(wait: (plane: ControlPlane) => Promise<void>): Promise<void> {
    const { membership, plane } = this.#ports
    try {
      await this.#started
      if (plane !== null) await wait(plane)
    } catch (error) {
      throw membership.halted ?? error
    }
    if (membership.halted !== null) throw membership.halted
  }

  async #start(): Promise<void> {
    const { plane, adoption, members, signal, onProblem } = this.#ports
    if (plane === null) return
    if (adoption === null || members.hasControl) return plane.start()
    plane.openExisting(adoption.partitions)
    adoption
      .whenAdopted()
      .then(() => plane.start())
      .catch((error: unknown) => {
        if (!signal.aborted) onProblem(asClustorError(error))
      })
  }

  #followStart(): void {
    const { events, signal } = this.#ports
    this.ready().then(
      () => {
        this.#startWaitsFor = null
        events.emit('started')
      },
      (error: unknown) => {
        this.#startWaitsFor = asClustorError(error).message
        // What could not be opened is tried again.
        if (!signal.aborted) setTimeout(() => this.#followStart(), retryMs).unref()
      },
    )
  }
}

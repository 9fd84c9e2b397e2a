import type { ClustorError } from '../../base/errors.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import type { Adoption } from '../control/adoption.js'
import type { ControlPlane } from '../control/control-plane.js'
import type { PartitionEvents } from '../partitions/host-ports.js'
import type { PeerCalls } from '../peer-calls.js'
import type { Admission } from './admission.js'
import type { ClusterMembers } from './cluster-members.js'
import type { MembershipSource, StewardSource } from './membership-source.js'
import { lacksControl } from './node-file.js'
import type { Belonging } from './node-file.js'

interface AuthorityParts {
  readonly members: ClusterMembers
  /** Null without `machines`. It is idle while the cluster has yet to adopt `_control`. */
  readonly plane: ControlPlane | null
  readonly admission: Admission
  readonly adoption: Adoption | null
  readonly events: PartitionEvents
  readonly calls: PeerCalls
  /** Ends with the node. */
  readonly signal: AbortSignal
  readonly onProblem: (error: ClustorError) => void
}

/** Chooses who decides about members: `_control` if the cluster has it, else the leader of each partition. */
export class MembershipAuthority {
  readonly #parts: AuthorityParts

  constructor(parts: AuthorityParts) {
    const { plane, admission, adoption, events, calls } = parts
    this.#parts = parts
    calls.add(plane?.peerHandlers() ?? {}, () => this.control !== null)
    calls.add(admission.peerHandlers(), () => this.control === null)
    calls.add(adoption?.peerHandlers() ?? {})
    // These promises reject only when the node closes.
    events.on('opened', (partition) => {
      this.#source.opened(partition).catch(() => undefined)
    })
    events.on('membershipRestored', (configuration) => {
      this.#source.restored(configuration).catch(() => undefined)
    })
    events.on('membershipApplied', (change) => this.#source.applied(change))
  }

  /** Null without `machines`, and while the cluster has yet to adopt `_control`. */
  get control(): ControlPlane | null {
    return this.#parts.members.hasControl ? this.#parts.plane : null
  }

  get wishes(): StewardSource {
    return this.control?.placement ?? this.#parts.admission
  }

  /** See MembershipSource.enter. */
  enter(cluster: Belonging, found: readonly string[]): Promise<Belonging> {
    const { plane, admission, members } = this.#parts
    return plane === null || (members.canAdopt && lacksControl(cluster))
      ? admission.enter(cluster)
      : plane.enter(cluster, found)
  }

  /** To be called once the node has found its cluster. */
  async start(): Promise<void> {
    const { plane, adoption, members, signal, onProblem } = this.#parts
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

  /** Resolves when every partition that the node is to hold is open. */
  async ready(): Promise<void> {
    await this.#parts.plane?.ready()
  }

  async close(): Promise<void> {
    await this.#parts.plane?.close()
  }

  get #source(): MembershipSource {
    return this.control ?? this.#parts.admission
  }
}

/** A node's contact with its cluster below Raft: finding it, telling it from another of its name, and finding its members. */
import type { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { Gate } from '../../control-plane/gates.js'
import { readList, readReplica } from '../../control-plane/known-member.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { areOtherClusters } from './cluster-id.js'
import { ClusterSearch } from './cluster-search.js'
import type { ClusterSearchPorts } from './cluster-search.js'
import { FormerCluster } from './former-cluster.js'
import { PeerDiscovery } from './peer-discovery.js'
import type { PeerDiscoveryPorts } from './peer-discovery.js'
import type { PeerHandlers } from '../common/peer-calls.js'

/** What the contact needs from its node. */
export interface ClusterContactPorts
  extends Omit<ClusterSearchPorts, 'former'>, Omit<PeerDiscoveryPorts, 'call'> {
  /** Stops the node's partitions until it is restarted. */
  readonly halt: (reason: ClustorError) => void
}

/** Gates that a cluster without a control plane must not use before every node knows them. */
const announcedGates: readonly Gate[] = ['transactions']

export class ClusterContact {
  /** Resolves when the node belongs to a cluster, durably. Rejects when the node closes or halts first. */
  readonly found: Promise<void>
  /** Resolves when a node that may found a cluster alone has done so, or has been claimed by its former cluster. */
  readonly firstStart: Promise<void>
  readonly #ports: ClusterContactPorts
  readonly #former: FormerCluster
  readonly #search: ClusterSearch
  readonly #discovery: PeerDiscovery
  readonly #peerGates = new Map<ReplicaId, readonly string[]>()

  constructor(ports: ClusterContactPorts) {
    this.#ports = ports
    this.#former = new FormerCluster(ports.config, ports.members)
    this.#search = new ClusterSearch({ ...ports, former: this.#former })
    this.#discovery = new PeerDiscovery(ports)
    this.#former.contested.then((reason) => this.#contest(reason)).catch(ports.onProblem)
    this.found = this.#find()
    this.firstStart =
      ports.members.start === 'found-alone'
        ? Promise.race([this.found, this.#search.whenClaimed()])
        : Promise.resolve()
    // A node that fails to open closes before it waits for this.
    this.firstStart.catch(() => undefined)
  }

  /** See PeerDiscovery.isRemoved. */
  get isRemoved(): boolean {
    return this.#discovery.isRemoved
  }

  /** See ClusterSearch.nextWait. */
  nextWait(): Promise<void> {
    return this.#search.nextWait()
  }

  /** Further keys of this node's hello. */
  introduce(): ControlMap {
    return {
      ...this.#former.introduce(),
      ...this.#discovery.introduce(),
      knows: announcedGates.join(' '),
    }
  }

  /** Another node has dialled. @throws ERR_CLUSTER_MISMATCH */
  greet(hello: ControlMap): void {
    this.#former.check(hello)
    this.#discovery.meet(hello)
    const replica = readReplica(hello['replica'])
    if (this.#ports.members.get(replica) === null) return
    const { knows } = hello
    this.#peerGates.set(replica, typeof knows === 'string' ? knows.split(' ') : [])
  }

  /** The names of the peers whose latest hello did not announce a gate, or that have sent none to this process. */
  peersWithout(gate: Gate): readonly string[] {
    return this.#ports.members.peers
      .filter(({ replica }) => this.#peerGates.get(replica)?.includes(gate) !== true)
      .map(({ node }) => node)
  }

  peerHandlers(): PeerHandlers {
    return {
      invite: async ({ addresses }) => {
        this.#search.invite(readList(addresses).map(String))
        const whereabouts = this.#search.whereabouts()
        // The caller stops inviting when the answer names a cluster.
        await this.#ports.members.written()
        return { ...whereabouts }
      },
      whereabouts: (request) => {
        const isForeign = areOtherClusters(request['clusterId'], this.#ports.members.clusterId)
        if (!isForeign && request['at'] !== undefined) this.#discovery.meet(request)
        return Promise.resolve({ ...this.#search.whereabouts(), ...this.#discovery.answer() })
      },
    }
  }

  async #find(): Promise<void> {
    const { members, config, signal } = this.#ports
    if (members.start === 'contested') {
      await this.#former.listen(signal)
      signal.throwIfAborted()
      await members.update({ isContested: undefined })
    }
    await this.#search.run()
    const peers = [...(config.join ?? []), ...members.peers.map(({ address }) => address)]
    // A full disk must not keep the node from starting; the next write of `node.json` repeats this one.
    await members.advertiseTo(peers).catch(() => undefined)
    this.#discovery.start()
  }

  async #contest(reason: ClustorError): Promise<void> {
    const { members, signal, halt } = this.#ports
    if (signal.aborted) return
    halt(reason)
    await members.update({ isContested: true })
  }
}

/** A node that founds a cluster alone cannot tell a first start from a lost disk. The other members of its former cluster can: they
 *  keep dialling it (docs/explanation/replica-loss.md, "Founding"). */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { asReplica } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ClusterMembers } from './cluster-members.js'
import { areOtherClusters, clusterIdOf } from './cluster-id.js'
import { readAnnouncement } from './own-addresses.js'

/** A member of a cluster that has this cluster's name and counts this node among its members. */
export interface FormerPeer {
  readonly node: string
  /** Its peer address; null if it does not say. */
  readonly listen: string | null
}

/** Time for a connection to open, on top of the longest pause between two attempts. */
const dialMs = 250

/** Compares the cluster of every peer that dials with this node's. */
export class FormerCluster {
  /** Resolves when the former cluster has dialled this node after it founded another one. */
  readonly contested: Promise<ClustorError>
  readonly #config: NodeConfig
  readonly #members: ClusterMembers
  readonly #dialled = new AbortController()
  #peer: FormerPeer | null = null
  #contest: (error: ClustorError) => void = () => undefined

  constructor(config: NodeConfig, members: ClusterMembers) {
    this.#config = config
    this.#members = members
    this.contested = new Promise((resolve) => (this.#contest = resolve))
  }

  /** The keys that `check` reads in the hello of this node. */
  introduce(): ControlMap {
    const { clusterId } = this.#members
    return clusterId === null ? { isNewcomer: this.#isNewcomer } : { clusterId }
  }

  /** Waits for as long as a former peer can take to dial again.
   *  @returns the one that did, or null. @throws (rejects) when the node closes. */
  async listen(signal: AbortSignal): Promise<FormerPeer | null> {
    const { listen, options } = this.#config
    // Nobody can know a port that the system has just chosen.
    const waitMs = listen.endsWith(':0') ? 0 : options.reconnectMsMax + dialMs
    const either = AbortSignal.any([signal, this.#dialled.signal])
    await pause(waitMs, undefined, { signal: either }).catch(() => signal.throwIfAborted())
    return this.#peer
  }

  /** @throws ERR_CLUSTER_MISMATCH for the hello of a node that belongs to another cluster of this name. */
  check(hello: ControlMap): void {
    const { belonging } = this.#members
    const node = readText(hello, 'node')
    if (belonging !== null && !this.#isForeign(hello, node)) {
      this.#adoptId(hello, node)
      return
    }
    if (this.#countsThisNode(hello, node)) {
      const listen = hello['at'] === undefined ? null : readAnnouncement(hello['at']).listen
      this.#peer = { node, listen }
      this.#dialled.abort()
      if (this.#hasFoundedAlone) this.#contest(foundedTwice(this.#config, this.#peer))
    }
    if (belonging !== null) throw otherCluster(this.#config, node)
  }

  #isForeign(hello: ControlMap, node: string): boolean {
    const { clusterId } = this.#members
    if (hello['clusterId'] !== undefined) return areOtherClusters(clusterId, hello['clusterId'])
    // A cluster that was founded with an id has no unknown member without it. One that got its id in an upgrade may have.
    const isKnown = this.#members.get(asReplica(readInteger(hello, 'replica')))?.node === node
    const isAlone = this.#members.belonging?.members.length === 1
    return this.#hasFoundedAlone && isAlone && !isKnown && hello['isNewcomer'] !== true
  }

  /** Older versions say neither whom they dial nor whether they have ever been let in. */
  #countsThisNode({ toNode, isNewcomer }: ControlMap, node: string): boolean {
    const { nodeId, members } = this.#config
    const isListedToJoin = members.some(({ name, joins }) => name === node && joins)
    return toNode === undefined ? !isListedToJoin : toNode === nodeId && isNewcomer !== true
  }

  /** A node that its table tells to join asks nobody for the cluster's id. */
  #adoptId({ clusterId }: ControlMap, node: string): void {
    const { belonging } = this.#members
    if (!this.#isNewcomer || belonging === null || typeof clusterId !== 'string') return
    if (this.#members.named(node).length === 0) return
    // The next write of `node.json` repeats one that failed.
    this.#members.belongTo({ ...belonging, clusterId }).catch(() => undefined)
  }

  /** Whether the cluster's id derives from this node's directory alone. */
  get #hasFoundedAlone(): boolean {
    const { clusterId, own } = this.#members
    return clusterId === clusterIdOf([own])
  }

  get #isNewcomer(): boolean {
    const { members, nodeId } = this.#config
    const joins = members.some((each) => each.name === nodeId && each.joins)
    return joins && this.#members.clusterId === null
  }
}

/** For a node that another cluster of its cluster's name has contacted. */
export const otherCluster = ({ cluster, nodeId }: NodeConfig, peer: string): ClustorError =>
  new ClustorError(
    'ERR_CLUSTER_MISMATCH',
    `${nodeId} and ${peer} belong to two different clusters that are both named ${cluster}`,
    { fields: { own: cluster, other: cluster } },
  )

function foundedTwice({ cluster, nodeId, dataDir }: NodeConfig, peer: FormerPeer): ClustorError {
  const join = peer.listen ?? `ADDRESS_OF_${peer.node}`
  const message = [
    `${nodeId} has stopped serving: it founded cluster ${cluster} with an empty directory, but ${peer.node} still runs an earlier cluster of that name that includes ${nodeId}.`,
    `To rejoin that cluster, stop ${nodeId}, move ${dataDir} aside (it holds the writes accepted since) and start it with --join ${join}.`,
    `To keep the new cluster, stop the nodes of the earlier one and restart ${nodeId}`,
  ].join(' ')
  return new ClustorError('ERR_CLUSTER_MISMATCH', message, { fields: { node: peer.node } })
}

import { EventEmitter, once } from 'node:events'

import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { readList, readWord, readWords } from '../../control-plane/known-member.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { clusterIdOf } from './cluster-id.js'
import { enterCluster } from './enter-cluster.js'
import type { EntryPorts } from './enter-cluster.js'
import type { FormerCluster } from './former-cluster.js'
import type { Whereabouts } from './founding.js'
import { readBelonging } from './node-file.js'
import { whereToBelong } from './where-to-belong.js'

/** What a search needs from its node. */
export interface ClusterSearchPorts extends EntryPorts {
  readonly config: NodeConfig
  readonly former: Pick<FormerCluster, 'listen'>
}

/** How a node with an empty directory finds its cluster (docs/guide/members.md). */
export class ClusterSearch {
  readonly #ports: ClusterSearchPorts
  /** Name or address → address. */
  readonly #others: Map<string, string>
  readonly #rounds = new EventEmitter().setMaxListeners(0)
  /** The former cluster has dialled: this node founds none. */
  readonly #claimed = new AbortController()

  constructor(ports: ClusterSearchPorts) {
    const { config, members } = ports
    this.#ports = ports
    const founders = members.configuredFounders.filter(({ node }) => node !== config.nodeId)
    const named = founders.map(({ node, listen }) => [node, listen] as const)
    this.#others = new Map(config.join?.map((address) => [address, address]) ?? named)
  }

  /** Resolves when the node knows where it belongs, and that is on its disk.
   *  @throws (rejects) when the node closes. */
  async run(): Promise<void> {
    const { members, config, signal, onProblem } = this.#ports
    if (members.belonging !== null) return
    const { hasControl } = this.whereabouts()
    const isClaimed = members.start === 'found-alone' && (await this.#isClaimed())
    const step = await whereToBelong({
      self: config.nodeId,
      directory: members.directory,
      hasControl,
      gates: members.knownGates,
      mayFound: members.start !== 'join' && !isClaimed,
      founders: members.configuredFounders,
      others: this.#others,
      ask: (address) => this.#ask(address),
      signal,
      onWait: onProblem,
      onRound: () => this.#rounds.emit('wait'),
    })
    const found = [...this.#others.values()]
    await members.advertiseTo(found)
    const { kind, belonging } = step
    const getsId = kind === 'found' && (!hasControl || belonging.gates.includes('cluster-id'))
    const known = getsId ? { ...belonging, clusterId: clusterIdOf(belonging.members) } : belonging
    await members.belongTo(kind === 'join' ? await enterCluster(this.#ports, known, found) : known)
  }

  /** Resolves when a node that could have founded a cluster alone has found that it belongs to one. */
  async whenClaimed(): Promise<void> {
    if (!this.#claimed.signal.aborted) await once(this.#claimed.signal, 'abort')
  }

  /** Resolves when a round of questions has ended without a cluster. */
  async nextWait(): Promise<void> {
    await once(this.#rounds, 'wait')
  }

  /** Members of a cluster call this node to join them. */
  invite(addresses: readonly string[]): void {
    for (const address of addresses) this.#others.set(address, address)
  }

  /** What this node answers when another one searches. */
  whereabouts(): Whereabouts {
    const { config, members } = this.#ports
    const { belonging } = members
    return {
      node: config.nodeId,
      directory: members.directory,
      // An answer has no room for thousands of partitions; they come with the log of `_control`.
      belonging: belonging && { ...belonging, members: members.listed, version: 0, partitions: [] },
      founders:
        config.join === null && !this.#claimed.signal.aborted
          ? members.configuredFounders.map(({ node }) => node)
          : [],
      hasControl: members.knownGates.length > 0 && !members.awaitsAdoption,
      gates: members.knownGates,
    }
  }

  async #isClaimed(): Promise<boolean> {
    const { former, config, signal, onProblem } = this.#ports
    const peer = await former.listen(signal)
    if (peer === null) return false
    this.#claimed.abort()
    if (peer.listen !== null) this.invite([peer.listen])
    const next =
      peer.listen === null
        ? 'restart it with --join and the address of a member'
        : 'it is rejoining'
    const message = `${config.nodeId} has an empty directory, but ${peer.node} counts it as a member of cluster ${config.cluster}: ${next}. To found a new cluster instead, stop the other nodes first`
    onProblem(new ClustorError('ERR_REPLICA_REPLACED', message, { fields: { node: peer.node } }))
    return true
  }

  async #ask(address: string): Promise<Whereabouts> {
    return readWhereabouts(await this.#ports.call(address, { call: 'whereabouts' }))
  }
}

/** @throws ERR_PROTOCOL */
export function readWhereabouts(answer: ControlMap): Whereabouts {
  const belonging = answer['belonging']
  return {
    node: readWord(answer, 'node'),
    directory: readWord(answer, 'directory'),
    belonging: belonging === null ? null : readBelonging(belonging),
    founders: readList(answer['founders']).map(String),
    hasControl: answer['hasControl'] === true,
    gates: readWords(answer, 'gates'),
  }
}

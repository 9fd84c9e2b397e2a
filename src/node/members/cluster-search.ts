import type { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { readList, readWord, readWords } from '../../control-plane/known-member.js'
import type { ControlMap } from '../../transport/control-codec.js'
import type { ClusterMembers } from './cluster-members.js'
import type { Whereabouts } from './founding.js'
import { readBelonging } from './node-file.js'
import type { Belonging } from './node-file.js'
import { whereToBelong } from './where-to-belong.js'

/** What a search needs from its node. */
export interface ClusterSearchPorts {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  readonly hasControl: boolean
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  /** Gets this node into a cluster that exists. */
  readonly enter: (cluster: Belonging, found: readonly string[]) => Promise<Belonging>
  /** Ends with the node. */
  readonly signal: AbortSignal
  readonly onProblem: (error: ClustorError) => void
}

/** How a node with an empty directory finds its cluster (docs/guide/members.md). */
export class ClusterSearch {
  readonly #ports: ClusterSearchPorts
  /** Name or address → address. */
  readonly #others: Map<string, string>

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
    const { members, config, hasControl, signal, enter, onProblem } = this.#ports
    if (members.belonging !== null) return
    const step = await whereToBelong({
      self: config.nodeId,
      directory: members.directory,
      hasControl,
      gates: members.knownGates,
      mayFound: config.join === null,
      founders: members.configuredFounders,
      others: this.#others,
      ask: (address) => this.#ask(address),
      signal,
      onWait: onProblem,
    })
    const found = [...this.#others.values()]
    const isIn = step.kind !== 'join'
    await members.belongTo(isIn ? step.belonging : await enter(step.belonging, found))
  }

  /** Members of a cluster call this node to join them. */
  invite(addresses: readonly string[]): void {
    for (const address of addresses) this.#others.set(address, address)
  }

  /** What this node answers when another one searches. */
  whereabouts(): Whereabouts {
    const { config, members, hasControl } = this.#ports
    const { belonging } = members
    return {
      node: config.nodeId,
      directory: members.directory,
      // An answer has no room for thousands of partitions; they come with the log of `_control`.
      belonging: belonging && { ...belonging, version: 0, partitions: [] },
      founders: config.join === null ? members.configuredFounders.map(({ node }) => node) : [],
      hasControl,
      gates: members.knownGates,
    }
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

import type { Partition } from 'clustor'
import type { Command, Move } from '../state/commands.js'
import type { AgentMachine } from '../state/machine.js'
import type { Agent, KeyPlacement } from '../state/types.js'
import { planSpread } from './key-spread.js'
import { takeoverMs } from './leases.js'

interface PlacementPorts {
  readonly partition: Partition<AgentMachine>
  readonly self: string
  readonly propose: (command: Command) => Promise<unknown>
  /** Resolves when a node has ended what its former agents were doing. */
  readonly released: (node: string, agents: readonly string[]) => Promise<unknown>
  /** Whether the process of a node is known to have ended, so that nobody has to wait for its lease. */
  readonly hasEnded: (node: string) => boolean
  readonly now: () => number
}

const everyMs = 250

/** The leader's part: it hears which nodes renew their leases, and gives the agents of those that do not to others. */
export class Placement {
  readonly #ports: PlacementPorts
  readonly #heard = new Map<string, number>()
  readonly #timer: NodeJS.Timeout
  /** Agents that are on their way from a node that still lives. */
  readonly #moving = new Set<string>()
  /** Agents whose former nodes are being asked to release keys. */
  readonly #handingOver = new Set<string>()
  #leadsSince: number | null = null
  #busy = false

  constructor(ports: PlacementPorts) {
    this.#ports = ports
    this.#timer = setInterval(() => this.#tick(), everyMs)
  }

  /** Grants a node its lease. @throws when this node does not lead. */
  async grant(node: string): Promise<void> {
    await this.#ports.partition.read(() => 0)
    this.#heard.set(node, performance.now())
  }

  close(): void {
    clearInterval(this.#timer)
  }

  /** Nodes that may have agents. */
  usable(): string[] {
    const { partition } = this.#ports
    const { value: nodes } = partition.readLocal((machine) => [...machine.nodes.values()])
    return nodes
      .filter(({ id, fence }) => fence === 'none' && this.#isHeard(id))
      .map(({ id }) => id)
  }

  /** Takes agents from a living node and gives them to others: first nobody has them, and when the node has ended what they were
   *  doing, the next ones begin. @returns where each went. */
  async move(plans: readonly Transfer[]): Promise<void> {
    const { partition, propose, released, now } = this.#ports
    for (const { agent } of plans) this.#moving.add(agent)
    try {
      const taken = plans.map(({ agent, epoch }) => ({ agent, epoch, to: null }))
      await propose({ kind: 'place', at: now(), moves: taken })
      await Promise.all(
        [...new Set(plans.map(({ from }) => from))].map((from) => {
          const agents = plans.filter((plan) => plan.from === from).map(({ agent }) => agent)
          return released(from, agents).catch(() => undefined)
        }),
      )
      const { value: moves } = partition.readLocal((machine) =>
        plans.flatMap(({ agent: name, to }) => {
          const agent = machine.residents.get(name)?.agent
          return agent?.node === null ? [{ agent: name, epoch: agent.epoch, to }] : []
        }),
      )
      await propose({ kind: 'place', at: now(), moves })
    } finally {
      for (const { agent } of plans) this.#moving.delete(agent)
    }
  }

  #isHeard(node: string): boolean {
    const since = this.#heard.get(node)
    return since !== undefined && performance.now() - since < takeoverMs / 3
  }

  #tick(): void {
    if (this.#ports.partition.status().role !== 'leader') {
      this.#leadsSince = null
      return
    }
    this.#leadsSince ??= performance.now()
    if (this.#busy) return
    this.#busy = true
    this.#place()
      .catch(() => undefined)
      .finally(() => {
        this.#busy = false
      })
  }

  async #place(): Promise<void> {
    const { partition, propose, now } = this.#ports
    const { value: agents } = partition.readLocal((machine) => machine.agents())
    const settled = agents.filter(({ name }) => !this.#moving.has(name))
    const usable = this.usable()
    await this.#spread(settled, usable)
    const moves = planMoves(settled, usable, (node) => this.#isFree(node))
    if (moves.length > 0) await propose({ kind: 'place', at: now(), moves })
    const transfers = planTransfers(settled, usable, (node) => this.#isHeard(node))
    if (transfers.length > 0) await this.move(transfers)
  }

  async #spread(agents: readonly Agent[], usable: readonly string[]): Promise<void> {
    const view = { usable, isHeard: this.#isHeard.bind(this), isFree: this.#isFree.bind(this) }
    const placements = agents.flatMap((agent) => {
      const next = planSpread(agent, view)
      return next === null ? [] : [[agent.name, next] as const]
    })
    if (placements.length > 0) await this.#ports.propose({ kind: 'spread', format: 3, placements })
    const open = agents.flatMap(({ name, keyPlacement }) =>
      keyPlacement?.former === undefined || this.#handingOver.has(name)
        ? []
        : [[name, keyPlacement] as const],
    )
    // A handover waits for requests, and must not hold up a failover. One that fails is begun again at the next tick.
    if (open.length > 0) this.#handOver(open).catch(() => undefined)
  }

  async #handOver(
    open: readonly (readonly [agent: string, placement: KeyPlacement])[],
  ): Promise<void> {
    const { propose, released } = this.#ports
    const agents = open.map(([name]) => name)
    for (const name of agents) this.#handingOver.add(name)
    try {
      const holders = new Set(open.flatMap(([, { former = [] }]) => former))
      await Promise.all([...holders].map((node) => released(node, agents).catch(() => undefined)))
      const placements = open.map(
        ([name, { revision, nodes }]) => [name, { revision: revision + 1, nodes }] as const,
      )
      await propose({ kind: 'spread', format: 3, placements })
    } finally {
      for (const name of agents) this.#handingOver.delete(name)
    }
  }

  /** Whether no node can act any more under a lease of this one. */
  #isFree(node: string): boolean {
    if (this.#ports.hasEnded(node)) return true
    const heard = Math.max(this.#heard.get(node) ?? 0, this.#leadsSince ?? Infinity)
    return performance.now() - heard > takeoverMs
  }
}

/** An agent's way from a living node to another. */
export interface Transfer {
  readonly agent: string
  readonly epoch: number
  readonly from: string
  readonly to: string | null
}

/** Agents of nodes that live and are to have none, such as draining ones. */
function planTransfers(
  agents: readonly Agent[],
  usable: readonly string[],
  isHeard: (node: string) => boolean,
): Transfer[] {
  if (usable.length === 0) return []
  return agents.flatMap(({ name: agent, epoch, node }, position) =>
    node === null || usable.includes(node) || !isHeard(node)
      ? []
      : [{ agent, epoch, from: node, to: usable[position % usable.length] ?? null }],
  )
}

/** Moves that make the busiest nodes' load equal to the others'. */
export function planRebalance(agents: readonly Agent[], usable: readonly string[]): Transfer[] {
  const byNode = new Map<string, Agent[]>(usable.map((node) => [node, []]))
  for (const agent of agents) byNode.get(agent.node ?? '')?.push(agent)
  const transfers: Transfer[] = []
  for (;;) {
    const sorted = [...byNode].sort(([, left], [, right]) => left.length - right.length)
    const least = sorted[0]
    const most = sorted.at(-1)
    if (least === undefined || most === undefined || most[1].length - least[1].length < 2) break
    const agent = most[1].pop()
    if (agent === undefined) break
    least[1].push(agent)
    transfers.push({ agent: agent.name, epoch: agent.epoch, from: most[0], to: least[0] })
  }
  return transfers
}

/** Gives every agent without a usable node to the one with the fewest agents. */
export function planMoves(
  agents: readonly Agent[],
  usable: readonly string[],
  isFree: (node: string) => boolean,
): Move[] {
  if (usable.length === 0) return []
  const load = new Map(usable.map((node) => [node, 0]))
  for (const { node } of agents) if (node !== null && load.has(node)) addOne(load, node)
  return agents.flatMap(({ name, node, epoch, wanted }) => {
    if (wanted === 'stopped' || (node !== null && (load.has(node) || !isFree(node)))) return []
    const [to] = [...load].sort(([, left], [, right]) => left - right)[0] ?? []
    if (to === undefined) return []
    addOne(load, to)
    return [{ agent: name, epoch, to }]
  })
}

const addOne = (load: Map<string, number>, node: string): void => {
  load.set(node, (load.get(node) ?? 0) + 1)
}

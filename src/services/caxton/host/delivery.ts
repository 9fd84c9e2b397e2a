import type { Partition } from 'clustor'
import { Calls } from '../agents/calls.js'
import type { fetchGranted } from '../agents/fetch.js'
import { AgentLoops } from '../agents/loops.js'
import type { Settings } from '../config/settings.js'
import { InvocationRun } from '../invocations/run.js'
import { AnswerBoard } from '../messages/answers.js'
import type { Callers } from '../messages/callers.js'
import type { Outbox } from '../messages/outbox.js'
import { Router } from '../messages/router.js'
import type { Peers } from '../network/peers.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import type { Measures } from '../observe/measures.js'
import type { WorkerPool } from '../sandbox/pool.js'
import { breakerOf } from '../state/admission.js'
import type { Answer, Command, Format } from '../state/commands.js'
import type { AppliedEvent } from '../state/events.js'
import type { AgentMachine } from '../state/machine.js'
import type { Question } from '../state/ledger.js'
import type { Message } from '../state/types.js'
import { Lease } from './leases.js'
import { Placement } from './placement.js'
import { Proposals } from './proposals.js'

interface DeliveryPorts {
  readonly settings: Settings
  readonly partition: Partition<AgentMachine>
  readonly machine: AgentMachine
  readonly peers: Peers
  readonly pool: WorkerPool
  readonly outbox: Outbox
  readonly measures: Measures
  readonly logs: AgentLogs
  readonly callers: Callers
  readonly fetch: typeof fetchGranted
  readonly transport?: typeof fetch
  /** The newest format that all nodes can apply. */
  readonly format: () => Format
  readonly isStopped: () => boolean
  /** Whether the process of a node is known to have ended. */
  readonly hasEnded: (node: string) => boolean
}

const proposeTimeoutMs = 15_000
const releaseTimeoutMs = 35_000

/** Everything on a node that takes a message to its one effect. It reaches log, network, disk and sandboxes only through its ports,
 *  so the simulation runs it as it is. */
export class Delivery {
  readonly proposals: Proposals
  readonly placement: Placement
  readonly lease: Lease
  readonly loops: AgentLoops
  readonly router: Router
  readonly #ports: DeliveryPorts
  readonly #answers = new AnswerBoard((question, answer) =>
    this.#ports.machine.post.isAnswerTo(question, answer),
  )

  constructor(ports: DeliveryPorts) {
    const { partition, machine, peers, settings } = ports
    this.#ports = ports
    this.proposals = new Proposals(partition, peers, proposeTimeoutMs, ports.format)
    const propose = (command: Command): Promise<Answer> => this.proposals.propose(command)
    const shared = { ...ports, propose, answerTo: this.#answerTo.bind(this) }
    const calls = new Calls(shared)
    this.placement = new Placement({
      ...shared,
      self: peers.self,
      now: Date.now,
      released: (node, agents) =>
        node === peers.self
          ? this.released(agents)
          : peers.call(node, 'released', { agents }, { timeoutMs: releaseTimeoutMs }),
    })
    this.lease = new Lease({
      ...shared,
      serve: (node) => this.placement.grant(node),
      onChange: () => this.loops.wakeAll(),
    })
    this.loops = new AgentLoops({
      ...shared,
      calls,
      startRun: (turn) => new InvocationRun(turn, shared),
      node: peers.self,
      mayAct: () => this.#mayRun() && this.lease.held,
      confirm: (agent, epoch) =>
        partition.read((state) => state.residents.get(agent)?.agent.epoch === epoch, {
          anywhere: true,
        }),
    })
    this.router = new Router({
      ...shared,
      calls,
      answers: this.#answers,
      queuesWrites: settings['coordination.partition.queue_writes'],
      hasMajority: () => this.hasMajority,
      mayRun: () => this.#mayRun() && machine.nodes.get(peers.self)?.fence !== 'isolated',
      log: (agent, text) => ports.logs.add(agent, [text]),
    })
  }

  get hasMajority(): boolean {
    return this.lease.isFresh(this.#ports.settings['coordination.partition.detection_timeout'])
  }

  hear(events: readonly AppliedEvent[]): void {
    this.loops.hear(events)
    this.#answers.hear(events)
    if (events.some(({ kind }) => kind === 'restored'))
      this.#answers.recheck((question) => this.#ports.machine.post.answerTo(question))
  }

  /** Resolves when agents that were taken from this node do nothing here any more. */
  async released(agents: readonly string[]): Promise<void> {
    // The leader's request can arrive before the entry that takes them away.
    await this.#ports.partition.read(() => 0, { anywhere: true })
    await this.loops.released(agents)
  }

  /** Brings messages from the outbox to the log. @returns how many became dead letters. */
  async replay(messages: readonly Message[]): Promise<number> {
    const answer = await this.proposals.propose({ kind: 'replay', at: Date.now(), messages })
    return answer.kind === 'done' ? answer.count : 0
  }

  close(): void {
    for (const part of [this.placement, this.lease, this.loops, this.#answers]) part.close()
  }

  /** The answer to a message that asked, as soon as it is committed. */
  #answerTo(question: Question, timeoutMs: number): Promise<Message | null> {
    const known = this.#ports.machine.post.answerTo(question)
    return known === undefined ? this.#answers.wait(question, timeoutMs) : Promise.resolve(known)
  }

  #mayRun(): boolean {
    return !this.#ports.isStopped() && breakerOf(this.#ports.machine.settings).state !== 'open'
  }
}

import type { AgentLogs } from '../observe/agent-logs.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { Call, CallerQuestion, Ended, Notice, Ran } from '../sandbox/protocol.js'
import type { Answer, Command } from '../state/commands.js'
import type { Agent, Message } from '../state/types.js'
import { keyOf } from './effects.js'
import { fetchGranted } from './fetch.js'

/** What the calls of agents need of their node. */
interface CallPorts {
  readonly pool: WorkerPool
  readonly logs: AgentLogs
  readonly propose: (command: Command) => Promise<Answer>
  /** The committed answer to a message that asked, waiting for it so long. */
  readonly answerTo: (message: string, timeoutMs: number) => Promise<Message | null>
  readonly callers: {
    tell(message: Message, notices: readonly Notice[]): Promise<void>
    ask(message: Message, question: CallerQuestion): Promise<unknown>
  }
}

/** A turn that has begun. */
export interface OpenTurn {
  readonly agent: Agent
  readonly sandbox: string
  readonly message: Message
  readonly tries: number
  /** Whether the node still acts for the agent, once earlier turns are committed. */
  readonly settled: () => Promise<boolean>
  /** What was answered when the turn ran before, as JSON. */
  readonly recall: (key: string) => string | undefined
  readonly keep: (key: string, value: string) => Promise<unknown>
}

const askTimeoutMs = 60_000
const callsMax = 1_000

/** Whether a turn is over and has nothing to tell, as most are: it needs no `serve`. */
export const isOver = (ran: Ran): ran is Ended =>
  ran.kind === 'failed' || (ran.kind === 'done' && ran.notices.length === 0)

/** Answers what an agent asks in the middle of a turn: other agents, granted hosts, and the MCP client that called it. An answer is
 *  committed before the agent sees it, so a turn that another node repeats finds it and asks nobody twice. */
export class Calls {
  readonly #ports: CallPorts

  constructor(ports: CallPorts) {
    this.#ports = ports
  }

  /** Serves a turn to its end. @returns null when its sandbox was lost; it may run again. */
  async serve(turn: OpenTurn, first: Ran): Promise<Ended | null> {
    const begun = performance.now() - first.tookMs
    const ended = await this.#converse(turn, first)
    if (ended?.kind === 'failed') this.#ports.pool.drop(turn.sandbox)
    return ended === null ? null : { ...ended, tookMs: performance.now() - begun }
  }

  async #converse(turn: OpenTurn, first: Ran): Promise<Ended | null> {
    const open = new Map<number, Promise<[number, string]>>()
    let count = 0
    let ran: Ran | null = first
    while (ran !== null && ran.kind !== 'failed') {
      await this.#tell(turn, ran.notices)
      if (ran.kind === 'done') return ran
      count += ran.calls.length
      if (count > callsMax) return failure(`it made more than ${callsMax} calls in one turn`)
      for (const call of ran.calls) open.set(call.id, this.#answer(turn, call))
      if (open.size === 0) return failure('it waits for something that never comes')
      const [id, text] = await Promise.race(open.values())
      open.delete(id)
      ran = await this.#ports.pool.answer(turn.sandbox, id, text)
    }
    return ran
  }

  async #tell({ agent, message }: OpenTurn, notices: readonly Notice[]): Promise<void> {
    if (notices.length === 0) return
    this.#ports.logs.add(
      agent.name,
      notices.filter((notice) => typeof notice === 'string'),
    )
    await this.#ports.callers.tell(message, notices)
  }

  async #answer(turn: OpenTurn, call: Call): Promise<[number, string]> {
    try {
      if (!(await turn.settled())) throw new Error('this node acts for the agent no longer')
      const value =
        call.op === 'ask' ? await this.#ask(turn, call) : await this.#reachOut(turn, call)
      return [call.id, `{"value":${value}}`]
    } catch (error) {
      return [call.id, JSON.stringify({ error: (error as Error).message })]
    }
  }

  async #ask(
    { agent, message, tries }: OpenTurn,
    call: Extract<Call, { op: 'ask' }>,
  ): Promise<string> {
    const { to, content } = call
    const waiting = [...(message.waiting ?? []), agent.name]
    if (waiting.includes(to)) {
      throw new Error(`${to} waits for the answer of ${agent.name}: they would wait for ever`)
    }
    // The next try of a failed turn asks anew.
    const key = keyOf(`${message.message_id} ${tries}`, call)
    const question: Message = {
      message_id: key,
      performative: 'request',
      sender: agent.name,
      receiver: to,
      content,
      conversation_id: message.conversation_id,
      ask: true,
      waiting,
    }
    const sent = await this.#ports.propose({ kind: 'send', at: Date.now(), messages: [question] })
    const refusal = sent.kind === 'sent' ? sent.refused[0] : null
    if (refusal !== null && refusal !== 'duplicate') throw new Error(`${to}: ${refusal}`)
    const answer = await this.#ports.answerTo(key, askTimeoutMs)
    if (answer === null) throw new Error(`${to} has not answered within ${askTimeoutMs} ms`)
    const text = JSON.stringify(answer.content)
    if (answer.performative === 'failure') throw new Error(`${to} failed: ${text}`)
    return text
  }

  async #reachOut(
    { agent, message, recall, keep }: OpenTurn,
    call: Exclude<Call, { op: 'ask' }>,
  ): Promise<string> {
    // Every try has the same key, so that the host can tell a repetition.
    const key = keyOf(message.message_id, call)
    const known = recall(key)
    if (known !== undefined) return known
    const answer =
      call.op === 'fetch' ? fetchGranted(agent, call, key) : this.#ports.callers.ask(message, call)
    const value = JSON.stringify(await answer)
    await keep(key, value)
    return value
  }
}

const failure = (error: string): Ended => ({ kind: 'failed', error, tookMs: 0 })

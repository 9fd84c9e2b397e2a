import type { AgentLogs } from '../observe/agent-logs.js'
import type { WorkerPool } from '../sandbox/pool.js'
import type { Call, CallerQuestion, Ended, Notice, Ran } from '../sandbox/protocol.js'
import type { Answer, Command } from '../state/commands.js'
import type { Agent, Message } from '../state/types.js'
import { weightOf } from '../base/json.js'
import { answerBytesMax, clockKeys, replyText } from '../state/call-answers.js'
import { callKeys } from './effects.js'
import type { fetchGranted } from './fetch.js'

/** What the calls of agents need of their node. */
interface CallPorts {
  readonly pool: WorkerPool
  readonly logs: AgentLogs
  readonly fetch: typeof fetchGranted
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
  /** The time that the agent sees. */
  readonly at: number
  /** Whether the node still acts for the agent, once earlier turns are committed. */
  readonly settled: () => Promise<boolean>
  /** What was answered when the turn ran before, as JSON. */
  readonly recall: (key: string) => string | undefined
  /** Commits an answer. False when another one was committed first. */
  readonly keep: (key: string, value: string) => Promise<boolean>
}

type OpenCalls = Map<string, Promise<{ key: string; id: number; text: string | null }>>

const askTimeoutMs = 60_000
const callsMax = 1_000
const openCallsMax = 16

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

  /** Serves a turn to its end. @returns null when its sandbox or the majority was lost; it may run again. */
  async serve(turn: OpenTurn, first: Ran): Promise<Ended | null> {
    const begun = performance.now() - first.tookMs
    const open: OpenCalls = new Map()
    const ended = await this.#converse(turn, first, open)
    // Calls that the agent did not wait for belong to its turn too: otherwise nothing would bound them, or end them before a move.
    await Promise.all(open.values())
    if (ended?.kind !== 'done') this.#ports.pool.drop(turn.sandbox)
    return ended === null ? null : { ...ended, tookMs: performance.now() - begun }
  }

  async #converse(turn: OpenTurn, first: Ran, open: OpenCalls): Promise<Ended | null> {
    const keyOf = callKeys(turn.message.message_id)
    const queued: Call[] = []
    let count = 0
    let bytes = 0
    let ran: Ran | null = first
    while (ran !== null && ran.kind !== 'failed') {
      await this.#tell(turn, ran.notices)
      if (ran.kind === 'done') return ran
      count += ran.calls.length
      bytes += weightOf(ran.calls)
      if (count > callsMax) return failure(`it made more than ${callsMax} calls in one turn`)
      queued.push(...ran.calls)
      for (const call of queued.splice(0, openCallsMax - open.size)) {
        const key = keyOf(call)
        open.set(
          key,
          this.#answer(turn, call, key).then((text) => ({ key, id: call.id, text })),
        )
      }
      if (open.size === 0) return failure('it waits for something that never comes')
      const { key, id, text } = await Promise.race(open.values())
      open.delete(key)
      if (text === null) return null
      bytes += text.length
      if (bytes > answerBytesMax)
        return failure(`its calls and their answers have more than ${answerBytesMax} bytes`)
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

  /** @returns null when the cluster fails rather than the call. The agent must not see that: it would act on an error while its
   *  call may have succeeded. */
  async #answer(turn: OpenTurn, call: Call, key: string): Promise<string | null> {
    try {
      if (!(await turn.settled()) || !(await fixClock(turn, call))) return null
      return (
        turn.recall(key) ??
        (await (call.op === 'ask' ? this.#ask(turn, call, key) : this.#reachOut(turn, call, key)))
      )
    } catch {
      return null
    }
  }

  /** The key is the id of the question, so that it is delivered once however often the turn runs. */
  async #ask(
    { agent, message, recall }: OpenTurn,
    { to, content }: Extract<Call, { op: 'ask' }>,
    key: string,
  ): Promise<string> {
    const waiting = [...(message.waiting ?? []), agent.name]
    if (waiting.includes(to))
      return errorText(`${to} waits for the answer of ${agent.name}: they would wait for ever`)
    const question: Message = {
      message_id: key,
      performative: 'request',
      sender: agent.name,
      receiver: to,
      content,
      conversation_id: message.conversation_id,
      ask: true,
      waiting,
      during: message.message_id,
    }
    const sent = await this.#ports.propose({ kind: 'send', at: Date.now(), messages: [question] })
    const refusal = sent.kind === 'sent' ? sent.refused[0] : null
    if (refusal !== null && refusal !== 'duplicate') return errorText(`${to}: ${refusal}`)
    const answer = await this.#ports.answerTo(key, askTimeoutMs)
    if (answer !== null) return replyText(answer)
    return recall(key) ?? errorText(`${to} has not answered within ${askTimeoutMs} ms`)
  }

  /** Every try has the same key, so that the host can tell a repetition. */
  async #reachOut(
    { agent, message, keep }: OpenTurn,
    call: Exclude<Call, { op: 'ask' }>,
    key: string,
  ): Promise<string | null> {
    const { fetch, callers } = this.#ports
    const text = await (
      call.op === 'fetch'
        ? fetch(agent, call, key)
        : call.op === 'sleep'
          ? new Promise((resolve) => setTimeout(resolve, call.ms, null))
          : callers.ask(message, call)
    ).then(
      (value) => JSON.stringify({ value }),
      (error: unknown) => errorText((error as Error).message),
    )
    return (await keep(key, text)) ? text : null
  }
}

/** Makes sure that whoever runs the turn again sees the same time. @returns whether the call may be made. */
async function fixClock({ at, recall, keep, settled }: OpenTurn, { op }: Call): Promise<boolean> {
  const missing = clockKeys
    .slice(0, op === 'ask' ? 2 : 1)
    .filter((key) => recall(key) !== String(at))
  if (missing.length === 0) return true
  const kept = await Promise.all(missing.map((key) => keep(key, String(at))))
  return !kept.includes(false) && settled()
}

const errorText = (error: string): string => JSON.stringify({ error })

const failure = (error: string): Ended => ({ kind: 'failed', error, tookMs: 0 })

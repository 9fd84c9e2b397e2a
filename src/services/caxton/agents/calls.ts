import type { Answer, Command } from '../state/commands.js'
import type { Resident } from '../state/agents.js'
import type { Message, Waiting } from '../state/types.js'
import { keyOf } from './effects.js'
import type { Ran, WorkerPool } from '../sandbox/pool.js'
import type { Call, Progress } from '../sandbox/protocol.js'

/** What the calls of agents need of their node. */
export interface CallPorts {
  readonly pool: WorkerPool
  readonly propose: (command: Command) => Promise<Answer>
  /** The committed answer to a message that asked, waiting for it so long. */
  readonly answerTo: (message: string, timeoutMs: number) => Promise<Message | null>
  readonly now: () => number
}

const askTimeoutMs = 60_000
const fetchTimeoutMs = 30_000
const fetchCharactersMax = 1024 * 1024

type FetchCall = Extract<Call, { op: 'fetch' }>
type AskCall = Extract<Call, { op: 'ask' }>

/** Answers what an agent asks in the middle of a turn: other agents and granted hosts. An answer is committed before the agent
 *  sees it, so a turn that another node repeats finds it and asks nobody twice. */
export class Calls {
  readonly #ports: CallPorts

  constructor(ports: CallPorts) {
    this.#ports = ports
  }

  /** Serves a turn until it is done. @param settled whether the node still acts for the agent, once earlier turns are committed. */
  async serve(
    resident: Resident,
    waitingMessage: Waiting,
    progress: Extract<Progress, { done: false }>,
    settled: () => Promise<boolean>,
  ): Promise<Ran> {
    const { name, limits } = resident.agent
    const waiting = new Map<number, Promise<[number, string]>>()
    const add = (calls: readonly Call[]): void => {
      for (const call of calls) {
        waiting.set(
          call.id,
          this.#answer(resident, waitingMessage, call, settled).then((text) => [call.id, text]),
        )
      }
    }
    add(progress.calls)
    while (waiting.size > 0) {
      const [id, text] = await Promise.race(waiting.values())
      waiting.delete(id)
      const ran = await this.#ports.pool.answer(name, id, text, limits.turnMs)
      if (ran.kind !== 'progress' || ran.progress.done) return ran
      add(ran.progress.calls)
    }
    return { kind: 'failed', error: 'it waits for something that never comes', tookMs: 0 }
  }

  async #answer(
    resident: Resident,
    { message, tries }: Waiting,
    call: Call,
    settled: () => Promise<boolean>,
  ): Promise<string> {
    try {
      // A failed answer is asked for again by the next try, a fetch under the same key, so that the host can tell.
      const key = keyOf(
        call.op === 'ask' ? `${message.message_id} ${tries}` : message.message_id,
        call,
      )
      const value =
        call.op === 'ask'
          ? await this.#ask(resident, message, { ...call, key }, settled)
          : await this.#fetch(resident, { ...call, key }, settled)
      return JSON.stringify({ value })
    } catch (error) {
      return JSON.stringify({ error: error instanceof Error ? error.message : String(error) })
    }
  }

  async #ask(
    { agent }: Resident,
    message: Message,
    { to, content, key }: AskCall & { key: string },
    settled: () => Promise<boolean>,
  ): Promise<unknown> {
    const waiting = [...(message.waiting ?? []), agent.name]
    if (waiting.includes(to)) {
      throw new Error(`${to} waits for the answer of ${agent.name}: they would wait for ever`)
    }
    await assertSettled(settled)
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
    const at = this.#ports.now()
    const sent = await this.#ports.propose({ kind: 'send', at, messages: [question] })
    const refusal = sent.kind === 'sent' ? sent.refused[0] : null
    if (refusal !== null && refusal !== 'duplicate') throw new Error(`${to}: ${refusal}`)
    const answer = await this.#ports.answerTo(key, askTimeoutMs)
    if (answer === null) throw new Error(`${to} has not answered within ${askTimeoutMs} ms`)
    if (answer.performative === 'failure') {
      throw new Error(`${to} failed: ${JSON.stringify(answer.content)}`)
    }
    return answer.content
  }

  async #fetch(
    { agent, answers }: Resident,
    call: FetchCall & { key: string },
    settled: () => Promise<boolean>,
  ): Promise<unknown> {
    const known = answers.get(call.key)
    if (known !== undefined) return JSON.parse(known) as unknown
    const url = new URL(call.url)
    if (!agent.hosts.some((host) => host === url.host || host === url.hostname)) {
      throw new Error(
        `${agent.name} may not reach ${url.host}: add it to \`hosts\` in its app.yaml`,
      )
    }
    await assertSettled(settled)
    const answer = await fetchPlain(url, call)
    const value = JSON.stringify(answer)
    const { name, epoch } = agent
    const at = this.#ports.now()
    await this.#ports.propose({ kind: 'answer', at, agent: name, epoch, key: call.key, value })
    return answer
  }
}

async function assertSettled(settled: () => Promise<boolean>): Promise<void> {
  if (!(await settled())) throw new Error('this node acts for the agent no longer')
}

async function fetchPlain(url: URL, call: FetchCall & { key: string }): Promise<unknown> {
  const response = await fetch(url, {
    method: call.method,
    headers: { ...call.headers, 'idempotency-key': call.key },
    body: call.body,
    // A granted host must not lead to another one.
    redirect: 'manual',
    signal: AbortSignal.timeout(fetchTimeoutMs),
  })
  const body = await response.text()
  if (body.length > fetchCharactersMax) {
    throw new Error(`the answer of ${url.host} has ${body.length} characters, too many`)
  }
  return { status: response.status, headers: Object.fromEntries(response.headers), body }
}

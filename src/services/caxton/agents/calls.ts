import { weightOf } from '../base/json.js'
import type { AgentLogs } from '../observe/agent-logs.js'
import type { WorkerPool } from '../sandbox/pool.js'
import { callsMax } from '../sandbox/protocol.js'
import type { Ended, Notice, Ran } from '../sandbox/protocol.js'
import { splitAddress } from '../state/address.js'
import { answerBytesMax } from '../state/journal.js'
import type { Message } from '../state/types.js'
import { Journal } from './journal.js'
import { OpenSteps } from './open-steps.js'
import type { OpenTurn, OpenStepPorts } from './open-steps.js'
import { Previews } from './previews.js'

/** What the calls of agents need of their node. */
export interface CallPorts extends OpenStepPorts {
  readonly pool: WorkerPool
  readonly logs: AgentLogs
  readonly callers: OpenStepPorts['callers'] & {
    tell(message: Message, notices: readonly Notice[]): Promise<void>
  }
}

/** With the steps that the next try of a failed turn repeats, or with no next try. */
export type Served = Ended & { readonly forget?: readonly string[]; readonly isFinal?: true }

/** Whether a turn is over and has nothing to tell, as most are: it needs no `serve`. */
export const isOver = (ran: Ran): ran is Ended =>
  ran.kind !== 'waiting' && (ran.notices?.length ?? 0) === 0

/** Answers what an agent asks in the middle of a turn: other agents, granted hosts, and the MCP client that called it. An answer is
 *  committed before the agent sees it, so a turn that runs again finds it and asks nobody twice. */
export class Calls {
  readonly #ports: CallPorts

  constructor(ports: CallPorts) {
    this.#ports = ports
  }

  /** Serves a turn to its end. @returns null when its sandbox or the majority was lost; it may run again. */
  async serve(turn: OpenTurn, first: Ran): Promise<Served | null> {
    const begun = performance.now() - first.tookMs
    const journal = new Journal(turn.scope, turn.read)
    const steps = new OpenSteps(
      turn,
      this.#ports,
      previewsOf(this.#ports, turn.sandbox, turn.message),
    )
    const ended = await this.#converse(turn, first, journal, steps)
    // Calls that are under way belong to the turn: otherwise nothing would bound them, or end them before a move.
    // A script is done only when it wants none of them, and one that fails on a timeout must not wait for what timed out.
    await steps.finish({
      abortsAll:
        ended?.kind === 'done'
          ? turn.scope.seed !== undefined
          : ended !== null && journal.hasJustSlept,
    })
    if (ended?.kind !== 'done') this.#ports.pool.drop(turn.sandbox)
    if (ended === null) return null
    const tookMs = performance.now() - begun
    return ended.kind === 'done'
      ? { ...ended, tookMs }
      : { ...ended, tookMs, forget: journal.stepsToRepeat(ended.error) }
  }

  async #converse(
    turn: OpenTurn,
    first: Ran,
    journal: Journal,
    steps: OpenSteps,
  ): Promise<Ended | null> {
    let count = 0
    let bytes = 0
    let ran: Ran | null = first
    while (ran !== null) {
      await tellNotices(this.#ports, turn, ran.notices ?? [])
      if (ran.kind !== 'waiting') return ran
      count += ran.calls.length
      bytes += weightOf(ran.calls)
      if (count > callsMax) return tooManyCalls
      journal.note(ran)
      if (journal.open.size === 0) return waitsForNothing
      let next = journal.next()
      while (next === undefined) {
        if (weightOf(turn.read()) > 2 * answerBytesMax) return tooLarge
        if (!(await steps.advance(journal.open))) return null
        next = journal.next()
      }
      bytes += next.answer.length
      if (bytes > answerBytesMax) return tooLarge
      const timing = turn.hasRealClock === true ? { at: Date.now() } : undefined
      ran = await this.#ports.pool.answer(turn.sandbox, next.id, next.answer, timing)
    }
    return null
  }
}

/** Present when a client waits for what the turn writes. */
export function previewsOf(
  { pool, callers }: CallPorts,
  sandbox: string,
  message: Message,
  clock?: () => number,
): Previews | undefined {
  if (message.caller === undefined) return undefined
  return new Previews(pool, sandbox, (notices) => callers.tell(message, notices), clock)
}

export async function tellNotices(
  { logs, callers }: CallPorts,
  { agent, message }: Pick<OpenTurn, 'agent' | 'message'>,
  notices: readonly Notice[],
): Promise<void> {
  if (notices.length === 0) return
  logs.add(
    agent.name,
    notices.filter((notice) => typeof notice === 'string'),
    splitAddress(message.receiver).key,
  )
  await callers.tell(message, notices)
}

const failure = (error: string): Extract<Ended, { kind: 'failed' }> => ({
  kind: 'failed',
  error,
  tookMs: 0,
})

export const tooLarge = failure(
  `its calls and their answers have more than ${answerBytesMax} bytes`,
)
export const tooManyCalls = failure(`it made more than ${callsMax} calls in one turn`)
export const waitsForNothing = failure('it waits for something that never comes')

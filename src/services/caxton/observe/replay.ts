import { WorkerPool } from '../sandbox/pool.js'
import { keyOf } from '../agents/effects.js'
import type { Call, Ran, SandboxPlan, Sent } from '../sandbox/protocol.js'
import { retryDelaysMs } from '../state/agents.js'
import type { Resident } from '../state/agents.js'
import type { StateChange } from '../state/commands.js'
import type { Message } from '../state/types.js'
import { turnsOf } from './analysis.js'
import type { TraceStore, Traced } from './trace-store.js'

/** Later turns may have run on a node whose clock is behind. */
const clockSkewMsMax = 60_000

type TracedTurn = Extract<Traced, { kind: 'turn' }>

/** A turn that was run again. */
export interface ReplayRow {
  readonly agent: string
  readonly message_id: string
  readonly verdict: 'equal' | 'differs' | 'cannot run'
  readonly recorded: string
  readonly now: string
}

interface ReplayPorts {
  readonly trace: TraceStore
  readonly residentOf: (agent: string) => Resident | undefined
  readonly codeOf: (sha256: string) => Uint8Array | undefined
  readonly answerOf: (message: string) => Message | undefined
}

/** Runs the turns of a conversation again, each on the state that its agent had then, and compares what they do. Nothing of it takes
 *  effect. @param changed code for one agent instead of the deployed one. */
export async function replayConversation(
  ports: ReplayPorts,
  conversation: string,
  changed: { readonly agent: string; readonly code: Uint8Array } | null,
): Promise<ReplayRow[]> {
  const turns = await turnsOf(ports.trace, conversation)
  const pool = new WorkerPool(1)
  const rows: ReplayRow[] = []
  try {
    for (const traced of turns) {
      const { agent } = traced.turn
      if (traced.turn.error !== undefined && changed === null) continue
      if (changed !== null && changed.agent !== agent) continue
      const resident = ports.residentOf(agent)
      if (resident === undefined) continue
      const code = changed?.code ?? ports.codeOf(resident.agent.code) ?? new Uint8Array()
      const state = await stateBefore(ports.trace, resident, traced)
      const plan = { ...resident.agent, code, state: [...state] } as unknown as SandboxPlan
      rows.push(compare(traced, await runAgain(ports, pool, plan, traced)))
      pool.drop(agent)
    }
    return rows
  } finally {
    await pool.close()
  }
}

/** Goes back from the state of today, turn by turn. */
async function stateBefore(
  trace: TraceStore,
  { agent, state }: Resident,
  { turn, index }: TracedTurn,
): Promise<Map<string, string>> {
  const undone = new Map(state)
  const later: TracedTurn[] = []
  for await (const event of trace.read({
    since: turn.at - clockSkewMsMax,
    text: `"agent":"${agent.name}"`,
  })) {
    if (
      event.kind === 'turn' &&
      event.turn.agent === agent.name &&
      (event.index > index || (event.index === index && event.turn.sequence >= turn.sequence))
    ) {
      later.push(event)
    }
  }
  for (const { before } of later.reverse()) {
    for (const [key, value] of before) {
      if (value === null) undone.delete(key)
      else undone.set(key, value)
    }
  }
  return undone
}

async function runAgain(
  ports: ReplayPorts,
  pool: WorkerPool,
  plan: SandboxPlan,
  { message, turn, answers }: TracedTurn,
): Promise<Ran | null> {
  let [ran = null]: (Ran | null)[] = await pool.run(plan.name, {
    messages: [message],
    at: turn.at,
    plan,
  })
  const open: Call[] = []
  while (ran?.kind === 'waiting') {
    open.push(...ran.calls)
    const call = open.shift()
    if (call === undefined) return { kind: 'failed', error: 'it waits for nothing', tookMs: 0 }
    const recorded = answerTo(ports, call, message, answers)
    if (recorded === null) {
      return { kind: 'failed', error: `it asks something new: ${JSON.stringify(call)}`, tookMs: 0 }
    }
    ran = await pool.answer(plan.name, call.id, recorded)
  }
  return ran
}

/** The answer that was committed for the same question; a question that was not asked then has none. */
function answerTo(
  { answerOf }: ReplayPorts,
  call: Call,
  { message_id: id }: Message,
  answers: TracedTurn['answers'],
): string | null {
  if (call.op !== 'ask') {
    const value = new Map(answers).get(keyOf(id, call))
    return value === undefined ? null : `{"value":${value}}`
  }
  const tries = [0, ...retryDelaysMs.map((_, position) => position + 1)]
  const [answer] = tries.flatMap((attempt) => answerOf(keyOf(`${id} ${attempt}`, call)) ?? [])
  return answer === undefined ? null : JSON.stringify({ value: answer.content })
}

function compare({ turn, message }: TracedTurn, ran: Ran | null): ReplayRow {
  const common = { agent: turn.agent, message_id: message.message_id }
  const recorded = effectsOf(
    turn.state,
    turn.sends.map(({ receiver, content }) => ({ to: receiver, content })),
  )
  if (ran?.kind !== 'done') {
    const now = ran?.kind === 'failed' ? ran.error : 'it did not end'
    return { ...common, verdict: turn.error === now ? 'equal' : 'cannot run', recorded, now }
  }
  const { state, sends } = ran
  const now = effectsOf(state, sends)
  return { ...common, verdict: now === recorded ? 'equal' : 'differs', recorded, now }
}

const effectsOf = (
  state: readonly StateChange[],
  sends: readonly Pick<Sent, 'to' | 'content'>[],
): string => JSON.stringify({ state, sends: sends.map(({ to, content }) => ({ to, content })) })

import { shellWord } from 'clustor/service'
import { WorkerPool } from '../sandbox/pool.js'
import { callKeys } from '../agents/effects.js'
import type { Call, Ran, SandboxPlan, Sent } from '../sandbox/protocol.js'
import type { Resident } from '../state/agents.js'
import type { StateChange } from '../state/commands.js'
import { turnsOf } from './analysis.js'
import type { TraceStore, Traced } from './trace-store.js'
import { checkAgent } from '../agents/deploy.js'
import { CaxtonError } from '../base/errors.js'
import { clockOf } from '../state/call-answers.js'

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
}

/** Runs the turns of a conversation again, each on the state that its agent had then, and compares what they do. Nothing of it takes
 *  effect. @param changed code for one agent instead of the deployed one. */
export async function replayConversation(
  ports: ReplayPorts,
  conversation: string,
  changed: { readonly agent: string; readonly code: string } | null,
): Promise<ReplayRow[]> {
  const turns = (await turnsOf(ports.trace, conversation)).filter(({ turn }) =>
    changed === null ? turn.error === undefined : turn.agent === changed.agent,
  )
  const residents = [...new Set(turns.map(({ turn }) => turn.agent))].flatMap(
    (name) => ports.residentOf(name) ?? [],
  )
  if (residents.length === 0) throw nothingToReplay(conversation, changed?.agent)
  const pool = new WorkerPool(1)
  const rows = new Map<TracedTurn, ReplayRow>()
  try {
    for (const resident of residents) {
      const { name, app, limits, env, kind, code } = resident.agent
      // Changed code gets the checks and the memory limit of a deployment.
      const checked =
        changed &&
        (await checkAgent(pool, {
          name,
          env,
          code: changed.code,
          limits: { memoryBytes: limits.memoryBytes, turnMs: limits.turnMs },
        }))
      const plan = {
        name,
        app,
        limits,
        env,
        kind: checked?.plan.kind ?? kind,
        code: checked?.code ?? ports.codeOf(code) ?? new Uint8Array(),
      }
      const own = turns.filter(({ turn }) => turn.agent === name)
      for await (const [traced, state] of statesBefore(ports.trace, resident, own))
        rows.set(traced, compare(traced, await runAgain(pool, { ...plan, state }, traced)))
    }
    return turns.flatMap((traced) => rows.get(traced) ?? [])
  } finally {
    await pool.close()
  }
}

const nothingToReplay = (conversation: string, agent = 'a deployed agent'): CaxtonError =>
  new CaxtonError(
    'ERR_NO_TURNS',
    404,
    `the trace has no turn of ${agent} in conversation ${conversation}`,
    {
      help: `see \`caxton trace --conversation-id ${shellWord(conversation)}\`; --agent names the agent whose code --with replaces`,
    },
  )

/** Undoes the agent's turns, the latest first, and yields the state that each of the wanted ones found. */
async function* statesBefore(
  trace: TraceStore,
  { agent, state }: Resident,
  turns: readonly TracedTurn[],
): AsyncGenerator<[TracedTurn, SandboxPlan['state']]> {
  const placeOf = ({ index, turn }: TracedTurn): string => `${index} ${turn.sequence}`
  const wanted = new Map(turns.map((traced) => [placeOf(traced), traced]))
  const undone = new Map(state)
  const steps: { before: TracedTurn['before']; traced: TracedTurn | undefined }[] = []
  const since = (turns[0]?.turn.at ?? 0) - clockSkewMsMax
  for await (const event of trace.read({ since, text: JSON.stringify(agent.name) })) {
    if (event.kind !== 'turn' || event.turn.agent !== agent.name) continue
    const traced = wanted.get(placeOf(event))
    if (traced !== undefined || event.before.length > 0)
      steps.push({ before: event.before, traced })
  }
  for (const { before, traced } of steps.reverse()) {
    for (const [key, value] of before) {
      if (value === null) undone.delete(key)
      else undone.set(key, value)
    }
    if (traced !== undefined) yield [traced, [...undone]]
  }
}

/** Gives the recorded answers in the order in which they came. A question that was not asked then has none. */
async function runAgain(
  pool: WorkerPool,
  plan: SandboxPlan,
  { message, turn, answers = {} }: TracedTurn,
): Promise<Ran | null> {
  let [ran = null]: (Ran | null)[] = await pool.run(plan.name, {
    messages: [message],
    at: clockOf(answers, turn.at),
    plan,
  })
  const keyOf = callKeys(message.message_id)
  const open = new Map<string, Call>()
  while (ran?.kind === 'waiting') {
    for (const call of ran.calls) open.set(keyOf(call), call)
    const [key = '', answer = ''] = Object.entries(answers).find(([each]) => open.has(each)) ?? []
    const call = open.get(key)
    if (call === undefined)
      return {
        kind: 'failed',
        error: `it asks something new: ${JSON.stringify([...open.values()])}`,
        tookMs: 0,
      }
    open.delete(key)
    ran = await pool.answer(plan.name, call.id, answer)
  }
  return ran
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

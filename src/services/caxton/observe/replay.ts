import { shellWord } from 'clustor/service'
import { WorkerPool } from '../sandbox/pool.js'
import { messagesOf } from '../agents/effects.js'
import { Journal } from '../agents/journal.js'
import { Cursor } from '../invocations/cursor.js'
import { indexOf } from '../state/journal.js'
import type { Ran, SandboxPlan } from '../sandbox/protocol.js'
import { addressOf } from '../state/address.js'
import type { Turn } from '../state/commands.js'
import { instanceOf } from '../state/instances.js'
import type { Resident } from '../state/instances.js'
import type { Message } from '../state/types.js'
import { turnsOf } from './analysis.js'
import type { TraceStore, Traced } from './trace-store.js'
import { checkAgent } from '../agents/deploy.js'
import { CaxtonError } from '../base/errors.js'
import { originOf } from '../state/call-answers.js'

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
      const { name, app, limits, env, kind, code, loading } = resident.agent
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
        loading,
        kind: checked?.plan.kind ?? kind,
        code: checked?.code ?? ports.codeOf(code) ?? new Uint8Array(),
      }
      const own = turns.filter(({ turn }) => turn.agent === name)
      for (const key of new Set(own.map(({ turn }) => turn.key))) {
        for await (const [traced, state] of statesBefore(ports.trace, resident, key, own))
          rows.set(traced, compare(traced, await runAgain(pool, { ...plan, key, state }, traced)))
      }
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

/** Undoes the turns of an instance, the latest first, and yields the state that each of the wanted ones found. */
async function* statesBefore(
  trace: TraceStore,
  resident: Resident,
  instanceKey: string | undefined,
  turns: readonly TracedTurn[],
): AsyncGenerator<[TracedTurn, SandboxPlan['state']]> {
  const placeOf = ({ index, turn }: TracedTurn): string =>
    `${index} ${turn.sequence} ${turn.key ?? ''}`
  const wanted = new Map(turns.map((traced) => [placeOf(traced), traced]))
  const { agent } = resident
  const undone = new Map(instanceOf(resident, instanceKey)?.state)
  const steps: { before: TracedTurn['before']; traced: TracedTurn | undefined }[] = []
  const since = (turns[0]?.turn.at ?? 0) - clockSkewMsMax
  for await (const event of trace.read({ since, text: JSON.stringify(agent.name) })) {
    if (event.kind !== 'turn' || event.turn.agent !== agent.name || event.turn.key !== instanceKey)
      continue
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

/** A call that was not made then has no answer. */
async function runAgain(
  pool: WorkerPool,
  plan: SandboxPlan,
  traced: TracedTurn,
): Promise<Ran | null> {
  const { message, turn, answers } = traced
  const { seed } = originOf(answers) ?? turn
  const at = startOf(traced) ?? originOf(answers)?.at ?? turn.at
  let [ran = null]: (Ran | null)[] = await pool.run(plan.name, {
    messages: [message],
    at,
    seeds: [seed],
    plan: { ...plan, timeZone: turn.timeZone },
  })
  if (traced.journal !== undefined)
    return followJournal(pool, plan.name, ran, new Cursor(at, () => traced.journal))
  const journal = new Journal({ message: message.message_id, seed }, () => answers)
  while (ran?.kind === 'waiting') {
    journal.note(ran)
    const next = journal.next()
    if (next === undefined) {
      const error = `it asks something new: ${JSON.stringify([...journal.open.values()])}`
      return { kind: 'failed', error, tookMs: 0 }
    }
    ran = await pool.answer(plan.name, next.id, next.answer)
  }
  return ran
}

async function followJournal(
  pool: WorkerPool,
  sandbox: string,
  first: Ran | null,
  cursor: Cursor,
): Promise<Ran | null> {
  let ran = first
  while (ran !== null && ran.kind !== 'failed') {
    const made = ran.kind === 'waiting' ? cursor.note(ran) : null
    const next = ran.kind === 'waiting' && made === null ? cursor.next() : undefined
    if (next !== undefined) {
      ran = await pool.answer(sandbox, next.id, next.answer, next.timing)
      continue
    }
    const divergence = made ?? cursor.missing()
    if (divergence === null && ran.kind === 'done') break
    const error =
      divergence === null
        ? `it asks something new: ${JSON.stringify([...cursor.open.values()])}`
        : `step ${divergence.step} was ${divergence.recorded}, and is now ${divergence.now}`
    return { kind: 'failed', error, tookMs: 0 }
  }
  return ran
}

/** The time from which a turn of format 3 counts. */
const startOf = ({ journal }: TracedTurn): number | undefined => indexOf(journal).times.get(0)

function compare(traced: TracedTurn, ran: Ran | null): ReplayRow {
  const { turn, message } = traced
  const at = startOf(traced) ?? turn.at
  const sender = addressOf(turn.agent, turn.key)
  const common = { agent: sender, message_id: message.message_id }
  const recorded = effectsOf(turn, at, message)
  if (ran?.kind !== 'done') {
    const now = ran?.kind === 'failed' ? ran.error : 'it did not end'
    return { ...common, verdict: turn.error === now ? 'equal' : 'cannot run', recorded, now }
  }
  const { format } = turn
  const sends = messagesOf(ran.sends, { sender, turn: '', message, at, format })
  const now = effectsOf({ state: ran.state, sends, cancels: ran.cancels }, at, message)
  return { ...common, verdict: now === recorded ? 'equal' : 'differs', recorded, now }
}

/** Leaves out what is the default. */
const effectsOf = (
  { state, sends, cancels }: Pick<Turn, 'state' | 'sends' | 'cancels'>,
  at: number,
  handled: Message,
): string =>
  JSON.stringify({
    state,
    sends: sends.map(
      ({ receiver, content, due, timer, performative, conversation_id: conversation }) => ({
        to: receiver,
        content,
        afterMs: due === undefined ? undefined : due - at,
        timer,
        performative: performative === 'inform' ? undefined : performative,
        conversation: conversation === handled.conversation_id ? undefined : conversation,
      }),
    ),
    cancels,
  })

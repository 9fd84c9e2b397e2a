import { randomUUID } from 'node:crypto'
import { checkAgent } from '../../agents/deploy.js'
import type { GivenAgent } from '../../agents/deploy.js'
import type { WorkerPool } from '../../sandbox/pool.js'
import type { Call, Notice, Ran, SandboxPlan } from '../../sandbox/protocol.js'
import type { Message } from '../../state/types.js'

export const seed = '0123456789abcdef'.repeat(2)
export const startedAt = Date.UTC(2026, 0, 2)

/** The plan of a script as a deployment stores it. */
export async function deployScript(
  pool: WorkerPool,
  source: string,
  given: Partial<GivenAgent> = {},
): Promise<SandboxPlan> {
  const encoded = Buffer.from(source).toString('base64')
  const { plan, code } = await checkAgent(pool, { name: 'agent', code: encoded, ...given })
  return { ...plan, code, state: [] }
}

export const questionOf = (content: unknown): Message => ({
  message_id: 'm1',
  performative: 'request',
  sender: 'client',
  receiver: 'agent',
  content,
  conversation_id: 'c1',
  ask: true,
  caller: 'node-1',
})

/** A turn that ran to its end. */
export interface Played {
  readonly reply: unknown
  readonly error: string | undefined
  /** The calls that were answered, in that order. */
  readonly calls: readonly Call[]
  readonly notices: readonly Notice[]
}

interface Play {
  readonly content?: unknown
  readonly sandbox?: string
  /** `null` runs the turn as one that an earlier release recorded. */
  readonly seed?: string | null
  /** Answers a call other than a sleep; `undefined` leaves it open for ever. */
  readonly answer?: (call: Call) => unknown
}

export async function beginTurn(
  pool: WorkerPool,
  plan: SandboxPlan | null,
  { content = null, sandbox = randomUUID(), seed: given = seed }: Play,
): Promise<Ran | null> {
  const batch = {
    messages: [questionOf(content)],
    at: startedAt,
    seeds: [given ?? undefined],
    plan,
  }
  return (await pool.run(sandbox, batch))[0] ?? null
}

/** Runs a turn without waiting: calls are answered in their order, and then the shortest sleep. */
export async function playTurn(
  pool: WorkerPool,
  plan: SandboxPlan | null,
  { sandbox = randomUUID(), answer = () => null, ...others }: Play = {},
): Promise<Played> {
  const [calls, notices]: [Call[], Notice[]] = [[], []]
  const msOf = (call: Call): number => (call.op === 'sleep' ? call.ms : -1)
  let open: Call[] = []
  let ran = await beginTurn(pool, plan, { ...others, sandbox })
  while (ran?.kind === 'waiting') {
    const { aborted = [] } = ran
    notices.push(...ran.notices)
    open = [...open, ...ran.calls].filter(({ id }) => !aborted.includes(id))
    const call = open.sort((left, right) => msOf(left) - msOf(right)).shift()
    if (call === undefined) throw new Error('the turn waits for ever')
    const result = await Promise.resolve(call)
      .then(async () => ({ value: call.op === 'sleep' ? null : await answer(call) }))
      .catch((error: unknown) => ({ error: (error as Error).message }))
    if ('value' in result && result.value === undefined) {
      ran = { ...ran, calls: [], notices: [] }
      continue
    }
    calls.push(call)
    ran = await pool.answer(sandbox, call.id, JSON.stringify(result))
  }
  if (ran === null) throw new Error('the sandbox was lost')
  const isDone = ran.kind === 'done'
  return {
    reply: ran.kind === 'done' ? ran.sends.at(-1)?.content : undefined,
    error: isDone ? undefined : (ran as { error: string }).error,
    calls,
    notices: [...notices, ...(ran.notices ?? [])],
  }
}

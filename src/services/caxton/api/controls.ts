import type { FastifyInstance } from 'fastify'
import { drainQueues } from '../control/drain-queues.js'
import { issueOrder } from '../control/emergency-orders.js'
import { deadLetterRow } from '../control/queues.js'
import type { QueueRow } from '../control/queues.js'
import { CaxtonError, gateClosed } from '../base/errors.js'
import { isText } from '../base/json.js'
import type { Host } from '../host/host.js'
import type { LatencySummary } from '../observe/latency.js'
import type { Resources } from '../observe/resources.js'
import { admittedPercentage, breakerOf } from '../state/admission.js'
import type { Breaker } from '../state/admission.js'
import { isAtLeast, recordsGate } from '../state/commands.js'
import type { LetterFilter } from '../state/commands.js'
import { matchesFilter, needsReplayById } from '../state/replays.js'
import { priorities } from '../state/types.js'
import type { Wanted } from '../state/types.js'
import { needed, readDuration } from './operations.js'

const set = (host: Host, key: string, value: unknown): Promise<unknown> =>
  host.proposals.settle({ kind: 'set', at: Date.now(), key, value })

/** Queues, resources, and the brakes of an operator. */
export function controlRoutes(host: Host, app: FastifyInstance): void {
  queueRoutes(host, app)
  resourceRoutes(host, app)
  breakerRoutes(host, app)
  emergencyRoutes(host, app)
  partitionRoutes(host, app)
}

function queueRoutes(host: Host, app: FastifyInstance): void {
  app.get('/v1/queues', async () => {
    const { rows, silent } = await host.reports.gather<QueueRow>('queues')
    return { rows: [...rows, { node: '-', ...deadLetterRow(host) }], silent }
  })
  app.post<{ Body: { timeout?: string } }>('/v1/queues/drain', ({ body }) =>
    drainQueues(host, readDuration(body.timeout ?? '60s')),
  )
  app.post<{ Body: GivenFilter & { outbox?: boolean } }>('/v1/queues/replay', async ({ body }) => {
    if (body.outbox === true) return host.reports.gather('replay-outbox')
    const filter = readFilter(host, body)
    const { ledger, records } = host.machine.post
    const { length: skipped } = ledger
      .deadLetters()
      .filter(
        (letter) =>
          filter.id === undefined &&
          matchesFilter(filter, letter, records) &&
          needsReplayById(letter, records),
      )
    const answer = await host.proposals.settle({ kind: 'revive', at: Date.now(), ...filter })
    return { replayed: answer.kind === 'done' ? answer.count : 0, ...(skipped > 0 && { skipped }) }
  })
  app.post<{ Body: GivenFilter | undefined }>('/v1/queues/discard', async ({ body = {} }) => {
    if (!isAtLeast(host.format, 4)) throw gateClosed('discarding dead letters needs', recordsGate)
    const filter = readFilter(host, body)
    needed('app, id or conversation', filter.app ?? filter.id ?? filter.conversation ?? undefined)
    const answer = await host.proposals.settle({
      kind: 'discard',
      format: 4,
      at: Date.now(),
      ...filter,
    })
    return { discarded: answer.kind === 'done' ? answer.count : 0 }
  })
}

type GivenFilter = Partial<Record<'conversation_id' | 'since' | 'app' | 'id', string>>

function readFilter(
  { format }: Host,
  { conversation_id, since, app, id }: GivenFilter,
): LetterFilter {
  if (![app, id].every((given) => given === undefined || isText(given)))
    throw new CaxtonError('ERR_MISSING', 400, 'app and id must be text')
  if (!isAtLeast(format, 4) && (app ?? id) !== undefined)
    throw gateClosed('choosing dead letters by app or id needs', recordsGate)
  return {
    conversation: conversation_id ?? null,
    since: since === undefined ? 0 : Date.now() - readDuration(since),
    app,
    id,
  }
}

function resourceRoutes(host: Host, app: FastifyInstance): void {
  app.get('/v1/resources', () => host.reports.gather<Resources & { agents: number }>('resources'))
  app.post<{ Body: { aggressive?: boolean } }>('/v1/memory/gc', ({ body }) =>
    host.reports.gather('collect', body.aggressive === true ? { aggressive: 'yes' } : {}),
  )
  app.get<{ Querystring: { threshold?: string } }>('/v1/slow', async ({ query }) => {
    const thresholdMs = readDuration(query.threshold ?? '100ms')
    const { rows, silent } = await host.reports.gather<LatencySummary & { agent: string }>('slow')
    return { rows: rows.filter(({ p99Ms }) => p99Ms >= thresholdMs), silent }
  })
  app.post<{ Body: { priority?: string } }>('/v1/agents-suspend', async ({ body }) => ({
    suspended: await wantUpTo(host, body.priority, 'suspended'),
  }))
  app.post<{ Body: { priority?: string } }>('/v1/agents-resume', async ({ body }) => ({
    resumed: await wantUpTo(host, body.priority, 'running'),
  }))
  app.post<{ Body: { percentage?: number; duration?: string } }>(
    '/v1/cluster/shed-load',
    async ({ body }) => {
      const { percentage = 0, duration = '10m' } = body
      if (!(Number.isFinite(percentage) && percentage >= 0 && percentage <= 100)) {
        throw new CaxtonError('ERR_PERCENTAGE', 400, 'the percentage must be from 0 to 100')
      }
      const until = Date.now() + readDuration(duration)
      await set(host, 'shed', percentage === 0 ? null : { percentage, until })
      return { percentage, until: percentage === 0 ? null : new Date(until).toISOString() }
    },
  )
}

/** Suspends or resumes the agents of a priority and below. @returns the names of those that changed. */
async function wantUpTo(host: Host, given: string | undefined, wanted: Wanted): Promise<string[]> {
  const level = needed('priority', given)
  if (!Object.hasOwn(priorities, level)) {
    throw new CaxtonError('ERR_PRIORITY', 400, `there is no priority ${level}`)
  }
  const limit = priorities[level as keyof typeof priorities]
  const agents = host.machine
    .agents()
    .filter((agent) => agent.priority <= limit && agent.wanted !== wanted)
    .map(({ name }) => name)
  await host.proposals.settle({ kind: 'want', at: Date.now(), agents, wanted })
  return agents
}

function breakerRoutes(host: Host, app: FastifyInstance): void {
  const status = (): unknown => {
    const breaker = breakerOf(host.machine.settings)
    const admitted = admittedPercentage(breaker, Date.now())
    const state = breaker.state === 'half-open' && admitted === 100 ? 'closed' : breaker.state
    const own = host.machine
      .agents()
      .filter(({ brokenUntil }) => brokenUntil > Date.now())
      .map(({ name }) => ({ scope: `agent ${name}`, state: 'open', admitted_percent: 0 }))
    return { rows: [{ scope: 'all', state, admitted_percent: admitted }, ...own] }
  }
  app.get('/v1/breakers', status)
  app.post('/v1/breakers/activate', async () => {
    const breaker: Breaker = { state: 'open', since: Date.now(), durationMs: 0 }
    await set(host, 'breaker', breaker)
    return status()
  })
  app.post<{ Body: { gradual?: boolean; duration?: string } }>(
    '/v1/breakers/reset',
    async ({ body }) => {
      const durationMs = readDuration(body.duration ?? '10m')
      const breaker: Breaker = { state: 'half-open', since: Date.now(), durationMs }
      await set(host, 'breaker', body.gradual === true ? breaker : null)
      const agents = host.machine.agents().filter(({ brokenUntil }) => brokenUntil > Date.now())
      const names = agents.map(({ name }) => name)
      await host.proposals.settle({
        kind: 'want',
        at: Date.now(),
        agents: names,
        wanted: 'running',
      })
      return status()
    },
  )
}

/** Orders to each node that need no majority. */
function emergencyRoutes(host: Host, app: FastifyInstance): void {
  app.post('/v1/emergency/stop', () => issueOrder(host, { stopped: true }))
  app.post('/v1/emergency/resume', () => issueOrder(host, { stopped: false }))
}

function partitionRoutes(host: Host, app: FastifyInstance): void {
  app.post<{ Body: { strategy?: string } }>('/v1/partition/strategy', async ({ body }) => {
    const strategy = needed('strategy', body.strategy)
    if (strategy !== 'manual' && strategy !== 'auto') {
      throw new CaxtonError('ERR_STRATEGY', 400, 'the strategy must be manual or auto')
    }
    await set(host, 'manual-healing', strategy === 'manual' ? true : null)
    return { strategy }
  })
  app.post<{ Body: { prefer?: string } }>('/v1/partition/resolve', async ({ body }) => {
    const prefer = body.prefer ?? 'majority'
    if (prefer !== 'majority') {
      throw new CaxtonError('ERR_PREFER', 409, `the log of ${prefer} cannot win over a majority`, {
        help: 'if the majority is lost permanently, run caxton server force-recover on the most advanced node',
      })
    }
    const replayed = await host.reports.gather('replay-outbox', {}, { timeoutMs: 60_000 })
    await set(host, 'manual-healing', null)
    return replayed
  })
}

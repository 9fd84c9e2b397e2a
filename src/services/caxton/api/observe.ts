import type { FastifyInstance } from 'fastify'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { analyzeMessages, findCascades } from '../observe/analysis.js'
import { maskedConfig } from '../observe/bundle.js'
import { replayConversation } from '../observe/replay.js'
import { stepOf } from '../observe/timeline.js'
import type { Step } from '../observe/timeline.js'
import { residentOf } from './agents.js'
import { needed, readDuration } from './operations.js'

/** What happened: conversations, errors, patterns. */
export function observeRoutes(host: Host, app: FastifyInstance): void {
  app.get<{ Querystring: { conversation?: string } }>('/v1/traces', async ({ query }) => {
    const conversation = needed('conversation', query.conversation)
    const steps: Step[] = []
    for await (const event of host.trace.read({ text: JSON.stringify(conversation) })) {
      if (event.message.conversation_id === conversation) steps.push(stepOf(event))
    }
    return { steps: steps.sort((left, right) => left.time.localeCompare(right.time)) }
  })
  app.get<{ Querystring: { last?: string } }>('/v1/traces/cascades', async ({ query }) => ({
    cascades: await findCascades(host.trace, Date.now() - readDuration(query.last ?? '5m')),
  }))
  app.post<{ Body: { pattern?: string; last?: string } }>(
    '/v1/messages/analyze',
    async ({ body }) => {
      const since = Date.now() - readDuration(body.last ?? '1h')
      return {
        rows: await analyzeMessages(host.trace, {
          pattern: needed('pattern', body.pattern),
          since,
        }),
      }
    },
  )
  app.post<{ Body: { conversation_id?: string; agent?: string; code?: string } }>(
    '/v1/replay',
    ({ body }) => replay(host, body),
  )
  app.post<{ Body: { agent?: string; duration?: string } }>('/v1/profiles', ({ body }) =>
    profile(host, needed('agent', body.agent), body.duration ?? '60s'),
  )
  app.post('/v1/diagnostics', () =>
    host.reports.gather<Record<string, unknown>>('bundle', {}, { timeoutMs: 30_000 }),
  )
  app.get('/v1/config', () => ({
    node: host.id,
    directory: host.directory,
    settings: maskedConfig(host),
  }))
}

async function replay(
  host: Host,
  body: { conversation_id?: string; agent?: string; code?: string },
): Promise<unknown> {
  const { machine, trace } = host
  const changed =
    body.code === undefined ? null : { agent: needed('agent', body.agent), code: body.code }
  const rows = await replayConversation(
    {
      trace,
      residentOf: (agent) => machine.residents.get(agent),
      codeOf: (sha256) => machine.codes.get(sha256),
    },
    needed('conversation_id', body.conversation_id),
    changed,
  )
  return { rows }
}

/** Samples the worker of an agent, on whichever node it runs. */
async function profile(host: Host, name: string, duration: string): Promise<unknown> {
  const { node } = residentOf(host, name).agent
  const query = { agent: name, duration_ms: String(readDuration(duration)) }
  const timeoutMs = readDuration(duration) + 10_000
  const { rows, silent } = await host.reports.gather<{ profile: unknown; latency: unknown }>(
    'profile',
    query,
    { timeoutMs, ...(node === null ? {} : { only: node }) },
  )
  const [found] = rows
  if (found !== undefined && found.profile !== null) return found
  if (silent[0] !== undefined) throw new CaxtonError('ERR_UNREACHABLE', 503, silent[0].reason)
  throw new CaxtonError('ERR_NOT_RUNNING', 409, `the worker of ${name} gave no profile`, {
    help: 'see `caxton agent list`, then try again',
  })
}

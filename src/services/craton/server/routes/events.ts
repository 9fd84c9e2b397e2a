import { Readable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { CratonError } from '../../core/errors.js'
import { originHeader } from '../../core/origin.js'
import { readCursor } from '../../core/state.js'
import type { Services } from '../services.js'
import { assertInHistory } from '../events/positions.js'
import type { EventQuery } from '../events/reader.js'
import { follow } from './feeds.js'
import { eventually, readNumber, tenantOf } from './parameters.js'
import { readAppend } from './request-body.js'
import type { ReadQuery, TenantParameters } from './parameters.js'
import { originOfBareIds, parseFeedId } from '../events/feed-ids.js'

const limitDefault = 100
const limitMax = 10_000
/** Each type of a read is a search of its own. */
const typesMax = 100
/** What is read ahead for a client, however large its events are and however slowly it reads. */
const bytesMax = 256 * 1024

interface EventsQuery extends ReadQuery {
  readonly stream?: string
  readonly stream_prefix?: string
  readonly type?: string | readonly string[]
  readonly from_version?: string
  readonly direction?: string
  readonly after?: string
  readonly before?: string
  readonly limit?: string
  readonly origin?: string
  readonly annotate?: string
}

/** Events of a tenant: append, read, follow, receipts and cursors. */
export function eventRoutes(services: Services): (app: FastifyInstance) => Promise<void> {
  const { metrics, tracer, writer, replica, notary } = services
  return async (app) => {
    app.post<{ Params: TenantParameters }>(
      '/v1/tenants/:tenant/events',
      { config: { leader: true, access: 'write' } },
      async (request, reply) => {
        const startMs = performance.now()
        const span = tracer.start('craton.write', reply)
        const answer = await writer.append(
          tenantOf(services, request.params),
          readAppend(request, services.config.limits),
          span,
        )
        span?.end()
        metrics.writeSeconds.observe((performance.now() - startMs) / 1000)
        return answer
      },
    )
    app.get<{ Params: TenantParameters; Querystring: EventsQuery }>(
      '/v1/tenants/:tenant/events',
      { config: { access: 'read' } },
      (request, reply) => readEvents(services, request, reply),
    )
    app.get<{ Params: TenantParameters & { position: string }; Querystring: ReadQuery }>(
      '/v1/tenants/:tenant/receipts/:position',
      { config: { access: 'read' } },
      async (request, reply) => {
        const tenant = tenantOf(services, request.params)
        const position = readNumber('position', request.params.position, 0)
        await eventually(services, request.query)
        return reply.type('text/plain; charset=utf-8').send(await notary.receipt(tenant, position))
      },
    )
    app.get<{ Params: TenantParameters & { name: string }; Querystring: ReadQuery }>(
      '/v1/tenants/:tenant/cursors/:name',
      { config: { access: 'read' } },
      async ({ params, query }) => {
        const tenant = tenantOf(services, params)
        await eventually(services, query)
        return { position: String(readCursor(replica.log.state, tenant, params.name)) }
      },
    )
    await Promise.resolve()
  }
}

async function readEvents(
  services: Services,
  request: FastifyRequest<{ Params: TenantParameters; Querystring: EventsQuery }>,
  reply: FastifyReply,
): Promise<unknown> {
  const tenant = tenantOf(services, request.params)
  const header = request.headers['last-event-id']
  const lastId = typeof header === 'string' ? parseFeedId(header) : undefined
  const query = readQuery(request.query, lastId?.position)
  await eventually(services, request.query)
  const erased =
    query.stream === undefined ? null : await services.reader.erasedError(tenant, query.stream)
  if (erased !== null) throw erased
  const given = lastId?.origin ?? request.headers[originHeader] ?? request.query.origin
  const isBareId = given === undefined && lastId !== undefined
  const origin = isBareId ? await originOfBareIds(services.reader, services.replica.origin) : given
  await assertInHistory(services.replica, { position: query.after, origin, isBareId })
  if (request.headers.accept?.includes('text/event-stream') !== true)
    return reply.type('application/json; charset=utf-8').send(await list(services, tenant, query))
  if (query.direction === 'backward' || query.before !== undefined)
    throw invalid('a feed goes forward without end; remove direction and before')
  await follow(services, reply, tenant, query)
  return reply
}

function readQuery(given: EventsQuery, resumed: string | undefined): EventQuery {
  const {
    stream,
    stream_prefix: streamPrefix,
    type,
    direction = 'forward',
    annotate = 'false',
  } = given
  const optional = (name: 'before' | 'from_version'): number | undefined =>
    given[name] === undefined ? undefined : readNumber(name, given[name], 0)
  const after = readNumber('after', resumed ?? given.after ?? '-1', -1)
  const limit = readNumber('limit', given.limit ?? String(limitDefault), 1)
  if (limit > limitMax) {
    throw new CratonError('limit_exceeded', `limit is ${limit}; at most ${limitMax} events at once`)
  }
  const types = type === undefined ? undefined : [...new Set([type].flat())]
  if (types !== undefined && types.length > typesMax) {
    const message = `${types.length} types are given; at most ${typesMax} at once`
    throw new CratonError('limit_exceeded', message)
  }
  if (direction !== 'forward' && direction !== 'backward')
    throw invalid(`direction is ${JSON.stringify(direction)}; it must be forward or backward`)
  if (stream !== undefined && streamPrefix !== undefined)
    throw invalid('stream and stream_prefix exclude each other; give one of them')
  if (stream === undefined && given.from_version !== undefined)
    throw invalid('from_version counts within one stream; give stream too')
  if (annotate !== 'true' && annotate !== 'false')
    throw invalid(`annotate is ${JSON.stringify(annotate)}; it must be true or false`)
  const [before, fromVersion] = [optional('before'), optional('from_version')]
  const filter = { stream, streamPrefix, types, fromVersion, after, before }
  return { ...filter, direction, limit, bytesMax, isAnnotated: annotate === 'true' }
}

/** The JSON of up to `limit` events. A large answer is streamed rather than cut, since clients take a short one for the end. */
async function list(
  { reader, replica }: Services,
  tenant: number,
  given: EventQuery,
): Promise<string | Readable> {
  const { stream } = given
  const { origin } = replica
  // Both describe the same moment: what is appended during the read is left out.
  const version = stream === undefined ? undefined : await reader.version(tenant, stream)
  const query = { ...given, before: Math.min(given.before ?? Infinity, replica.log.size) }
  const bound = query.direction === 'backward' ? 'before' : 'after'
  let page = await reader.events(tenant, query)
  let limit = query.limit - page.events.length
  const isComplete = (): boolean => limit === 0 || page.isLast
  const start = '{"events":['
  const end = (): string =>
    `],${JSON.stringify({ next: String(page.next), origin, version }).slice(1)}`
  if (isComplete()) return start + page.texts.join() + end()

  // An error can only cut a streamed response off. The client then asks again, and must be told the reason.
  if (replica.log.damage.first !== undefined) {
    for (
      let [ahead, left] = [page, limit];
      left > 0 && !ahead.isLast;
      left -= ahead.events.length
    ) {
      await setImmediate()
      ahead = await reader.events(tenant, { ...query, [bound]: ahead.next, limit: left })
    }
  }

  async function* parts(): AsyncGenerator<string> {
    yield start
    for (let comma = ''; ;) {
      if (page.events.length > 0) {
        yield comma + page.texts.join()
        comma = ','
      }
      if (isComplete()) break
      await setImmediate()
      page = await reader.events(tenant, { ...query, [bound]: page.next, limit })
      limit -= page.events.length
    }
    yield end()
  }
  return Readable.from(parts(), { objectMode: false })
}

const invalid = (message: string): CratonError => new CratonError('invalid_request', message)

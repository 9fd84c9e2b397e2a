import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { AppendAnswer } from '../cluster/routing.js'
import { runsGate } from '../engine/installed.js'
import type { Encoding } from '../ingest/otlp-messages.js'
import { encodeResponse, encodeStatus } from '../ingest/otlp-messages.js'
import { otlpEvents } from '../ingest/otlp.js'
import type { Services } from '../node/services.js'
import { sharesOf, writeBatch } from './append.js'
import type { SentRecord } from './event-batch.js'
import { EventBatch } from './event-batch.js'
import { mappingOptionsOf } from './mapping-options.js'
import { bytesOf, eventRoute, invalid, refusalOf } from './request.js'

const contentTypes = { protobuf: 'application/x-protobuf', json: 'application/json' } as const

/** POST /v1/logs and /v1/metrics: OTLP over HTTP. Any node takes them. */
export function otlpRoutes(app: FastifyInstance, services: () => Services): void {
  for (const signal of ['logs', 'metrics'] as const) {
    app.post(
      `/v1/${signal}`,
      { ...eventRoute, errorHandler: sendStatus },
      async (request, reply) => {
        const encoding = encodingOf(request)
        if (encoding === null) {
          const message = `the content type must be ${contentTypes.protobuf} or ${contentTypes.json}`
          return reply.status(415).type(contentTypes.json).send(encodeStatus('json', message))
        }
        const { key } = mappingOptionsOf(request)
        const batch = new EventBatch(request, { timeUnit: 'ms', ...(key && { key }) }, [])
        batch.isShipped = true
        const keepsStaleMarkers = services().node.usesGate(runsGate)
        await batch.addAll(
          recordsOf(otlpEvents(signal, encoding, bytesOf(request), { keepsStaleMarkers })),
        )
        const shares = batch.lines.length === 0 ? [] : await sharesOf(services(), batch)
        const answer = await writeBatch(services(), { batch, shares }, request)
        return reply
          .type(contentTypes[encoding])
          .send(encodeResponse(signal, encoding, outcomeOf(answer)))
      },
    )
  }
}

function encodingOf({ headers }: FastifyRequest): Encoding | null {
  const type = headers['content-type']?.split(';')[0]?.trim().toLowerCase()
  if (type === contentTypes.json) return 'json'
  return type === contentTypes.protobuf ? 'protobuf' : null
}

function* recordsOf(events: Iterable<Record<string, unknown>>): Generator<SentRecord> {
  try {
    for (const fields of events) yield { fields }
  } catch (error) {
    throw error instanceof RangeError ? invalid('a value is nested too deeply') : error
  }
}

/** An event that was stored but not counted is a warning: a message, with nothing rejected. */
function outcomeOf({ refused, duplicates, uncounted }: AppendAnswer): {
  rejected: number
  errorMessage: string
} {
  const reused = duplicates.filter(({ divergent }) => divergent)
  const causes = [
    ...refused.slice(0, 1).map(({ offset, message }) => `item ${offset + 1}: ${message}`),
    ...reused.slice(0, 1).map(({ offset }) => `item ${offset + 1}: another event had its id`),
    ...uncounted
      .slice(0, 1)
      .map(({ bundle, message }) => `stored, but not counted by ${bundle}: ${message}`),
  ]
  return { rejected: refused.length + reused.length, errorMessage: causes.join('; ') }
}

/** Exporters repeat a request after 429, 502, 503 and 504 alone. A write whose outcome is unknown is safe to repeat. */
function sendStatus(error: unknown, request: FastifyRequest, reply: FastifyReply): void {
  const { status, code, message } = refusalOf(error, request)
  const encoding = encodingOf(request) ?? 'json'
  const isTransient = status >= 500 || status === 409
  if (isTransient) reply.header('retry-after', '1')
  reply
    .status(isTransient ? 503 : status)
    .type(contentTypes[encoding])
    .send(encodeStatus(encoding, `${message} (${code})`))
}

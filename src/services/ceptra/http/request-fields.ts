/** What each route reads of a request. Any other field or query parameter gets a warning. */
import type { RouteFields } from 'clustor/service'
import { requestFieldHooks } from 'clustor/service'
import type { FastifyInstance } from 'fastify'

/** The body is events, a bundle or a name, or the route refuses its unknown fields. */
const ownBody = { body: {} }
const otlp: RouteFields = { ...ownBody, query: ['key'], isForeign: true }
const mapping = ['format', 'id', 'time', 'time_unit', 'time_zone', 'date_order', 'source', 'key']

/** A route that is not listed takes no fields. */
export const routeFields: Readonly<Record<string, RouteFields>> = {
  'POST /append': { ...ownBody, query: ['raw', ...mapping] },
  'POST /v1/logs': otlp,
  'POST /v1/metrics': otlp,
  'POST /v1/definitions': ownBody,
  'POST /v1/definitions/validate': ownBody,
  'DELETE /v1/definitions/:name': { query: ['discard'] },
  'POST /v1/backtest': ownBody,
  'POST /v1/activate': { ...ownBody, query: ['override'] },
  'POST /v1/abort': ownBody,
  'GET /v1/events': { query: ['partition', 'after', 'limit'] },
  'GET /v1/why': { query: ['rule', 'event'] },
  'GET /v1/undelivered': { query: ['limit'] },
  'GET /v1/digest/:index': { query: ['partition'] },
  // Each field of the response is a partition.
  'GET /v1/log-starts': { isForeign: true },
  'POST /v1/settings': ownBody,
  'POST /v1/settings/rollback': { query: ['to'] },
  'POST /v1/partitions/:name/entries/:kind': ownBody,
  'POST /admin/freeze': ownBody,
  'POST /admin/thaw': ownBody,
  'POST /admin/reset-clock': ownBody,
  'POST /admin/transfer-leader': ownBody,
  'POST /admin/cutover': ownBody,
  'POST /admin/voters': ownBody,
}

export function warnOfUnknownFields(app: FastifyInstance): void {
  const hooks = requestFieldHooks((route) => routeFields[route])
  app.addHook('preHandler', hooks.preHandler)
  app.addHook('preSerialization', hooks.preSerialization)
}

/** What each route reads of a request. Any other field or query parameter gets a warning. */
import { objectWith, requestFieldHooks } from 'clustor/service'
import type { RouteFields } from 'clustor/service'
import type { FastifyInstance } from 'fastify'

const body = (...names: string[]): RouteFields => ({ body: objectWith(names) })
const query = (...names: string[]): RouteFields => ({ query: names })

const message = [
  'receiver',
  'content',
  'performative',
  'sender',
  'message_id',
  'conversation_id',
  'in_reply_to',
  'ask',
]
/** `CaxtonClient` sends this with every request, also with those that do not wait. */
const deadline = 'timeout_ms'
const letterFilter = ['conversation_id', 'since', 'app', 'id']
/** MCP and A2A define their own fields, and allow further ones. */
const protocol: RouteFields = { body: {}, isForeign: true }

/** A route that is not listed takes no fields. */
export const routeFields: Readonly<Record<string, RouteFields>> = {
  'POST /v1/messages': {
    body: objectWith([...message, 'after', deadline], { messages: { items: objectWith(message) } }),
  },
  'POST /v1/ask': body(...message, 'after', 'stream', deadline),
  'GET /v1/answers/:id': query('receiver'),
  'GET /v1/invocations': query('agent', 'status', 'after'),
  'POST /v1/invocations/cancel': body('id', 'force', deadline),
  'POST /v1/invocations/result': body('id', deadline),
  'POST /v1/invocations/signal': body('id', 'name', 'content', deadline),
  'POST /mcp': protocol,
  'GET /mcp': protocol,
  'DELETE /mcp': protocol,
  'POST /a2a/:name': protocol,
  'GET /a2a/:name/.well-known/agent-card.json': protocol,
  // A deployment refuses an unknown setting of an agent.
  'POST /v1/agents': body('agents', 'take_over'),
  'POST /api/v1/agents': {
    body: objectWith(['name', 'wasm_module'], {
      resource_limits: objectWith(['max_memory_bytes', 'max_execution_time_ms']),
    }),
  },
  'GET /v1/agents/:name/keys': query('prefix', 'after'),
  'POST /v1/agents-suspend': body('priority'),
  'POST /v1/agents-resume': body('priority'),
  'GET /v1/cluster/events': query('after'),
  'POST /v1/cluster/ping': body('node'),
  'POST /v1/cluster/verify': body('deep', 'node'),
  'POST /v1/cluster/add-node': body('address'),
  'POST /v1/cluster/remove': body('node', 'force'),
  'POST /v1/cluster/isolate': body('node'),
  'POST /v1/cluster/rebuild': body('node'),
  'POST /v1/cluster/rejoin': body('node'),
  'POST /v1/cluster/rebalance': body('dry_run'),
  'POST /v1/cluster/rolling-restart': body('reason'),
  'POST /v1/cluster/shed-load': body('percentage', 'duration'),
  'POST /v1/upgrade/start': body('version', 'canary_duration'),
  'POST /v1/queues/drain': body('timeout'),
  'POST /v1/queues/replay': body(...letterFilter, 'outbox'),
  'POST /v1/queues/discard': body(...letterFilter),
  'POST /v1/memory/gc': body('aggressive'),
  'GET /v1/slow': query('threshold'),
  'POST /v1/breakers/reset': body('gradual', 'duration'),
  'POST /v1/partition/strategy': body('strategy'),
  'POST /v1/partition/resolve': body('prefer'),
  'GET /v1/traces': query('conversation'),
  'GET /v1/traces/cascades': query('last'),
  'POST /v1/messages/analyze': body('pattern', 'last'),
  'POST /v1/replay': body('conversation_id', 'agent', 'code'),
  'POST /v1/profiles': body('agent', 'duration'),
  'POST /v1/backups': body('type', 'destination', 'compress'),
  'POST /v1/security/certs/install': body('node', 'certificate', 'authority'),
}

/** Nodes send each other what their own release knows. */
const peerFields: RouteFields = { body: {}, isForeign: true }

export function warnOfUnknownFields(app: FastifyInstance): void {
  const hooks = requestFieldHooks((route) =>
    route.includes(' /v1/peer/') ? peerFields : routeFields[route],
  )
  app.addHook('preHandler', hooks.preHandler)
  app.addHook('preSerialization', hooks.preSerialization)
}

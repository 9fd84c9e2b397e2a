import { limitBodies } from 'clustor/admin'
import type { AdminRoutes } from 'clustor/admin'
import { ClustorError } from 'clustor'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { limitClients } from '../network/client-limit.js'
import { contentBytesMax } from '../state/types.js'
import { a2aRoutes } from './a2a.js'
import { accessOf, refusalStatuses } from './access.js'
import { agentRoutes } from './agents.js'
import { clientInvocationRoutes, invocationRoutes } from './invocations.js'
import { keyRoutes } from './keys.js'
import { backupRoutes } from './backups.js'
import { clusterRoutes } from './cluster.js'
import { controlRoutes } from './controls.js'
import { mcpRoutes } from '../mcp/routes.js'
import { parseJsonBodies } from './json-body.js'
import { messageRoutes } from './messages.js'
import { observeRoutes } from './observe.js'
import { operationRoutes } from './operations.js'
import { peerRoutes } from './peer.js'
import { warnOfUnknownFields } from './request-fields.js'
import { securityRoutes } from './security.js'

/** A body is parsed in the thread of Raft, so only routes that carry code or forwarded commands take more than a message needs. */
const bodyLimitOf = (url: string): number =>
  /\/v1\/(agents$|replay$|peer\/)/.test(url) ? 150 * 1024 * 1024 : 2 * contentBytesMax

const forClients = [messageRoutes, clientInvocationRoutes, mcpRoutes, a2aRoutes]
const forOperators = [
  agentRoutes,
  keyRoutes,
  invocationRoutes,
  clusterRoutes,
  operationRoutes,
  controlRoutes,
  observeRoutes,
  backupRoutes,
  securityRoutes,
]

/** The API of a node: a plugin for its admin listener. */
export const apiRoutes =
  (host: Host): AdminRoutes =>
  async (instance) => {
    const app = instance as FastifyInstance
    answerErrors(app)
    parseJsonBodies(app)
    warnOfUnknownFields(app)
    app.addHook('onRoute', (route) => {
      route.bodyLimit = bodyLimitOf(route.url)
      route.config = { ...route.config, ...accessOf([route.method].flat()[0] ?? '', route.url) }
    })
    app.addHook('onRequest', (_request, reply, done) => {
      if (host.isOpen && !host.delivery.hasMajority) reply.header('caxton-stale', 'true')
      if (host.isOpen) done()
      else done(new CaxtonError('ERR_STARTING', 503, `${host.id} starts; try again in a moment`))
    })
    // Other nodes are exempt from the limits: the requests that reach them wait for their turns.
    peerRoutes(host, app)
    await app.register((scope, _options, done) => {
      limitBodies(scope)
      for (const add of forOperators) add(host, scope)
      done()
    })
    await app.register((scope, _options, done) => {
      countResponses(host, scope)
      limitClients(scope)
      limitBodies(scope)
      for (const add of forClients) add(host, scope)
      done()
    })
  }

/** Refusals because of a limit, an operator's brake or a start. They say nothing about the health of a version. */
const backpressure: ReadonlySet<string> = new Set([
  'queue-full',
  'dead-letters-full',
  'shed',
  'breaker-open',
  'ERR_STARTING',
])

/** Records what clients got, for the canary of an upgrade. */
function countResponses(host: Host, app: FastifyInstance): void {
  const refused = new WeakSet<FastifyRequest>()
  app.addHook('onError', (request, _reply, error, done) => {
    if (backpressure.has(error.code)) refused.add(request)
    done()
  })
  app.addHook('onResponse', (request, reply, done) => {
    if (!refused.has(request)) host.responses.add(reply.statusCode)
    done()
  })
}

/** Every refusal has a code, a sentence, and what helps. */
function answerErrors(app: FastifyInstance): void {
  app.setErrorHandler((error, _request, reply) => {
    const { status, code, help, details } = describe(error)
    if (status === 503) reply.header('retry-after', '1')
    const message = error instanceof Error ? error.message : String(error)
    return reply.status(status).send({ code, error: message, help, details })
  })
}

function describe(error: unknown): {
  status: number
  code: string
  help?: string | null
  details?: unknown
} {
  if (error instanceof CaxtonError) return error
  if (error instanceof ClustorError) {
    return {
      status: refusalStatuses[error.code] ?? (error.retryable ? 503 : 500),
      code: error.code,
    }
  }
  const { statusCode, code } = error as { statusCode?: number; code?: string }
  if (statusCode === 413)
    return {
      status: 413,
      code: 'ERR_TOO_LARGE',
      help: `send at most ${contentBytesMax} bytes of messages at a time`,
    }
  return { status: statusCode ?? 500, code: code ?? 'ERR_INTERNAL' }
}

import type {
  FastifyError,
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  RouteOptions,
} from 'fastify'
import { fastify } from 'fastify'
import type { ErrorCode } from '../../core/errors.js'
import { CratonError, errorTable } from '../../core/errors.js'
import { refuseForeignTenant } from '../config/directory.js'
import { toLeader } from './forward.js'
import type { Access } from './gate.js'
import { admit } from './gate.js'
import { openApi } from './open-api.js'
import { RateLimit } from './rate-limit.js'
import { toCratonError } from '../cluster/replica.js'
import { adminRoutes } from '../routes/admin.js'
import { eventRoutes } from '../routes/events.js'
import { logRoutes } from '../routes/log.js'
import { projectionRoutes, sqlRoutes } from '../routes/sql.js'
import { tenantRoutes } from '../routes/tenants.js'
import { probeRoutes } from '../routes/probes.js'
import type { Services } from '../services.js'

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Answered by the leader; other nodes hand the request on. */
    leader?: boolean
    /** What the caller must be allowed to do; `admin` when absent. */
    access?: Access
  }
}

/** An append as JSON is larger than its events. */
const bodyFactor = 2

/** The HTTP API. */
export async function createApi(services: Services): Promise<FastifyInstance> {
  const { limits } = services.config
  const app = fastify({
    bodyLimit: limits.max_batch_size * bodyFactor + 65_536,
    forceCloseConnections: true,
    ...(services.tls === null ? {} : { https: services.tls }),
  }) as unknown as FastifyInstance
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'string' }, (_request, body, done) => {
    done(null, body)
  })
  const limit = new RateLimit(services.config.server.rate_limit_rps)
  app.addHook('onRequest', async (request) => {
    if (!request.is404) guard(services, limit, request)
    await Promise.resolve()
  })
  app.addHook('preHandler', async (request, reply) => {
    if (request.routeOptions.config.leader === true) await toLeader(services, request, reply)
  })
  services.metrics.watch(app)
  const routes: RouteOptions[] = []
  app.addHook('onRoute', (route) => {
    routes.push(route)
  })
  app.setErrorHandler((error: Error, request, reply) => {
    services.metrics.errors.inc({ type: toCratonError(error).code })
    return answerError(error, request, reply)
  })
  app.setNotFoundHandler((request, reply) =>
    answerError(
      new CratonError('not_found', `there is no ${request.method} ${request.url}`),
      request,
      reply,
    ),
  )
  for (const routes of [
    eventRoutes,
    sqlRoutes,
    projectionRoutes,
    tenantRoutes,
    logRoutes,
    adminRoutes,
    probeRoutes,
  ]) {
    await app.register(routes(services))
  }
  app.get('/openapi.json', { config: { access: 'public' } }, () => openApi(routes))
  return app
}

/** Lets a request pass that its caller may make, now. */
function guard(
  { config, gate, metrics, tenants }: Services,
  limit: RateLimit,
  { raw, headers, params, ip, routeOptions }: FastifyRequest,
): void {
  const { access = 'admin' } = routeOptions.config
  if (access === 'public') return
  const caller = gate.callerOf(raw.socket, headers)
  const { tenant } = params as { readonly tenant?: string }
  if (tenant !== undefined) refuseForeignTenant(config, tenant)
  admit(caller, access, tenant === undefined ? null : tenants.find(tenant).id)
  try {
    limit.take(`${caller.name} ${ip}`, Date.now())
  } catch (error) {
    metrics.rateLimited.inc()
    throw error
  }
}

/** The HTTP of the ports that everybody may reach: health and metrics. */
export async function createProbes(services: Services): Promise<FastifyInstance> {
  const app = fastify({ forceCloseConnections: true })
  app.setErrorHandler(answerError)
  await app.register(probeRoutes(services))
  return app
}

/** Every refusal is problem+json (RFC 9457) with a `code`. */
function answerError(
  given: FastifyError | Error,
  _request: FastifyRequest,
  reply: FastifyReply,
): FastifyReply {
  const error = 'statusCode' in given ? fromFastify(given) : toCratonError(given)
  const { code, status, message: detail, fields } = error
  return reply
    .status(status)
    .type('application/problem+json')
    .send({ ...fields, type: 'about:blank', title: errorTable[code].title, status, code, detail })
}

function fromFastify({ statusCode = 500, message }: FastifyError): CratonError {
  const code: ErrorCode =
    statusCode === 413 ? 'limit_exceeded' : statusCode < 500 ? 'invalid_request' : 'internal'
  return new CratonError(code, message)
}

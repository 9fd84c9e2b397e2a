import { Server as TlsServer } from 'node:tls'
import { limitBodies } from 'clustor/admin'
import type { HttpDrain } from 'clustor/service'
import type {
  FastifyError,
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  RouteOptions,
} from 'fastify'
import { fastify } from 'fastify'
import { CratonError, errorTable } from '../../core/errors.js'
import { toLeader } from './forward.js'
import { credentialsOf, listenerTls } from '../config/credentials.js'
import type { RouteAccess } from './callers.js'
import { roleOfAccess } from './callers.js'
import { admitToCluster, admitToTenant } from './admission.js'
import { checkQuery } from './check-query.js'
import { openApi } from './open-api.js'
import { warnOfUnknownFields } from './request-fields.js'
import { toCratonError } from '../cluster/replica.js'
import { adminRoutes } from '../routes/admin.js'
import { backupRoutes } from '../routes/backup.js'
import { erasureRoutes } from '../routes/erasure.js'
import { eventRoutes } from '../routes/events.js'
import { logRoutes } from '../routes/log.js'
import { projectionRoutes, sqlRoutes } from '../routes/sql.js'
import { tenantRoutes } from '../routes/tenants.js'
import { addProbeRoutes } from '../routes/probes.js'
import type { Services } from '../services.js'

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Answered by the leader; other nodes hand the request on. */
    leader?: boolean
    /** What the caller must be allowed to do; `admin` when absent. */
    access?: RouteAccess
    /** A read that the audit log records, as it does every administrative change. */
    isAudited?: boolean
    /** Refused to callers who are limited to tenants, although its path names one. */
    isClusterWide?: boolean
  }
}

/** An append as JSON is larger than its events. */
const bodyFactor = 2
/** A client that vanishes in the middle of a body holds its memory until then. */
const uploadMsMax = 300_000

/** The HTTP API. */
export async function createApi(services: Services, drain: HttpDrain): Promise<FastifyInstance> {
  const { limits } = services.config
  const credentials = credentialsOf(services.config)
  const tls = listenerTls(services.config)
  const app = fastify({
    bodyLimit: limits.max_batch_size * bodyFactor + 65_536,
    requestTimeout: uploadMsMax,
    // The name of a stream has up to 1024 bytes, three characters each in a path.
    routerOptions: { maxParamLength: 3072 },
    ...(credentials === undefined ? {} : { https: credentials.listenOptions(tls) }),
  }) as unknown as FastifyInstance
  if (app.server instanceof TlsServer) credentials?.serve(app.server, tls)
  admitThrough(drain, app)
  limitBodies(app)
  app.removeAllContentTypeParsers()
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => {
    done(null, body)
  })
  app.addHook('onRequest', (request, reply, done) => {
    count(services, request, reply)
    // Such a request needs no key, so its body must not be read.
    if (request.is404) refuseUnknown(request)
    const audit = guard(services, request)
    checkQuery(request)
    if (audit === null) done()
    else audit().then(() => done(), done)
  })
  warnOfUnknownFields(app)
  const routes: RouteOptions[] = []
  app.addHook('onRoute', (route) => {
    routes.push(route)
    if (route.config?.leader === true)
      route.preHandler = (request, reply) => toLeader(services, request, reply)
  })
  app.setErrorHandler((error: Error, request, reply) => {
    note(services, request, toRefusal(error))
    return answerError(error, request, reply)
  })
  app.setNotFoundHandler(refuseUnknown)
  for (const routes of [
    eventRoutes,
    erasureRoutes,
    sqlRoutes,
    projectionRoutes,
    tenantRoutes,
    logRoutes,
    adminRoutes,
    backupRoutes,
  ]) {
    await app.register(routes(services))
  }
  addProbeRoutes(app, () => services)
  app.get('/openapi.json', { config: { access: 'public' } }, () => openApi(routes))
  return app
}

function admitThrough(drain: HttpDrain, app: FastifyInstance): void {
  const message = 'this node is stopping; use another node'
  drain.watch(app.server)
  app.addHook('onRequest', (_request, reply, done) => {
    if (drain.admit(reply.raw)) done()
    else done(new CratonError('unavailable', message, { outcome: 'not-applied' }))
  })
}

function refuseUnknown({ method, url }: FastifyRequest): never {
  const message = `there is no ${method} ${url}; /openapi.json lists what there is`
  throw new CratonError('not_found', message)
}

/** Lets a request pass that its caller may make, now. @returns for an administrative request, what writes it to the audit log. */
function guard(
  services: Services,
  { raw, method, headers, params, ip, routeOptions }: FastifyRequest,
): (() => Promise<void>) | null {
  const { access = 'admin', isAudited = false, isClusterWide = false } = routeOptions.config
  if (access === 'public') return null
  const caller = services.gate.callerOf(raw.socket, headers)
  // The route's pattern, since a path may name a person's stream and no erasure reaches the audit log.
  const call = `${method} ${routeOptions.url ?? ''}`
  const { tenant } = params as { readonly tenant?: string }
  if (tenant === undefined || isClusterWide) admitToCluster(services, caller, access, call)
  else admitToTenant(services, caller, access, tenant, call)
  // What a node hands on was counted and audited there, for the client that sent it.
  if (caller.isNode !== true) services.rateLimit.take(`${caller.name} ${ip}`, Date.now())
  const isChange = (access === 'admin' || access === 'operate') && !/^(GET|HEAD)$/.test(method)
  if (!isAudited && (!isChange || caller.isNode === true)) return null
  const given = tenant === undefined ? {} : { tenant }
  return () => services.gate.audit(caller, { call, needed: roleOfAccess[access], arguments: given })
}

/** A request ends when its answer is sent, or its client gone. */
function count(
  { metrics, logger }: Services,
  request: FastifyRequest,
  { raw }: FastifyReply,
): void {
  const { method } = request
  const startMs = performance.now()
  metrics.inFlight.inc()
  raw.on('close', () => {
    const ms = performance.now() - startMs
    metrics.inFlight.dec()
    metrics.requests.inc({ method, status: raw.statusCode < 400 ? 'success' : 'error' })
    metrics.requestSeconds.observe({ method }, ms / 1000)
    if (logger.isTracing)
      logger.trace({ ...nameOf(request), status: raw.statusCode, ms }, 'A request ended')
  })
}

function note(
  { metrics, logger }: Services,
  request: FastifyRequest,
  { code, status, message }: CratonError,
): void {
  metrics.errors.inc({ type: code })
  if (status === 500) logger.error({ ...nameOf(request), code }, message)
  else logger.debug({ ...nameOf(request), code }, 'A request was refused')
}

/** The pattern of the route, since a path may name a person's stream, and no erasure reaches the log of the server. */
const nameOf = ({ method, routeOptions }: FastifyRequest): object => ({
  method,
  route: routeOptions.url,
})

/** The HTTP of the ports that everybody may reach: health and metrics. */
export function createProbes(
  current: () => Services | null,
  diskError: () => Error | null,
  drain: HttpDrain,
): FastifyInstance {
  const app = fastify()
  admitThrough(drain, app)
  app.setErrorHandler(answerError)
  addProbeRoutes(app, current, diskError)
  return app
}

/** Every refusal is problem+json (RFC 9457) with a `code`. */
function answerError(
  given: FastifyError | Error,
  _request: FastifyRequest,
  reply: FastifyReply,
): FastifyReply {
  const { code, status, message: detail, fields } = toRefusal(given)
  const { retry_after_ms: retryMs } = fields
  if (typeof retryMs === 'number') reply.raw.setHeader('retry-after', Math.ceil(retryMs / 1000))
  return reply
    .status(status)
    .type('application/problem+json')
    .send({ ...fields, type: 'about:blank', title: errorTable[code].title, status, code, detail })
}

function toRefusal(error: FastifyError | Error): CratonError {
  if (!('statusCode' in error)) return toCratonError(error)
  if (error.statusCode === 413) {
    return new CratonError(
      'limit_exceeded',
      'the request is larger than limits.max_batch_size allows',
      { limit: 'max_batch_size' },
    )
  }
  return new CratonError(error.statusCode < 500 ? 'invalid_request' : 'internal', error.message)
}

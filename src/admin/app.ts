import type { RequestListener } from 'node:http'
import type { fastify } from 'fastify'
import { ClustorError } from '../base/errors.js'
import type { Gate } from '../security/gate.js'
import { loadOptional } from '../telemetry/optional-package.js'
import { ConnectionLimit } from '../transport/connection-limit.js'
import { HttpDrain } from '../transport/http-drain.js'
import { Entrance, probePath } from './entrance.js'
import type { Authenticate, RouteConfig, Serve } from './entrance.js'
import { httpErrorOf } from './http-error.js'
import type { HttpError } from './http-error.js'
import type { AdminApp, AdminRequest, AdminRoutes } from './http.js'
import { KeptAnswers } from './kept-answers.js'
import { limitRoute, RequestLimits } from './request-limits.js'
import type { Route } from './route.js'
import { ownRoutes } from './routes.js'
import type { AdminSubject } from './subject.js'

/** What the listener answers, whichever address a request came by. */
export interface App {
  /** Of all addresses together. */
  readonly connections: ConnectionLimit
  readonly drain: HttpDrain
  handle(serve: Serve): RequestListener
  close(): Promise<void>
}

export interface AppOptions {
  readonly routes: readonly AdminRoutes[]
  readonly authenticate: Authenticate
  readonly gate: Gate
}

/** Room for probes and refusals while adminRequestsMax are in progress. */
const spareConnections = 64
/** For the engine's routes, whose arguments must fit into a line of the audit log. */
const bodyLimit = 64 * 1024

/** The engine's routes have no schemas, and fastify's compilers for them are 250 modules that take 5 MiB. */
const withoutSchemas = {
  compilersFactory: { buildValidator: refuseSchema, buildSerializer: refuseSchema },
}

function refuseSchema(): never {
  throw new TypeError('a route of the engine has a schema')
}

/** Puts the routes of the product and of the engine into one fastify application, behind one gate.
 *  @throws ERR_PACKAGE_MISSING without fastify. */
export async function createApp(options: AppOptions, subject: AdminSubject): Promise<App> {
  const createFastify = await loadFastify()
  const entrance = new Entrance({ ...options, guard: subject.guard })
  const isProduct = options.routes.length > 0
  const app = createFastify({
    routerOptions: { maxParamLength: 2048 },
    ...(!isProduct && { schemaController: withoutSchemas }),
  })
  const drain = new HttpDrain()
  app.addHook('onRequest', async (request, reply) => {
    // A node that is stopping is still alive, so probes are answered.
    if (!drain.admit(reply.raw) && !probePath.test(request.url))
      throw new ClustorError('ERR_UNAVAILABLE', 'this node is stopping: use another node')
    // Relative, so that it also works behind a proxy with a path prefix.
    if (request.is404 && request.method === 'GET' && request.url === '/') {
      await reply.redirect('console')
      return
    }
    // That there is no such route may be known to everybody, but nobody gets a body buffered for it.
    if (request.is404) throw notFound(request)
    await entrance.arrive(request, request.routeOptions.config as RouteConfig)
  })
  app.addHook('preHandler', async (request) => {
    await entrance.pass(request, request.routeOptions.config as RouteConfig)
  })
  app.setErrorHandler(async (error, request, reply) => {
    const { status, body } = httpErrorOf(error)
    const { refusal } = request.routeOptions.config as Pick<Route, 'refusal'>
    if (status === 429 || status === 503) reply.header('retry-after', retryAfterSeconds(body.error))
    return reply.code(status).send(refusal?.(body.error) ?? body)
  })
  app.setNotFoundHandler((request) => {
    throw notFound(request)
  })
  for (const routes of options.routes) {
    await app.register(async (scope) => {
      await routes(scope)
    })
  }
  const answers = new KeptAnswers()
  for (const route of ownRoutes(subject)) {
    const handle = route.method === 'get' ? limitRoute(route) : answers.around(route.handle)
    for (const path of pathsOf(route, isProduct)) addUnlessTaken(app, { ...route, path, handle })
  }
  await app.ready()
  const connections = new ConnectionLimit(subject.requestsMax + spareConnections)
  const limits = new RequestLimits(subject.requestsMax, connections)
  return {
    connections,
    drain,
    handle: (serve) =>
      limits.around((request, response) => {
        entrance.cameBy(request, serve)
        app.routing(request, response)
      }),
    close: () => app.close(),
  }
}

const notFound = ({ method, url }: AdminRequest): ClustorError =>
  new ClustorError('ERR_NOT_FOUND', `there is no ${method} ${url}`)

/** What a refusal says itself, in whole seconds as HTTP wants them; else one. */
function retryAfterSeconds({ fields }: HttpError['body']['error']): number {
  const { retryAfterMs, remainingMs } = fields
  const waitMs = retryAfterMs ?? remainingMs
  return typeof waitMs === 'number' ? Math.max(1, Math.ceil(waitMs / 1_000)) : 1
}

/** @throws ERR_PACKAGE_MISSING */
export async function loadFastify(): Promise<typeof fastify> {
  const load = (): Promise<{ fastify: typeof fastify }> => import('fastify')
  return (await loadOptional('fastify', 'the admin listener', load)).fastify
}

/** Products have a `/v1` of their own, so that ours can always be found under `/clustor/v1`. */
function pathsOf({ path }: Route, isProduct: boolean): readonly string[] {
  if (!path.startsWith('/v1/')) return [path]
  return isProduct ? [`/clustor${path}`] : [path, `/clustor${path}`]
}

/** A product that has a route of the same path means to answer there itself. */
function addUnlessTaken(app: AdminApp, { method, path, handle, ...config }: Route): void {
  // Without the pattern a parameter would swallow the verb behind it: `/partitions/orders:transfer`.
  const url = path.replace(/:(\w+)::/, ':$1([^:/]+)::')
  if (app.hasRoute({ method: method.toUpperCase(), url })) return
  const own: RouteConfig = { ...config, isOwn: true }
  app[method](url, { config: own, bodyLimit }, handle)
}

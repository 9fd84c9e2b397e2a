import { createServer as createSecureServer } from 'node:https'
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { ClustorError } from '../base/errors.js'
import { nodeHttp } from '../os/node-http.js'
import { isLoopback, listeningAddress, parseAddress, startListening } from '../transport/sockets.js'
import { createRegistry } from '../telemetry/registry.js'
import type { Credentials } from '../security/credentials.js'
import { Gate } from '../security/gate.js'
import type { LegacyAccess } from '../security/legacy-access.js'
import { createApp, loadFastify } from './app.js'
import type { App } from './app.js'
import { serveKinds } from './entrance.js'
import type { Authenticate, Serve } from './entrance.js'
import type { AdminRole, AdminRoutes } from './http.js'
import type { AdminSubject } from './subject.js'
import { divertPlain } from '../transport/plain-connections.js'

/** The listener by which people, probes and programs administer a node. */
export interface AdminOptions {
  /** Addresses `host:port`. By default 127.0.0.1:26020, or a free port when another process has that one. `host:port/product` does not
   *  serve what administers the node; `host:port/probes` serves probes and metrics alone, without certificates. */
  readonly listen?: string | readonly string[]
  /** Routes of the product around the node. With them, clustor's own `/v1` is found under `/clustor/v1` only. */
  readonly routes?: readonly AdminRoutes[]
  /** Turns what a request carries, such as an API key, into a caller with a role. */
  readonly authenticate?: Authenticate
  /** The role of a caller on a plain loopback address; `admin` by default. */
  readonly localRole?: AdminRole
  /** The access rules of the program's earlier releases, for clusters that still use them. */
  readonly legacy?: LegacyAccess
}

/** The error that an admin listener would be refused with for want of a package; null when all are here. */
export async function missingAdminPackage(): Promise<ClustorError | null> {
  try {
    await Promise.all([loadFastify(), createRegistry()])
    return null
  } catch (error) {
    if (error instanceof ClustorError && error.code === 'ERR_PACKAGE_MISSING') return error
    throw error
  }
}

/** The address of the admin listener when none is configured; loopback only. */
export const adminListenDefault = '127.0.0.1:26020'

const plainRequestMsMax = 10_000

/** An open admin listener: one application behind any number of addresses. */
export class AdminListener {
  readonly #app: App
  readonly #servers: readonly Server[]

  /** @throws ERR_PACKAGE_MISSING without fastify; ERR_INVALID_ARGUMENT for an address that is none; ERR_IO for one that cannot be had. */
  static async open(
    options: AdminOptions,
    subject: AdminSubject,
    credentials?: Credentials,
  ): Promise<AdminListener> {
    const { listen, routes = [], authenticate = () => null, localRole = 'admin' } = options
    const gate = new Gate({ credentials, guard: subject.guard, localRole, legacy: options.legacy })
    const app = await createApp({ routes, authenticate, gate }, subject)
    const servers: Server[] = []
    const listener = new AdminListener(app, servers)
    try {
      if (listen === undefined) servers.push(await listenByDefault(app))
      else {
        for (const each of [listen].flat()) {
          const [address = '', serve = 'all'] = each.split('/')
          servers.push(await listenOn(address, app, readServe(serve), credentials))
        }
      }
      return listener
    } catch (error) {
      await listener.close()
      throw error
    }
  }

  private constructor(app: App, servers: readonly Server[]) {
    this.#app = app
    this.#servers = servers
  }

  /** Where it listens. */
  get addresses(): readonly string[] {
    return this.#servers.map(listeningAddress)
  }

  /** Serves a connection that came by a port which speaks something else, too. */
  accept(socket: Socket): void {
    this.#servers[0]?.emit('connection', socket)
  }

  /** Answers new requests with 503, except probes, and waits up to 5 s for those in progress. `runNode` calls it before it closes
   *  a node that was told to stop. */
  drain(): Promise<void> {
    return this.#app.drain.drain()
  }

  /** Ends what is under way within half a second. */
  async close(): Promise<void> {
    await this.#app.drain.close()
    await this.#app.close()
  }
}

function readServe(text: string): Serve {
  const found = serveKinds.find((kind) => kind === text)
  if (found !== undefined) return found
  const message = `an address serves ${serveKinds.join(', ')}, not ${text}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

/** With certificates an address that other machines reach speaks TLS. This machine's own stays plain, so that nobody needs a
 *  certificate to ask the node at hand. */
function listenOn(
  address: string,
  app: App,
  serve: Serve,
  credentials?: Credentials,
): Promise<Server> {
  const parsed = parseAddress(address)
  const isPlain = credentials === undefined || serve === 'probes' || isLoopback(parsed.host)
  const server = isPlain
    ? nodeHttp().createServer(app.handle(serve))
    : secureServer(app, serve, credentials)
  app.connections.watch(server)
  app.drain.watch(server)
  return startListening(server, parsed)
}

function secureServer(app: App, serve: Serve, credentials: Credentials): Server {
  const server = createSecureServer(credentials.listenOptions(), app.handle(serve))
  credentials.serve(server)
  divertPlain(server, plainProbes(app))
  return server
}

/** Kubelets and Prometheus speak plain HTTP unless told otherwise: they get probes and metrics, one request a connection. */
function plainProbes(app: App): (socket: Socket) => void {
  const handle = app.handle('probes')
  const server = nodeHttp().createServer((request, response) => {
    response.setHeader('connection', 'close')
    handle(request, response)
  })
  return (socket) => {
    // A server that does not listen itself keeps no deadlines.
    const deadline = setTimeout(() => socket.destroy(), plainRequestMsMax)
    socket.once('close', () => clearTimeout(deadline))
    server.emit('connection', socket)
  }
}

/** A second node of the machine finds the usual port taken, and gets another one. */
async function listenByDefault(app: App): Promise<Server> {
  try {
    return await listenOn(adminListenDefault, app, 'all')
  } catch (error) {
    if (!(error instanceof ClustorError) || error.fields.errno !== 'EADDRINUSE') throw error
    return listenOn('127.0.0.1:0', app, 'all')
  }
}

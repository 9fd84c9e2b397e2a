import type { Server, Socket } from 'node:net'
import { HttpDrain, SharedPort } from 'clustor/service'
import type { DiskRecovery } from 'clustor/service'
import type { FastifyInstance } from 'fastify'
import type { Config } from '../config/config.js'
import { credentialsOf, listenerTls } from '../config/credentials.js'
import type { Services } from '../services.js'
import { createProbes } from './http.js'
import { listen } from './listen.js'
import { PostgresClients } from './postgres.js'

const idleMsMax = 60_000

/** The ports for health, metrics and SQL. They open first, so that a node which waits for its cluster is not taken for dead. */
export class ProbePorts {
  /** Health and SQL. */
  readonly front: Server
  readonly #metrics: Server
  readonly #http: FastifyInstance
  readonly #config: Config
  readonly #drain = new HttpDrain()
  #services: Services | null = null

  constructor(config: Config, recovery: Pick<DiskRecovery, 'error'>) {
    const services = (): Services | null => this.#services
    this.#config = config
    this.#http = createProbes(services, () => recovery.error, this.#drain)
    const postgres = new PostgresClients(services)
    const port = {
      credentials: credentialsOf(config),
      tls: listenerTls(config),
      onHttp: (socket: Socket) => {
        // An HTTP server that does not listen itself enforces no deadlines.
        socket.setTimeout(idleMsMax, () => socket.destroy())
        this.#http.server.emit('connection', socket)
      },
    }
    this.front = new SharedPort({ ...port, onPostgres: postgres.accept.bind(postgres) }).server
    this.#metrics = new SharedPort(port).server
    this.#drain.watch(this.front)
    this.#drain.watch(this.#metrics)
  }

  async listen(): Promise<{ readonly front: string; readonly metrics: string }> {
    const { server, telemetry } = this.#config
    await this.#http.ready()
    return {
      front: await listen(this.front, 'server.http_address', server.http_address),
      metrics: await listen(this.#metrics, 'telemetry.metrics_address', telemetry.metrics_address),
    }
  }

  /** @param services null while the node rejoins its cluster. */
  serve(services: Services | null): void {
    this.#services = services
  }

  close(): Promise<void> {
    return this.#drain.close()
  }
}

import type { Server } from 'node:net'
import type { FastifyInstance } from 'fastify'
import type { Config } from '../config/config.js'
import { readTls } from '../config/tls.js'
import type { Services } from '../services.js'
import { createFront } from './front.js'
import { createProbes } from './http.js'
import { listen } from './listen.js'
import { PostgresClients } from './postgres.js'

/** The ports for health, metrics and SQL. They open first, so that a node which waits for its cluster is not taken for dead. */
export class ProbePorts {
  /** Health and SQL. */
  readonly front: Server
  readonly #metrics: Server
  readonly #http: FastifyInstance
  readonly #config: Config
  #services: Services | null = null

  constructor(config: Config) {
    const tls = readTls(config)
    const services = (): Services | null => this.#services
    this.#config = config
    this.#http = createProbes(services)
    this.front = createFront(tls, this.#http.server, new PostgresClients(services))
    this.#metrics = createFront(tls, this.#http.server, null)
  }

  async listen(): Promise<{ readonly front: string; readonly metrics: string }> {
    const { server, telemetry } = this.#config
    await this.#http.ready()
    return {
      front: await listen(this.front, 'server.http_address', server.http_address),
      metrics: await listen(this.#metrics, 'telemetry.metrics_address', telemetry.metrics_address),
    }
  }

  serve(services: Services): void {
    this.#services = services
  }

  close(): void {
    this.front.close()
    this.#metrics.close()
  }
}

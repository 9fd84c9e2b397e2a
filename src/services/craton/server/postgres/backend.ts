import { hash } from 'node:crypto'
import type { Known } from '../../sql/lazy-tables.js'
import { Signal } from '../../store/signal.js'
import type { Backend, Location, SqlConnection } from '../tables/backend.js'
import type { Host } from '../tables/host.js'
import type { Logger } from '../telemetry/log.js'
import { PostgresCluster } from './cluster.js'
import { ServerConnection } from './connection.js'
import { ServerHost, serverSetupSql } from './host.js'
import { WirePool } from './wire-pool.js'

/** Statements over HTTP that run at a time, each on a connection. */
const singlesMax = 16
const layout = hash('sha256', serverSetupSql)

/** Tables on a PostgreSQL server: a database and two roles for each tenant, and a connection for each client session. */
export class ServerBackend implements Backend {
  /** Each may have a connection of its owner. */
  readonly openMax = 32
  readonly whenFull = `the tables of ${this.openMax} tenants are catching up with the log; try again`
  readonly #cluster: PostgresCluster
  readonly #logger: Logger
  readonly #known = new Map<string, Known>()
  readonly #ofSessions: WirePool
  readonly #ofSingles: WirePool
  readonly #singleEnded = new Signal()
  #singles = 0

  constructor(url: string, node: string, logger: Logger) {
    this.#cluster = new PostgresCluster(url, node, logger)
    this.#logger = logger
    this.#ofSessions = new WirePool(this.#cluster, 0)
    this.#ofSingles = new WirePool(this.#cluster, singlesMax / 2)
  }

  get fault(): string | null {
    return this.#cluster.fault
  }

  version(): Promise<string> {
    return this.#cluster.version()
  }

  async start(location: Location): Promise<Host> {
    await this.#cluster.version()
    const parts = { cluster: this.#cluster, known: this.#known, logger: this.#logger }
    return new ServerHost({ ...location, generation: location.generation + layout }, parts)
  }

  async sweep(tenant: number, kept: () => Promise<string[]>): Promise<void> {
    const names = async (): Promise<string[]> =>
      (await kept()).map((generation) => this.#cluster.databaseName(tenant, generation + layout))
    for (const name of await this.#cluster.dropOthers(tenant, names)) this.#known.delete(name)
  }

  connect(isSession: boolean): SqlConnection {
    if (isSession) return new ServerConnection(this.#cluster, this.#ofSessions)
    const connection = new ServerConnection(this.#cluster, this.#ofSingles)
    const read = connection.read.bind(connection)
    connection.read = async (use, ...rest) => {
      // It waits for its tables before it takes a place, so that one tenant's replay holds up no other.
      await use(() => Promise.resolve())
      while (this.#singles >= singlesMax) await this.#singleEnded.next()
      this.#singles += 1
      try {
        return await read(use, ...rest)
      } finally {
        connection.close()
        this.#singles -= 1
        this.#singleEnded.notify()
      }
    }
    return connection
  }

  close(): Promise<void> {
    this.#cluster.close()
    return Promise.resolve()
  }
}

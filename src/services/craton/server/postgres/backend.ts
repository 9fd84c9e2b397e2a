import { hash } from 'node:crypto'
import type { Known } from '../../sql/lazy-tables.js'
import type { Backend, DatabaseUse, Location, SqlConnection } from '../tables/backend.js'
import type { Host } from '../tables/host.js'
import type { Logger } from '../telemetry/log.js'
import { PostgresCluster } from './cluster.js'
import { ServerConnection } from './connection.js'
import type { DatabaseOwner } from './database-names.js'
import { nodesByPrefix, prefixOf } from './database-names.js'
import { ServerHost, serverSetupSql } from './host.js'
import { noteServer } from './used-servers.js'
import { WirePool } from './wire-pool.js'

const layout = hash('sha256', serverSetupSql)

interface ServerParts extends DatabaseOwner {
  readonly dataDirectory: string
  readonly logger: Logger
}

/** Tables on a PostgreSQL server: a database and two roles for each tenant, and a share of the connections. */
export class ServerBackend implements Backend {
  /** Each may have a connection of its owner. */
  readonly openMax = 32
  readonly whenFull = `the tables of ${this.openMax} tenants are catching up with the log; try again`
  readonly #cluster: PostgresCluster
  readonly #owner: DatabaseOwner
  readonly #prefix: string
  readonly #dataDirectory: string
  readonly #logger: Logger
  readonly #known = new Map<string, Known>()
  readonly #pool: WirePool
  #nodesByPrefix: ReadonlyMap<string, number> | null = null

  constructor(url: string, { dataDirectory, logger, ...owner }: ServerParts) {
    this.#owner = owner
    this.#prefix = prefixOf(owner)
    this.#dataDirectory = dataDirectory
    this.#cluster = new PostgresCluster(url, this.#prefix, logger)
    this.#logger = logger
    this.#pool = new WirePool(this.#cluster)
  }

  get fault(): string | null {
    return this.#cluster.fault
  }

  get connectionLimits(): readonly string[] {
    return this.#pool.limits
  }

  get place(): string {
    return this.#cluster.place
  }

  version(): Promise<string> {
    return this.#cluster.version()
  }

  async start(location: Location): Promise<Host> {
    await this.#cluster.version()
    noteServer(this.#dataDirectory, this.place)
    const parts = { cluster: this.#cluster, known: this.#known, logger: this.#logger }
    return new ServerHost({ ...location, generation: location.generation + layout }, parts)
  }

  copy(from: Location, { tenant, generation }: Location, key: Buffer): Promise<void> {
    const source = this.#cluster.databaseName(tenant, from.generation + layout)
    return this.#cluster.copy(source, this.#cluster.loginsOf(tenant, generation + layout, key))
  }

  async sweep(tenant: number, kept: () => Promise<string[]>): Promise<void> {
    const found = await this.#cluster.databases()
    const names = (await kept()).map((each) => this.#cluster.databaseName(tenant, each + layout))
    for (const database of found) {
      if (database.prefix !== this.#prefix || database.tenant !== tenant) continue
      if (names.includes(database.name)) continue
      await this.#cluster.drop(database)
      this.#known.delete(database.name)
    }
  }

  async dropAbandoned(isInUse: (database: DatabaseUse) => boolean): Promise<void> {
    const nodes = (this.#nodesByPrefix ??= nodesByPrefix(this.#owner.log))
    for (const database of await this.#cluster.databases()) {
      const nodeId = nodes.get(database.prefix)
      if (nodeId === undefined) continue
      const isRenamed = nodeId === this.#owner.nodeId && database.prefix !== this.#prefix
      if (isRenamed || !isInUse({ nodeId, tenant: database.tenant }))
        await this.#cluster.drop(database)
    }
    await this.#cluster.dropRoles((tenant) => !isInUse({ nodeId: this.#owner.nodeId, tenant }))
  }

  connect(): SqlConnection {
    return new ServerConnection(this.#cluster, this.#pool)
  }

  close(): Promise<void> {
    this.#cluster.close()
    return Promise.resolve()
  }
}

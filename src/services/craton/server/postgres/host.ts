import type pg from 'pg'
import { CratonError } from '../../core/errors.js'
import type { Engine } from '../../sql/database.js'
import { isSqlError, selectValue, toSqlFailure } from '../../sql/database.js'
import { openEra } from '../../sql/eras.js'
import type { Known } from '../../sql/lazy-tables.js'
import { LazyTables } from '../../sql/lazy-tables.js'
import type { Reply, Request } from '../../sql/messages.js'
import { readerSetupSql } from '../../sql/reading.js'
import { setupSql } from '../../sql/setup.js'
import { TenantDatabase } from '../../sql/tenant-database.js'
import type { Location } from '../tables/backend.js'
import type { Host } from '../tables/host.js'
import { DatabaseEnded } from '../tables/database.js'
import type { Logger } from '../telemetry/log.js'
import type { Logins, PostgresCluster } from './cluster.js'
import { disconnect } from './cluster.js'
import { engineOf } from './engine.js'

export interface HostParts {
  readonly cluster: PostgresCluster
  /** Of the closed databases, by their names. */
  readonly known: Map<string, Known>
  readonly logger: Logger
}

/** How long a migration waits for the transactions of clients before it ends them, as a standby of PostgreSQL does. */
const blockedMsMax = 5000

/** The layout of a new database; part of its name, so that another version of craton builds its own. */
export const serverSetupSql = `
REVOKE ALL ON SCHEMA public FROM PUBLIC;
GRANT USAGE ON SCHEMA public TO PUBLIC;
ALTER DEFAULT PRIVILEGES GRANT USAGE ON SCHEMAS TO PUBLIC;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC;
ALTER DEFAULT PRIVILEGES GRANT SELECT ON SEQUENCES TO PUBLIC;
${setupSql};
${readerSetupSql}`

/** Whether a connection failed because its database or role is gone. */
export const isMissing = (error: unknown): boolean =>
  isSqlError(error) && /^(3D|28)/.test(error.code)

/** A tenant's database on a server. The owner connects only when there is something to write, so an idle tenant costs nothing. */
export class ServerHost implements Host {
  readonly generation: string
  readonly ended: Promise<void>
  readonly #tenant: number
  readonly #name: string
  readonly #parts: HostParts
  #key: Buffer = Buffer.alloc(0)
  #client: pg.Client | null = null
  readonly #tables: LazyTables
  #engine: Engine | null = null
  #reason: CratonError | null = null
  #end: () => void = () => undefined

  constructor({ tenant, generation }: Location, parts: HostParts) {
    this.generation = generation
    this.#tenant = tenant
    this.#name = parts.cluster.databaseName(tenant, generation)
    this.#parts = parts
    this.#tables = new LazyTables(() => this.#open(), parts.known.get(this.#name) ?? null)
    parts.known.delete(this.#name)
    this.ended = new Promise((resolve) => {
      this.#end = resolve
    })
  }

  get logins(): Logins {
    return this.#parts.cluster.loginsOf(this.#tenant, this.generation, this.#key)
  }

  /** The position that the database itself has noted. */
  get stored(): number {
    return this.#tables.known?.progress.position ?? -1
  }

  async exchange(request: Request): Promise<Reply | null> {
    const timer = setInterval(() => {
      this.#parts.cluster.unblock(this.logins).catch(() => undefined)
    }, blockedMsMax)
    try {
      return this.#reason === null ? { value: await this.#answer(request) } : null
    } catch (error) {
      const isRefusal =
        error instanceof CratonError
          ? error.code !== 'unavailable'
          : isSqlError(error) && !/^(08|40|57|53300)/.test(error.code)
      if (this.#reason === null && this.#client !== null && isRefusal) {
        const { code, message, fields } = toSqlFailure(error as Error)
        return { failure: { code, message, fields } }
      }
      this.lose(error)
      return null
    } finally {
      clearInterval(timer)
    }
  }

  whyEnded(): CratonError {
    return this.#reason ?? new DatabaseEnded(this.#tenant)
  }

  release(): void {
    const { known } = this.#tables
    if (this.#reason === null && known !== null) this.#parts.known.set(this.#name, known)
    this.kill()
  }

  kill(): void {
    this.#reason ??= new DatabaseEnded(this.#tenant)
    if (this.#client !== null) disconnect(this.#client)
    this.#end()
  }

  /** Ends the host, so that the next one looks at what the server really has. */
  lose(cause: unknown): void {
    if (this.#reason !== null) return
    this.kill()
    this.#reason = new DatabaseEnded(this.#tenant, this.#parts.cluster.unavailable(cause).message)
  }

  async #answer(request: Request): Promise<unknown> {
    if (request.kind === 'close' || request.kind === 'read') return null
    if (request.kind === 'open') {
      this.#key = request.key
      return this.#tables.progress()
    }
    if (request.kind !== 'era') return this.#tables.answer(request)
    await this.#tables.wake()
    return this.#engine === null ? null : openEra(this.#engine, request.position)
  }

  async #open(): Promise<TenantDatabase> {
    const { cluster, logger } = this.#parts
    const { logins } = this
    const client = await cluster.connect(logins.owner).catch(async (error: unknown) => {
      if (!isMissing(error)) throw error
      await cluster.provision(logins)
      return cluster.connect(logins.owner)
    })
    this.#client = client.on('error', (error) => {
      this.lose(error)
    })
    if (this.#reason !== null) this.kill()
    const engine = engineOf(client, (message) => {
      logger.warn({ tenant: this.#tenant }, message)
    })
    if (await selectValue<boolean>(engine, `to_regnamespace('craton') IS NULL`)) {
      await engine.exec(`REVOKE ALL ON DATABASE ${this.#name} FROM PUBLIC;
        GRANT CONNECT ON DATABASE ${this.#name} TO ${logins.reader.user}; ${serverSetupSql}`)
    }
    this.#engine = engine
    return TenantDatabase.open(engine, this.#key)
  }
}

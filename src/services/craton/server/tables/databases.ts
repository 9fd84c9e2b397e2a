import path from 'node:path'
import type { ErasureReport } from '../../core/erasure-report.js'
import { CratonError } from '../../core/errors.js'
import { logNameOf } from '../../core/origin.js'
import { isTenantErased, originOf, readHead, readTenant } from '../../core/state.js'
import type { Answers, PlannedErasure, Request, Stop } from '../../sql/messages.js'
import { migrationStream } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import { Signal } from '../../store/signal.js'
import type { Members } from '../cluster/members.js'
import type { Config } from '../config/config.js'
import type { Tenants } from '../events/tenants.js'
import { tenantErased } from '../events/tenants.js'
import type { Logger } from '../telemetry/log.js'
import { ServerBackend } from '../postgres/backend.js'
import { describeFormerServers } from '../postgres/used-servers.js'
import type { Backend } from './backend.js'
import type { Database, Limits } from './database.js'
import { DatabaseEnded } from './database.js'
import { DirectoryStore, tenantsIn } from './directory-store.js'
import { EmbeddedBackend } from './embedded-backend.js'
import type { FailedMigrations } from './failed-migrations.js'
import { FailedMigrationsFile } from './failed-migrations.js'
import { readErased } from './feed.js'
import { TenantTables } from './tenant-tables.js'
import type { EventIndex } from '../events/event-index.js'

const waitMsDefault = 60_000
const attemptsMax = 3
/** A request waits so long for a busy database without cursors, before it closes an idle one that has some. */
const cursorGraceMs = 5000
const evictionsWindowMs = 600_000

interface DatabasesParts {
  readonly config: Config
  readonly tenants: Tenants
  readonly log: EventLog
  readonly index: EventIndex
  readonly logger: Logger
  readonly members: Members
}

interface AskOptions extends Limits {
  /** The tables must show the log up to here. */
  readonly position?: number
  /** How long they may take to open and to get there. */
  readonly waitMsMax?: number
  /** No table may be in a backfill. */
  readonly isWhole?: boolean
}

/** The tables of all tenants. Each open database takes memory or a connection, so those asked longest ago are closed, and those with cursors last. */
export class Databases {
  readonly backend: Backend
  readonly #parts: DatabasesParts
  readonly #tables = new Map<number, TenantTables>()
  /** Those that may be open, the one asked longest ago first, with the number of their requests under way. */
  readonly #admitted = new Map<TenantTables, { requests: number }>()
  readonly #released = new Signal()
  readonly #failedMigrations: FailedMigrationsFile
  /** Tenants whose tables are being opened to see whether a failed migration is resolved. */
  readonly #checked = new Set<number>()
  #evictedAtMs: number[] = []
  #isClosed = false

  constructor(parts: DatabasesParts) {
    this.#parts = parts
    const { config, log, logger, tenants } = parts
    const { postgres_url: url, cache_size: cacheBytes } = config.projections
    this.#failedMigrations = new FailedMigrationsFile(this.#directory)
    this.backend =
      url === ''
        ? new EmbeddedBackend({
            directory: this.#directory,
            cacheBytes,
            logger,
            nameOf: (id) => databaseName(tenants.get(id)),
          })
        : new ServerBackend(url, {
            log: logNameOf(originOf(log.state)),
            nodeId: config.server.node_id,
            dataDirectory: config.storage.data_dir,
            logger,
          })
  }

  /** How often in the last ten minutes an embedded database was closed to make room for another. */
  get evictions(): number {
    this.#evictedAtMs = this.#evictedAtMs.filter((ms) => ms > Date.now() - evictionsWindowMs)
    return this.#evictedAtMs.length
  }

  /** Those that follow the log. */
  opened(): Database[] {
    return [...this.#tables.values()].flatMap(({ current }) => current ?? [])
  }

  /** The migrations that have failed on this node, until one of the same name is applied. */
  failedMigrations(): readonly FailedMigrations[] {
    for (const database of this.opened()) this.#failedMigrations.note(database)
    const { all } = this.#failedMigrations
    for (const failed of all) {
      // Tables that cannot be opened are reported by themselves.
      this.#checkAgain(failed).catch(() => undefined)
    }
    return all
  }

  /** @throws what the database refuses; unavailable. */
  ask<Asked extends Request>(
    tenant: number,
    request: Asked,
    options: AskOptions = {},
  ): Promise<Answers[Asked['kind']]> {
    return this.use(tenant, options, (database) => database.ask(request, options))
  }

  /** Runs work on a tenant's live database, and again if that ends in between. */
  use<Value>(
    tenant: number,
    { position = -1, waitMsMax = waitMsDefault, isWhole = false, relations = [] }: AskOptions,
    work: (database: Database) => Promise<Value>,
  ): Promise<Value> {
    const deadlineMs = Date.now() + waitMsMax
    return this.#use(tenant, deadlineMs, async (tables) => {
      const database = await tables.open()
      await database.reach(position, deadlineMs)
      await database.backfilled(isWhole ? null : relations, deadlineMs)
      return work(database)
    })
  }

  /** Makes all tables of a tenant again from the log, while the old ones answer. */
  rebuild(tenant: number): Promise<void> {
    return this.#use(tenant, Date.now() + waitMsDefault, (tables) => tables.rebuild())
  }

  /** Rebuilds the tables that still show erased events, while they answer, and drops the databases that nobody rebuilds.
   *  @throws unavailable naming what is left, when that must be tried again. */
  async dropErased(): Promise<void> {
    await this.#dropErasedTenants()
    for (const { id } of this.#parts.tenants.list()) {
      const tables = this.#of(id)
      if (!(await tables.hasErased())) continue
      try {
        await this.#use(id, Date.now() + waitMsDefault, () => tables.removeErased())
      } catch (error) {
        if (this.#isClosed) throw error
        const message = `Tables were deleted, since they could not be rebuilt after an erasure: ${(error as Error).message}`
        await tables.discard()
        this.#parts.logger.warn({ tenant: id }, message)
      }
    }
    await this.#dropAbandoned()
  }

  /** The tables that are stopped once they show the log up to a position. @throws unavailable. */
  stopped(tenant: number, position: number, waitMsMax: number): Promise<readonly Stop[]> {
    const deadlineMs = Date.now() + waitMsMax
    return this.#use(tenant, deadlineMs, async (tables) => {
      const database = await tables.open()
      await database.reach(position, deadlineMs)
      return database.stopped
    })
  }

  /** What erasing a stream would change. */
  preview(tenant: number, planned: PlannedErasure): Promise<ErasureReport> {
    return this.#use(tenant, Date.now() + waitMsDefault, (tables) => tables.preview(planned))
  }

  /** What the erasure at a position changed in the tables of this node, if that is known. */
  reportOf(tenant: number, position: number): ErasureReport | null {
    return this.#tables.get(tenant)?.reportOf(position) ?? null
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#tables.values()].map((tables) => tables.end()))
    await this.backend.close()
  }

  get #directory(): string {
    return path.resolve(this.#parts.config.storage.data_dir, 'projections')
  }

  /** Closed tables do not follow the log, so they would never see the migration that resolves a failure. */
  async #checkAgain({ tenant, position }: FailedMigrations): Promise<void> {
    const { log, tenants } = this.#parts
    const stream = (await tenants.keys(tenant)).streamId(migrationStream)
    const last = readHead(log.state, tenant, stream)?.position ?? -1
    if (last <= position || this.#checked.has(tenant)) return
    this.#checked.add(tenant)
    await this.use(tenant, { position: last }, () => Promise.resolve()).finally(() =>
      this.#checked.delete(tenant),
    )
  }

  async #dropErasedTenants(): Promise<void> {
    for (const tenant of new Set([...this.#tables.keys(), ...tenantsIn(this.#directory)])) {
      if (!isTenantErased(this.#parts.log.state, tenant)) continue
      const tables = this.#of(tenant)
      await tables.destroy()
      this.#failedMigrations.note({ tenant, position: Infinity, failedMigrations: [] })
      this.#admitted.delete(tables)
      this.#tables.delete(tenant)
    }
  }

  /** A recovery leaves the databases of tenants that the backup lacks, and of nodes that the cluster goes on without. */
  async #dropAbandoned(): Promise<void> {
    const { config, log, members } = this.#parts
    await this.backend.dropAbandoned(({ nodeId, tenant }) => {
      log.requireInstalled()
      return nodeId === members.self.id
        ? readTenant(log.state, tenant) !== null
        : members.others.some(({ id }) => id === nodeId)
    })
    const former = describeFormerServers(config.storage.data_dir, this.backend.place)
    if (former.length > 0) throw new CratonError('unavailable', former.join('; '))
  }

  async #use<Value>(
    tenant: number,
    deadlineMs: number,
    work: (tables: TenantTables) => Promise<Value>,
  ): Promise<Value> {
    // A session can outlive its tenant.
    if (isTenantErased(this.#parts.log.state, tenant)) throw tenantErased(tenant)
    const tables = this.#of(tenant)
    await this.#closeOvergrown(tables)
    const graceEndMs = Math.min(deadlineMs, Date.now() + cursorGraceMs)
    while (!this.#admitted.has(tables) && this.#admitted.size >= this.backend.openMax)
      await this.#makeRoom(graceEndMs, deadlineMs)
    const use = this.#admitted.get(tables) ?? { requests: 0 }
    this.#admitted.delete(tables)
    this.#admitted.set(tables, use)
    use.requests += 1
    try {
      for (let attempt = 1; !this.#isClosed; attempt += 1) {
        try {
          return await work(tables)
        } catch (error) {
          if (!(error instanceof DatabaseEnded) || attempt === attemptsMax) throw error
        }
      }
      throw new DatabaseEnded(tenant)
    } finally {
      use.requests -= 1
      this.#released.notify()
      if (tables.current !== null) this.#failedMigrations.note(tables.current)
    }
  }

  async #makeRoom(graceEndMs: number, deadlineMs: number): Promise<void> {
    const all = [...this.#admitted]
    const withoutCursors = all.filter(([{ current }]) => !hasCursors(current))
    const sparesCursors = withoutCursors.length > 0 && Date.now() < graceEndMs
    const candidates = sparesCursors ? withoutCursors : [...withoutCursors, ...all]
    const [idle] = candidates.find(([, { requests }]) => requests === 0) ?? []
    if (idle !== undefined) await this.#evict(idle)
    else if (Date.now() < deadlineMs) await this.#released.next(1000)
    else throw new CratonError('unavailable', this.backend.whenFull)
  }

  /** While the open databases fill more slots than there are, closes the idle ones that have grown. They are small when they open again. */
  async #closeOvergrown(asked: TenantTables): Promise<void> {
    const all = [...this.#admitted.keys()]
    const filled = (): number => all.reduce((sum, { current }) => sum + slotsOf(current), 0)
    for (const tables of all) {
      if (tables === asked || slotsOf(tables.current) <= 1 || hasCursors(tables.current)) continue
      if (this.#admitted.get(tables)?.requests !== 0 || filled() <= this.backend.openMax) continue
      await this.#evict(tables)
    }
  }

  #evict(tables: TenantTables): Promise<void> {
    this.#admitted.delete(tables)
    if (this.backend instanceof EmbeddedBackend)
      this.#evictedAtMs = [...this.#evictedAtMs.slice(-999), Date.now()]
    return tables.close()
  }

  #of(tenant: number): TenantTables {
    const { tenants, log, index, logger } = this.#parts
    const tables =
      this.#tables.get(tenant) ??
      new TenantTables({
        tenant,
        log,
        logger,
        readErased: async (after) =>
          readErased({ log, index, tenant }, await tenants.keys(tenant), after),
        store: new DirectoryStore(this.#directory, {
          tenant,
          log,
          logger,
          index,
          backend: this.backend,
          key: () => tenants.rawKey(tenant),
        }),
      })
    this.#tables.set(tenant, tables)
    return tables
  }
}

const hasCursors = (database: Database | null): boolean => (database?.cursors.size ?? 0) > 0

const slotsOf = (database: Database | null): number =>
  database === null ? 0 : (database.host.slots ?? 1)

/** The tenant's name, if PostgreSQL takes it as that of a database. */
const databaseName = ({ id, name }: { id: number; name: string }): string =>
  /^\w[\w.-]{0,62}$/.test(name) ? name : String(id)

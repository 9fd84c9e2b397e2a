import { createHmac } from 'node:crypto'
import pg from 'pg'
import { CratonError } from '../../core/errors.js'
import { isSqlError } from '../../sql/database.js'
import { literal } from '../../sql/quoting.js'
import { Turns } from '../../store/turns.js'
import type { Logger } from '../telemetry/log.js'
import type { NamedDatabase } from './database-names.js'
import { databaseName, parseDatabaseName } from './database-names.js'

/** A role of a tenant, and the database that it connects to. */
export interface Login {
  readonly database: string
  readonly user: string
  readonly password: string
}

export interface Logins {
  readonly owner: Login
  readonly reader: Login
}

const versionMin = 15
const probeEveryMs = 2000
const answerMsMax = 10_000

/** Rules must give the same rows as in PGlite, whatever the server's defaults. What a crash loses is taken from the log again. With JIT,
 *  a projection takes ten times as long. */
const sessionOptions = [
  'jit=off',
  'synchronous_commit=off',
  'timezone=UTC',
  'datestyle=ISO,MDY',
  'intervalstyle=postgres',
  'search_path=public',
  'extra_float_digits=1',
  'bytea_output=hex',
  'standard_conforming_strings=on',
  'default_transaction_isolation=read\\ committed',
  'statement_timeout=0',
  'lock_timeout=0',
  'idle_session_timeout=0',
  'idle_in_transaction_session_timeout=0',
  'client_connection_check_interval=1000',
]

/** `bigint` is a number, as in PGlite. */
export const types = new pg.TypeOverrides()
types.setTypeParser(pg.types.builtins.INT8, Number)

/** The PostgreSQL server of `projections.postgres_url`, and the roles and databases that this node has on it. One connection stays open:
 *  it tells whether the server is there, and holds a lock that keeps a copy of this node away from the same databases. */
export class PostgresCluster {
  /** Why the server cannot be used; null when it can. */
  fault: string | null = null
  /** The connections that the server allows roles without superuser rights; known once it has answered. */
  connectionsMax = 0
  readonly #url: URL
  readonly #prefix: string
  readonly #logger: Logger
  readonly #clients = new Set<pg.Client>()
  readonly #leaseTurns = new Turns()
  readonly #changes = new Turns()
  readonly #probe: NodeJS.Timeout
  #lease: Promise<{ client: pg.Client; version: string }> | null = null
  #isClosed = false

  /** @param prefix of this node's databases and roles. */
  constructor(url: string, prefix: string, logger: Logger) {
    this.#url = new URL(url)
    this.#prefix = prefix
    this.#logger = logger
    const probe = (): void => {
      this.#ask('SELECT').catch(() => undefined)
    }
    this.#probe = setInterval(probe, probeEveryMs)
    probe()
  }

  /** Names this node's databases and their server, without a password. */
  get place(): string {
    return `the databases ${this.#prefix}_* on ${this.#host}`
  }

  /** @throws unavailable. */
  async version(): Promise<string> {
    return (await this.#leased()).version
  }

  databaseName(tenant: number, generation: string): string {
    return databaseName(this.#prefix, tenant, generation)
  }

  /** Passwords derive from the tenant's key, so none is stored. */
  loginsOf(tenant: number, generation: string, key: Buffer): Logins {
    const login = (role: string): Login => {
      const user = `${this.#prefix}_${tenant}_${role}`
      const password = createHmac('sha256', key).update(`postgres ${user}`).digest('hex')
      return { database: this.databaseName(tenant, generation), user, password }
    }
    return { owner: login('owner'), reader: login('reader') }
  }

  /** @throws PostgreSQL's error, or that of the network. */
  async connect(login: Login | null): Promise<pg.Client> {
    if (this.#isClosed) throw new Error('the node is stopping')
    const url = new URL(this.#url)
    if (login !== null) {
      url.pathname = login.database
      url.searchParams.set('user', login.user)
      url.searchParams.set('password', login.password)
    }
    const options = [
      url.searchParams.get('options') ?? '',
      ...sessionOptions.map((each) => `-c ${each}`),
    ]
    url.searchParams.set('options', options.join(' '))
    const client = new pg.Client({
      connectionString: url.href,
      application_name: 'craton',
      connectionTimeoutMillis: answerMsMax,
      keepAlive: true,
      types,
    })
    client
      .on('error', () => {
        disconnect(client)
      })
      .once('end', () => this.#clients.delete(client))
    this.#clients.add(client)
    await client.connect().catch((error: unknown) => {
      disconnect(client)
      throw error
    })
    return client
  }

  /** Creates what is missing of a tenant's roles and database. @throws unavailable. */
  provision({ owner, reader }: Logins): Promise<void> {
    return this.#change(async (client) => {
      for (const { user, password } of [owner, reader]) {
        const { rowCount } = await client.query('SELECT FROM pg_roles WHERE rolname = $1', [user])
        await client.query(`${rowCount === 0 ? 'CREATE' : 'ALTER'} ROLE ${user} LOGIN PASSWORD ${literal(password)};
          GRANT ${user} TO CURRENT_USER`)
      }
      const { rowCount } = await client.query('SELECT FROM pg_database WHERE datname = $1', [
        owner.database,
      ])
      if (rowCount !== 0) return
      // Texts sort by code point, as in PGlite.
      const create = `CREATE DATABASE ${owner.database} OWNER ${owner.user} TEMPLATE template0 ENCODING 'UTF8' LOCALE_PROVIDER libc LC_COLLATE 'C'`
      await client.query(`${create} LC_CTYPE 'C.UTF-8'`).catch((error: unknown) => {
        if (isSqlError(error) && error.code === '42809') return client.query(create)
        throw error
      })
    })
  }

  /** Copies a database. PostgreSQL needs it unused, so the connections of clients are ended. @throws unavailable. */
  copy(source: string, { owner, reader }: Logins): Promise<void> {
    return this.#change(async (client) => {
      await client.query(
        'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = $1 AND usename = $2',
        [source, reader.user],
      )
      // The default strategy would write the erased rows into the server's WAL once more.
      await client.query(
        `CREATE DATABASE ${owner.database} OWNER ${owner.user} TEMPLATE ${source} STRATEGY FILE_COPY ALLOW_CONNECTIONS false`,
      )
      await client.query(`REVOKE ALL ON DATABASE ${owner.database} FROM PUBLIC;
        GRANT CONNECT ON DATABASE ${owner.database} TO ${reader.user};
        ALTER DATABASE ${owner.database} ALLOW_CONNECTIONS true`)
    })
  }

  /** The databases of craton on the server, whichever node's they are. @throws unavailable. */
  async databases(): Promise<NamedDatabase[]> {
    const rows = await this.#ask<{ name: string }>(
      "SELECT datname::text AS name FROM pg_database WHERE datname ~ '^craton_'",
    )
    return rows.flatMap(({ name }) => parseDatabaseName(name) ?? [])
  }

  /** @throws unavailable, also for another node's database while that node is connected. */
  drop({ name, prefix }: NamedDatabase): Promise<void> {
    return this.#change(async (client) => {
      const lock = 'SELECT WHERE pg_try_advisory_lock(hashtextextended($1, 0))'
      if (prefix !== this.#prefix && (await client.query(lock, [prefix])).rowCount === 0) {
        const message = `a node that is not in this cluster uses the database ${name} on ${this.#host}; stop that node`
        throw new CratonError('unavailable', message)
      }
      await client.query(`DROP DATABASE IF EXISTS ${name} WITH (FORCE)`).catch((error: unknown) => {
        const message = `the database ${name} on ${this.#host} cannot be dropped: ${(error as Error).message}`
        throw new CratonError('unavailable', message)
      })
    })
  }

  /** Drops this node's roles of tenants that are gone. They hold no data, so one that cannot be dropped is only logged. */
  async dropRoles(isGone: (tenant: number) => boolean): Promise<void> {
    const roles = await this.#ask<{ name: string; tenant: string }>(
      'SELECT rolname::text AS name, substring(rolname FROM $1::text) AS tenant FROM pg_roles WHERE rolname ~ $1',
      [`^${this.#prefix}_(\\d+)_(?:owner|reader)$`],
    )
    for (const { name } of roles.filter(({ tenant }) => isGone(Number(tenant)))) {
      await this.#ask(`DROP ROLE IF EXISTS ${name}`).catch((error: unknown) => {
        this.#logger.warn(
          { role: name, problem: (error as Error).message },
          'An unused role was not dropped',
        )
      })
    }
  }

  async cancel(pid: number): Promise<void> {
    await this.#ask('SELECT pg_cancel_backend($1)', [pid])
  }

  /** Ends the connections of clients whose locks the owner waits for. */
  async unblock({ owner, reader }: Logins): Promise<void> {
    await this.#ask(
      `SELECT pg_terminate_backend(r.pid) FROM pg_stat_activity o JOIN pg_stat_activity r ON r.pid = ANY (pg_blocking_pids(o.pid))
       WHERE o.datname = $1 AND o.usename = $2 AND r.usename = $3`,
      [owner.database, owner.user, reader.user],
    )
  }

  /** The error for a client, which names the server without its password. */
  unavailable(cause: unknown): CratonError {
    if (cause instanceof CratonError) return cause
    const { message, code = '' } = cause as NodeJS.ErrnoException
    return new CratonError(
      'unavailable',
      `the PostgreSQL server of projections.postgres_url (${this.#host}) cannot be used: ${message || code}; appends go on, and the tables catch up when it can`,
    )
  }

  close(): void {
    this.#isClosed = true
    clearInterval(this.#probe)
    for (const client of this.#clients) disconnect(client)
  }

  get #host(): string {
    return this.#url.searchParams.get('host') ?? this.#url.host
  }

  /** Creating and dropping databases may take long, so it has a connection of its own. */
  #change(work: (client: pg.Client) => Promise<unknown>): Promise<void> {
    const changed = this.#changes.take(async () => {
      await this.#leased()
      const client = await this.connect(null)
      await work(client).finally(() => {
        disconnect(client)
      })
    })
    return changed.catch((error: unknown) => {
      throw this.unavailable(error)
    })
  }

  async #ask<Row extends object>(sql: string, values: unknown[] = []): Promise<Row[]> {
    const { client } = await this.#leased()
    return this.#leaseTurns.take(async () => {
      // A server that does not answer would leave every request waiting.
      const timer = setTimeout(() => {
        for (const each of this.#clients) disconnect(each)
      }, answerMsMax)
      try {
        return (await client.query<Row>(sql, values)).rows
      } catch (error) {
        throw this.unavailable(error)
      } finally {
        clearTimeout(timer)
      }
    })
  }

  #leased(): Promise<{ client: pg.Client; version: string }> {
    this.#lease ??= this.#takeLease().catch((cause: unknown) => {
      this.#lease = null
      const error = this.unavailable(cause)
      if (this.fault !== error.message && !this.#isClosed) this.#logger.error({}, error.message)
      this.fault = error.message
      throw error
    })
    return this.#lease
  }

  async #takeLease(): Promise<{ client: pg.Client; version: string }> {
    const client = await this.connect(null)
    try {
      const { rows } = await client.query<{
        version: string
        able: boolean
        locked: boolean
        room: number
      }>(
        `SELECT split_part(current_setting('server_version'), ' ', 1) AS version, rolsuper OR rolcreatedb AND rolcreaterole AS able,
           current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int AS room,
           pg_try_advisory_lock(hashtextextended($1, 0)) AS locked FROM pg_roles WHERE rolname = current_user`,
        [this.#prefix],
      )
      const { version = '', able = false, locked = false, room = 0 } = rows[0] ?? {}
      if (Number.parseInt(version) < versionMin)
        throw new Error(`it has version ${version}, and ${versionMin} or newer is needed`)
      if (!able) throw new Error('the role needs CREATEDB and CREATEROLE')
      if (!locked)
        throw new Error(
          `another node with the same cluster and id is using the databases ${this.#prefix}_*`,
        )
      client.once('end', () => (this.#lease = null))
      this.#logger.info(
        { version, databases: `${this.#prefix}_*` },
        'Connected to the PostgreSQL server',
      )
      this.fault = null
      this.connectionsMax = room
      return { client, version }
    } catch (error) {
      disconnect(client)
      throw error
    }
  }
}

/** Says goodbye, and does not wait for a server that may be gone. */
export function disconnect(client: pg.Client): void {
  const { stream } = client.connection
  if (stream.writable) stream.write(Buffer.of(0x58, 0, 0, 0, 4))
  stream.destroy()
}

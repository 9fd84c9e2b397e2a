import { randomBytes } from 'node:crypto'
import { PGlite } from '@electric-sql/pglite'
import pg from 'pg'
import { erasedMark } from '../../core/state.js'
import { TenantKeys, withSalt } from '../../keys/tenant-keys.js'
import { types } from '../../server/postgres/cluster.js'
import { engineOf as serverEngineOf } from '../../server/postgres/engine.js'
import type { Engine } from '../../sql/database.js'
import { engineOf } from '../../sql/embedded.js'
import type { Erasure, FeedRecord, Links, Progress } from '../../sql/messages.js'
import { setupSql } from '../../sql/setup.js'
import { TenantDatabase } from '../../sql/tenant-database.js'
import { Bench, isOnServer, wholeFile } from '../process/harness.js'

const key = randomBytes(32)
const file = wholeFile()
const engine = isOnServer ? await startServer() : await startEmbedded()
await engine.exec('SET timezone = UTC')

export const closeEngine = file.end

async function startEmbedded(): Promise<Engine> {
  const pglite = await PGlite.create()
  file.teardown(() => pglite.close())
  return engineOf(pglite, console.error)
}

/** As the owner of a database, who is no superuser. */
async function startServer(): Promise<Engine> {
  const server = await (await Bench.create(file)).postgres()
  await server.ask('ALTER DATABASE postgres OWNER TO craton')
  const client = new pg.Client({
    connectionString: server.url,
    types,
    options: '-c search_path=public -c timezone=UTC -c jit=off',
  })
  await client.connect()
  file.teardown(() => client.end())
  return serverEngineOf(client, console.error)
}

/** A tenant's log in memory. The event at position n has the time n days after 2026-01-01. */
export class Events {
  readonly #records: (FeedRecord & { readonly subject: string })[] = []
  readonly #erased = new Set<string>()
  erasure: Erasure | null = null

  get records(): FeedRecord[] {
    return this.#records.map((record) =>
      this.#erased.has(record.subject) ? { ...record, streamKeys: erasedMark } : record,
    )
  }

  /** @returns its position. */
  add(subject: string, type: string, data?: unknown, attributes: object = {}): number {
    const position = this.#records.length
    const time = new Date(Date.UTC(2026, 0, 1 + position)).toISOString()
    const version = this.#records.filter((record) => record.subject === subject).length + 1
    const event = {
      id: `id-${position}`,
      source: '/test',
      subject,
      type,
      time,
      data,
      ...attributes,
    }
    const stored = new TenantKeys(key).seal(null, withSalt(JSON.stringify(event)))
    this.#records.push({ subject, position, time, version, stored, streamKeys: undefined })
    return position
  }

  migrate(sql: string, more: object = { sequences: 'position' }): number {
    return this.add('$schema', 'craton.migration', {
      name: `m${this.#records.length}`,
      sql,
      ...more,
    })
  }

  erase(subject: string, stopped: Erasure['stopped'] = [], links: Links = 'rules'): void {
    this.#erased.add(subject)
    this.erasure = { position: this.add('$erasures', 'craton.erasure'), stopped, links }
  }
}

/** A tenant's database. All share one engine, so only the newest can be used. */
export class Tables {
  readonly database: TenantDatabase
  readonly #engine: Engine
  readonly #events: Events

  /** Replays the events into an empty database. @param batch records of each request. */
  static async build(events: Events, batch = 1000): Promise<Tables> {
    await engine.exec(
      `DROP SCHEMA IF EXISTS public, craton, history, feed CASCADE; CREATE SCHEMA public; ${setupSql}`,
    )
    const tables = new Tables(engine, await TenantDatabase.open(engine, key), events)
    await tables.catchUp(batch)
    return tables
  }

  private constructor(engine: Engine, database: TenantDatabase, events: Events) {
    this.#engine = engine
    this.database = database
    this.#events = events
  }

  async step(batch = 1000): Promise<Progress> {
    const { position } = this.database.progress
    const records = this.#events.records.slice(position + 1, position + 1 + batch)
    const { erasure } = this.#events
    await this.database.answer({ kind: 'take', records, upTo: position + records.length, erasure })
    return this.database.progress
  }

  async catchUp(batch = 1000): Promise<void> {
    const { position, backfilling } = await this.step(batch)
    if (position < this.#events.records.length - 1 || backfilling.length > 0)
      await this.catchUp(batch)
  }

  /** Takes the erased events out without a replay. @returns the tables that were filled again; null if only a replay will do. */
  async erase(): Promise<readonly string[] | null> {
    await this.catchUp()
    const records = this.#events.records.filter(({ streamKeys }) => streamKeys === erasedMark)
    if ((await this.database.answer({ kind: 'erase', records })) === null) return null
    const { backfilling } = this.database.progress
    await this.catchUp()
    return (await this.database.answer({ kind: 'scrub' })) === true ? backfilling.toSorted() : null
  }

  /** Each row as PostgreSQL's text of it. */
  async rows(query: string): Promise<string[]> {
    const { rows } = await this.#engine.query<{ row: string }>(
      `SELECT q::text AS row FROM (${query}) q ORDER BY 1`,
    )
    return rows.map(({ row }) => row)
  }
}

export const rule = (type: string, action: string, name = type): string =>
  `CREATE OR REPLACE RULE ${name} AS ON INSERT TO events WHERE NEW.type = '${type}' DO ALSO ${action};`

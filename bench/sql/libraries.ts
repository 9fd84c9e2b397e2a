/** The loads that go through libSQL's client and Drizzle. Those packages are not clustor's, so they come from the working directory. */
import { createRequire } from 'node:module'
import path from 'node:path'
import type * as Drizzle from 'drizzle-orm'
import type * as SqliteCore from 'drizzle-orm/sqlite-core'

import { ClustorError } from '../../src/client.js'
import type { LibsqlConfig } from '../../src/sqlite.js'
import type { Payment } from './bank.js'
import type { LibraryLoad } from './system.js'

interface Statement {
  readonly sql: string
  readonly args: readonly number[]
}

interface LibsqlClient {
  batch(statements: readonly Statement[], mode: 'write'): Promise<unknown>
  transaction(mode: 'write'): Promise<{
    execute(statement: Statement): Promise<unknown>
    commit(): Promise<void>
  }>
}

interface DrizzleDatabase {
  transaction(
    work: (tx: Record<'run' | 'execute', (query: unknown) => Promise<unknown>>) => Promise<void>,
  ): Promise<void>
}

interface Packages {
  '@libsql/client/http': { createClient(config: LibsqlConfig): LibsqlClient }
  '@prisma/adapter-pg': { PrismaPg: new (pool: object) => object }
  'drizzle-orm': typeof Drizzle
  'drizzle-orm/libsql/http': { drizzle(client: object): DrizzleDatabase }
  'drizzle-orm/sqlite-core': typeof SqliteCore
  'drizzle-orm/pg-core': Record<'pgTable' | 'integer' | 'text', unknown> & {
    serial: () => { primaryKey(): unknown }
  }
  'drizzle-orm/node-postgres': { drizzle(pool: object): DrizzleDatabase }
  pg: { Pool: new (options: object) => { end(): Promise<void> } }
}

export type Pay = (payment: Payment) => Promise<unknown>

/** @throws ERR_INVALID_ARGUMENT */
export function loadPackage<Name extends keyof Packages>(name: Name): Packages[Name] {
  try {
    return createRequire(path.resolve('package.json'))(name) as Packages[Name]
  } catch (cause) {
    const packages = name.startsWith('@prisma') ? name : '@libsql/client drizzle-orm pg'
    const message = `this load needs ${name}; run npm install ${packages} in the working directory`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  }
}

export function payThroughLibsql(load: LibraryLoad, config: LibsqlConfig): Pay {
  const client = loadPackage('@libsql/client/http').createClient(config)
  if (load === 'batch') return (payment) => client.batch(statementsOf(payment), 'write')
  if (load === 'drizzle')
    return payThroughDrizzle(
      loadPackage('drizzle-orm/libsql/http').drizzle(client),
      'run',
      statementsOf,
    )
  const count = load === 'inserts-100' ? 100 : 1_000
  return async (payment) => {
    const transaction = await client.transaction('write')
    for (let done = 0; done < count; done++) await transaction.execute(historyRow(payment))
    await transaction.commit()
  }
}

/** @param options of a pool of `pg`. */
export function payThroughPostgres(options: object): { readonly pay: Pay } & AsyncDisposable {
  const pool = new (loadPackage('pg').Pool)(options)
  const db = loadPackage('drizzle-orm/node-postgres').drizzle(pool)
  const statements = ({ aid, tid, bid, delta }: Payment): Statement[] => [
    {
      sql: 'UPDATE pgbench_accounts SET abalance = abalance + ? WHERE aid = ?',
      args: [delta, aid + 1],
    },
    { sql: 'SELECT abalance FROM pgbench_accounts WHERE aid = ?', args: [aid + 1] },
    {
      sql: 'UPDATE pgbench_tellers SET tbalance = tbalance + ? WHERE tid = ?',
      args: [delta, tid + 1],
    },
    {
      sql: 'UPDATE pgbench_branches SET bbalance = bbalance + ? WHERE bid = ?',
      args: [delta, bid + 1],
    },
    { sql: 'INSERT INTO pgbench_history VALUES (?, ?, ?, ?, now())', args: [tid, bid, aid, delta] },
  ]
  return {
    pay: payThroughDrizzle(db, 'execute', statements),
    [Symbol.asyncDispose]: () => pool.end(),
  }
}

/** @param method that runs a statement in this dialect. */
function payThroughDrizzle(
  db: DrizzleDatabase,
  method: 'run' | 'execute',
  statements: (payment: Payment) => Statement[],
): Pay {
  const { sql } = loadPackage('drizzle-orm')
  return (payment) =>
    db.transaction(async (tx) => {
      for (const each of statements(payment))
        await tx[method](sql(each.sql.split('?') as unknown as TemplateStringsArray, ...each.args))
    })
}

function statementsOf(payment: Payment): Statement[] {
  const { aid, tid, bid, delta } = payment
  return [
    { sql: 'UPDATE accounts SET balance = balance + ? WHERE id = ?', args: [delta, aid] },
    { sql: 'SELECT balance FROM accounts WHERE id = ?', args: [aid] },
    { sql: 'UPDATE tellers SET balance = balance + ? WHERE id = ?', args: [delta, tid] },
    { sql: 'UPDATE branches SET balance = balance + ? WHERE id = ?', args: [delta, bid] },
    historyRow(payment),
  ]
}

const historyRow = ({ aid, tid, bid, delta }: Payment): Statement => ({
  sql: 'INSERT INTO history VALUES (?, ?, ?, ?, ?)',
  args: [tid, bid, aid, delta, Date.now()],
})

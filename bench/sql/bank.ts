/** pgbench's tables and transactions, for each kind of definition. */
import { loadDriver } from '../../src/cli/sql/sqlite-file.js'
import { defineMachine, memory } from '../../src/index.js'
import type { CommandContext } from '../../src/index.js'
import { defineDatabase, sqlite } from '../../src/sqlite.js'
import type { ReadonlySqlDatabase, SqlDatabase, SqliteConnection } from '../../src/sqlite.js'
import { accountsPerBranch, tellersPerBranch } from './system.js'

export interface Payment {
  readonly aid: number
  readonly tid: number
  readonly bid: number
  readonly delta: number
  /** False for a simple update, which leaves tellers and branches alone. */
  readonly isTpcb: boolean
}

export function drawPayment(scale: number, isTpcb = true): Payment {
  const draw = (count: number): number => Math.floor(Math.random() * count)
  const [aid, tid] = [draw(scale * accountsPerBranch), draw(scale * tellersPerBranch)]
  return { aid, tid, bid: draw(scale), delta: draw(10_001) - 5_000, isTpcb }
}

export interface Rows {
  readonly table: 'accounts' | 'tellers' | 'branches'
  readonly from: number
  readonly count: number
}

let driver: ReturnType<typeof loadDriver> | undefined
export const connect = (path: string): SqliteConnection =>
  new (driver ??= loadDriver()).Database(path)

const sql = `
  CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INT, filler TEXT);
  CREATE TABLE tellers (id INTEGER PRIMARY KEY, balance INT, filler TEXT);
  CREATE TABLE branches (id INTEGER PRIMARY KEY, balance INT, filler TEXT);
  CREATE TABLE history (tid INT, bid INT, aid INT, delta INT, at INT)`

const balance = (db: ReadonlySqlDatabase, aid: number): number | undefined =>
  db.prepare<{ balance: number }>('SELECT balance FROM accounts WHERE id = ?').get(aid)?.balance

const commands = {
  fill(db: SqlDatabase, { table, from, count }: Rows): void {
    const ids = 'WITH RECURSIVE ids (id) AS (VALUES (?) UNION ALL SELECT id + 1 FROM ids LIMIT ?)'
    const filler = table === 'accounts' ? ' '.repeat(84) : null
    db.prepare(`${ids} INSERT INTO ${table} SELECT id, 0, ? FROM ids`).run(from, count, filler)
  },
  pay(
    db: SqlDatabase,
    { aid, tid, bid, delta, isTpcb }: Payment,
    { now }: CommandContext,
  ): number | undefined {
    db.prepare('UPDATE accounts SET balance = balance + ? WHERE id = ?').run(delta, aid)
    const result = balance(db, aid)
    if (isTpcb) {
      db.prepare('UPDATE tellers SET balance = balance + ? WHERE id = ?').run(delta, tid)
      db.prepare('UPDATE branches SET balance = balance + ? WHERE id = ?').run(delta, bid)
    }
    db.prepare('INSERT INTO history VALUES (?, ?, ?, ?, ?)').run(tid, bid, aid, delta, now)
    return result
  },
}

type Table = Map<number, { balance: number }>

function credit(table: Table, id: number, delta: number): number | undefined {
  const row = table.get(id)
  return row && (row.balance += delta)
}

export const banks = {
  database: defineDatabase({
    connect,
    migrations: [{ name: 'tables', sql }],
    rehearse: true,
    commands,
    queries: { balance },
  }),
  sqlite: defineMachine({
    storage: sqlite(connect),
    initial: (db) => db.exec(sql),
    commands,
    queries: { balance },
  }),
  memory: defineMachine({
    storage: memory(),
    initial: (): Record<Rows['table'], Table> & { history: object[] } => ({
      accounts: new Map(),
      tellers: new Map(),
      branches: new Map(),
      history: [],
    }),
    commands: {
      fill(state, { table, from, count }: Rows) {
        for (let id = from; id < from + count; id++) state[table].set(id, { balance: 0 })
      },
      pay(state, { aid, tid, bid, delta, isTpcb }: Payment, { now }) {
        if (isTpcb) {
          credit(state.tellers, tid, delta)
          credit(state.branches, bid, delta)
        }
        state.history.push({ tid, bid, aid, delta, at: now })
        return credit(state.accounts, aid, delta)
      },
    },
    queries: { balance: (state, aid: number) => state.accounts.get(aid)?.balance },
  }),
}

export type BankName = keyof typeof banks

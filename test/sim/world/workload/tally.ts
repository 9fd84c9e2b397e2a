/** The typed machine of a world, on each storage. Its state lists the commands that took effect, so that a model can replay them. */
import { randomInt } from 'node:crypto'

import { defineMachine, memory } from '../../../../src/index.js'
import type { CommandContext, MachineDefinition } from '../../../../src/index.js'
import { sqlite } from '../../../../src/sqlite.js'
import type { ReadonlySqlDatabase, SqlDatabase } from '../../../../src/sqlite.js'
import type { Machine } from '../runtime/machine.js'
import { connectSimulated } from '../runtime/sqlite.js'
import { currentWorld } from '../runtime/world.js'

export const typedPartition = 'tally'

export type TallyStorage = 'none' | 'memory' | 'sqlite' | 'database'

export interface Addition {
  readonly id: number
  /** Stored until the next addition, and returned. */
  readonly text: string
  /** Whether the command throws after all of its writes. */
  readonly throws: boolean
  /** Schedules `settle`, in place of a pending timer with the same key. */
  readonly timer: { readonly afterMs: number; readonly key?: string } | null
  readonly cancels: string | null
}

export interface Row {
  /** A `plain` addition ran without a storage, and so without timers and events. A `single` one is one statement, which leaves the text. */
  readonly kind: 'plain' | 'single' | 'add' | 'settle' | 'migrate'
  readonly id: number
  readonly now: number
  readonly token: string
}

export interface Receipt {
  readonly position: number
  readonly row: Row
  /** The text of the addition before it. */
  readonly replaced: string
  /** Faults make it differ between replicas. The model ignores it. */
  readonly noise: number
}

export interface Head {
  readonly count: number
  readonly last: Row | null
}

export interface State {
  rows: Row[]
  text: string
  noise: number
}

/** On these machines a command changes the state differently, as faulty memory or a random number would. */
export const divergingMachines = new WeakSet<Machine>()

const noise = (): number =>
  divergingMachines.has(currentWorld()!.current.machine) ? randomInt(1, 1_000) : 0

/** Only some results show the noise, so that an altered state can go unnoticed for a while. */
const showsNoise = ({ id }: Row): boolean => id % 20 === 0

const rowOf = (kind: Row['kind'], id: number, { now, uuid }: CommandContext): Row => ({
  kind,
  id,
  now,
  token: uuid().slice(0, 8),
})

const migrationRow: Row = { kind: 'migrate', id: 0, now: 0, token: '' }

export function finishAddition(
  { id, timer, cancels, throws }: Addition,
  context: CommandContext,
): void {
  if (cancels !== null) context.cancel(cancels)
  if (timer !== null) context.schedule('settle', id, timer)
  context.emit(id)
  if (throws) throw new Error(`rejected ${id}`)
}

function addInMemory(state: State, row: Row, text: string): Receipt {
  const replaced = state.text
  state.text = text
  const added = noise()
  if (added > 0) state.noise += added
  return {
    position: state.rows.push({ ...row }) - 1,
    row,
    replaced,
    noise: showsNoise(row) ? state.noise : 0,
  }
}

const inMemory = {
  initial: (): State => ({ rows: [], text: '', noise: 0 }),
  commands: {
    add(state: State, input: Addition, context: CommandContext): Receipt {
      const receipt = addInMemory(state, rowOf('add', input.id, context), input.text)
      finishAddition(input, context)
      return receipt
    },
    settle: (state: State, id: number, context: CommandContext) =>
      state.rows.push(rowOf('settle', id, context)),
  },
  queries: {
    rows: ({ rows }: { readonly rows: readonly Row[] }) => rows,
    head: ({ rows }: { readonly rows: readonly Row[] }): Head => ({
      count: rows.length,
      last: rows.at(-1) ?? null,
    }),
  },
}

/** The definition without a storage. Clients use it for every storage. */
export const tally = defineMachine({
  ...inMemory,
  commands: {
    add(state: State, { id, text, throws }: Addition, context: CommandContext): Receipt {
      // Nothing is undone without a storage.
      if (throws) throw new Error(`rejected ${id}`)
      return addInMemory(state, rowOf('plain', id, context), text)
    },
  },
})

const columns = 'kind, id, now, token'
export const schema = `
  CREATE TABLE entries (serial INTEGER PRIMARY KEY, kind TEXT, id INTEGER, now INTEGER, token TEXT);
  CREATE TABLE latest (text TEXT, noise INTEGER, stamp TEXT, entry INTEGER REFERENCES entries ON DELETE CASCADE);
  CREATE TABLE draws (value REAL NOT NULL);
  CREATE TABLE ballast (slot INTEGER PRIMARY KEY, bytes BLOB);
  INSERT INTO latest (text, noise) VALUES ('', 0);`
export const tableRebuild = `
  PRAGMA foreign_keys = OFF;
  CREATE TABLE rebuilt (serial INTEGER PRIMARY KEY, kind TEXT NOT NULL, id INTEGER, now INTEGER, token TEXT);
  INSERT INTO rebuilt SELECT * FROM entries;
  DROP TABLE entries;
  ALTER TABLE rebuilt RENAME TO entries;`

/** Every fourth addition to a database replaces up to 40 KB, which a log of pages may carry in several parts. */
export function replaceBallast(id: number): string[] {
  if (id % 4 !== 0) return []
  const bytes = `replace(hex(zeroblob(${(id * 997) % 5_000})), '00', hex(randomblob(4)))`
  return [`REPLACE INTO ballast VALUES (${id % 3}, ${bytes})`]
}

/** @returns the row's position. */
function insert(database: SqlDatabase, { kind, id, now, token }: Row): number {
  const statement = database.prepare(`INSERT INTO entries (${columns}) VALUES (?, ?, ?, ?)`)
  return statement.run(kind, id, now, token).lastInsertRowid - 1
}

export function addInSql(database: SqlDatabase, row: Row, text: string): Receipt {
  const latest = database.prepare<State>('SELECT text, noise FROM latest').get()!
  const position = insert(database, row)
  database
    .prepare('UPDATE latest SET text = ?, noise = noise + ?, entry = last_insert_rowid()')
    .run(text, noise())
  return { position, row, replaced: latest.text, noise: showsNoise(row) ? latest.noise : 0 }
}

export const inSql = {
  storage: sqlite(connectSimulated),
  initial: (database: SqlDatabase): void => database.exec(schema),
  commands: {
    add(database: SqlDatabase, input: Addition, context: CommandContext): Receipt {
      const receipt = addInSql(database, rowOf('add', input.id, context), input.text)
      finishAddition(input, context)
      return receipt
    },
    settle: (database: SqlDatabase, id: number, context: CommandContext): number =>
      insert(database, rowOf('settle', id, context)),
  },
  queries: {
    rows: (database: ReadonlySqlDatabase): Row[] =>
      database.prepare<Row>(`SELECT ${columns} FROM entries ORDER BY serial`).all(),
    head: (database: ReadonlySqlDatabase): Head => ({
      count: database.prepare<Head>('SELECT count(*) AS count FROM entries').get()!.count,
      last:
        database.prepare<Row>(`SELECT ${columns} FROM entries ORDER BY serial DESC`).get() ?? null,
    }),
  },
}

const originalCode = { inMemory, inSql }

/** `add` has another source text and another effect. */
export const editedCode: typeof originalCode = {
  inMemory: {
    ...inMemory,
    commands: {
      ...inMemory.commands,
      add(state, input, context) {
        state.noise += 1
        return inMemory.commands.add(state, input, context)
      },
    },
  },
  inSql: {
    ...inSql,
    commands: {
      ...inSql.commands,
      add(database, input, context) {
        database.exec('UPDATE latest SET noise = noise + 1')
        return inSql.commands.add(database, input, context)
      },
    },
  },
}

export type Definition = MachineDefinition<unknown, unknown, unknown>

export function firstVersion(storage: TallyStorage, code = originalCode): Definition {
  if (storage === 'none') return tally
  if (storage === 'memory') return defineMachine({ ...code.inMemory, storage: memory() })
  return defineMachine(code.inSql)
}

/** Its migration adds one row. */
export function secondVersion(
  from: TallyStorage,
  to: TallyStorage,
  code = originalCode,
): Definition {
  const previous = firstVersion(from) as MachineDefinition<State>
  if (to === 'memory') {
    const migrate = (state: State): State => ({ ...state, rows: [...state.rows, migrationRow] })
    return defineMachine({ ...code.inMemory, storage: memory(), previous, migrate })
  }
  const migrate = (state: State, database: SqlDatabase): void => {
    if (from === 'sqlite') {
      database.exec(tableRebuild)
    } else {
      for (const row of state.rows) insert(database, row)
      database.prepare('UPDATE latest SET text = ?, noise = ?').run(state.text, state.noise)
    }
    insert(database, migrationRow)
  }
  return defineMachine({ ...code.inSql, previous, migrate })
}

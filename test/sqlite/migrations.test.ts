import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asIndex, asTerm } from '../../src/base/ids.js'
import { defineMachine } from '../../src/index.js'
import { encodeActivation, encodeCommand } from '../../src/machine/entries/entries.js'
import { offerOf, withNewestRules } from '../../src/machine/metadata/machine-code.js'
import type { Activation } from '../../src/machine/metadata/machine-code.js'
import { decodeReply } from '../../src/machine/codec/replies.js'
import { sqlite } from '../../src/sqlite.js'
import type { ReadonlySqlDatabase, SqlDatabase } from '../../src/sqlite.js'
import { checkMachine } from '../../src/testing.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { connect } from './fixtures/driver.js'
import { shop } from './fixtures/shop.js'

const withLines = (action: string): string => `
  CREATE TABLE lines (parent DEFAULT NULL REFERENCES orders ON DELETE ${action});
  INSERT INTO orders VALUES (1, 'tea'), (2, 'jam');
  INSERT INTO lines VALUES (1), (2)`
const rebuild = (table = '`orders`'): string[] => [
  "CREATE TABLE `__new_orders` (id INTEGER PRIMARY KEY, item TEXT DEFAULT 'none');",
  'INSERT INTO `__new_orders` SELECT * FROM orders;',
  `DROP TABLE ${table};`,
  'ALTER TABLE `__new_orders` RENAME TO `orders`;',
]
/** In the shape of a file from drizzle-kit. */
const generated = ['PRAGMA foreign_keys=OFF;', ...rebuild(), 'PRAGMA foreign_keys=ON;']
const countLines = 'SELECT count(parent) AS count FROM lines'

function nextVersion(migrate: (db: SqlDatabase) => unknown) {
  const { initial, commands, queries } = shop
  return defineMachine({
    storage: sqlite(connect),
    initial,
    commands,
    queries,
    previous: shop,
    migrate,
  })
}

/** A replica at version 1 with two lines, whose code has version 2. */
async function deploy(
  t: ExecutionContext,
  migrate: (db: SqlDatabase) => unknown,
  { action = 'CASCADE', withRules = withNewestRules } = {},
) {
  const directory = temporaryDirectory(t)
  const first = loneReplica(shop, directory, withRules)
  await first.commands.exec(withLines(action))
  first.machine.close()
  const replica = loneReplica(nextVersion(migrate), directory)
  const { machine } = replica
  t.teardown(() => machine.close())
  const entry = encodeActivation({
    from: machine.activation,
    to: withRules(offerOf(machine.code)[1]!),
  })
  return { ...replica, entry, activate: () => decodeReply(replica.apply(entry), 'migrate') }
}

const ways: Record<string, (db: SqlDatabase) => unknown> = {
  'as one file': (db) => db.exec(generated.join('--> statement-breakpoint\n')),
  'as a file with a byte order mark': (db) => db.exec(`\ufeff${generated.join('\r\n')}`),
  'as prepared statements': (db) => generated.map((sql) => db.prepare(sql).run()),
  'after other statements': (db) =>
    db.exec(`CREATE TABLE t (a); pragma foreign_keys('no'); ${rebuild().join('')}`),
  'in code that catches errors': (db) => generated.map((sql) => shop.commands.swallow(db, sql)),
}

for (const [way, migrate] of Object.entries(ways)) {
  test(`a table rebuild with foreign keys off keeps the rows that refer to it, ${way}`, async (t) => {
    await checkMachine(shop, async (first) => {
      await first.commands.exec(withLines('CASCADE'))

      const { commands, queries } = await first.upgrade(nextVersion(migrate))

      t.deepEqual(await queries.select(countLines), { count: 2 })
      await commands.expire(1)
      t.deepEqual(await queries.select(countLines), { count: 1 })
      await t.throwsAsync(commands.select('PRAGMA foreign_keys=OFF;'), { message: /cannot use/ })
    })
  })
}

test('a DROP TABLE that would change other rows rejects the migration', async (t) => {
  for (const [action, table] of [
    ['CASCADE', 'orders'],
    ['SET NULL', 'IF EXISTS main."ORDERS"'],
    ['SET DEFAULT', "/* old */ 'orders'"],
  ] as const) {
    const { activate, queries } = await deploy(t, (db) => db.exec(rebuild(table).join('')), {
      action,
    })

    t.throws(activate, { code: 'ERR_MIGRATION_FAILED', message: /rows of lines.*foreign_keys=OFF/ })
    t.deepEqual(await queries.select(countLines), { count: 2 })
  }
})

test('a byte order mark does not hide a statement from the checks', async (t) => {
  const { activate, commands } = await deploy(t, (db) => db.exec('\ufeffDROP TABLE orders'))

  t.throws(activate, { message: /rows of lines/ })
  await t.throwsAsync(commands.exec('\ufeffCOMMIT'), { message: /cannot use COMMIT/ })
})

test('a table can be dropped once nothing refers to it', async (t) => {
  const { activate } = await deploy(t, (db) =>
    db.exec('UPDATE lines SET parent = NULL; DROP TABLE orders'),
  )

  t.like(activate(), { version: 2 })
})

test('a migration that leaves an orphan is rejected between the commands of its batch', async (t) => {
  const { machine, entry, commands, queries } = await deploy(t, (db) =>
    db.exec('PRAGMA foreign_keys = 0; DELETE FROM orders'),
  )
  const order = (input: string) => encodeCommand({ name: 'order', input, key: null, fence: 0 })
  const batch = [order('bun'), entry, order('pie')].map((payload, at) => ({
    index: asIndex(3 + at),
    term: asTerm(1),
    payload,
  }))

  const [, reply] = machine.apply(batch)

  t.throws(() => decodeReply(reply!, ''), { message: /lines refers to a missing row of orders/ })
  t.deepEqual(await queries.items(), ['tea', 'jam', 'bun', 'pie'])
  t.is(machine.activation.version, 1)
  await t.throwsAsync(commands.exec('INSERT INTO lines VALUES (9)'), { message: /FOREIGN KEY/ })
})

test('entries from before the gate replay to their old result', async (t) => {
  const withRules = (activation: Activation): Activation => activation
  const { activate, commands, queries } = await deploy(t, (db) => db.exec(rebuild().join('')), {
    withRules,
  })

  t.like(activate(), { version: 2 })
  t.deepEqual(await queries.select(countLines), { count: 0 })
  t.deepEqual(await commands.select("SELECT max(id) AS id FROM '_clustor_header'"), { id: 1 })
})

test('SELECT * returns the current columns after each change of the schema', async (t) => {
  const rows = (db: ReadonlySqlDatabase): unknown[] => db.prepare('SELECT * FROM t').all()
  const options = {
    storage: sqlite(connect),
    initial: (db: SqlDatabase) => db.exec('CREATE TABLE t AS SELECT 1 AS a'),
    commands: {
      rows,
      alter(db: SqlDatabase, change: string) {
        db.prepare(`ALTER TABLE t ${change}`).run()
        return rows(db)
      },
      alterAndThrow(db: SqlDatabase): void {
        db.exec('ALTER TABLE t ADD c')
        rows(db)
        throw new Error('undone')
      },
    },
    queries: { rows },
  }
  const previous = defineMachine(options)
  const migrate = (db: SqlDatabase): unknown => db.exec('ALTER TABLE t ADD b DEFAULT 2')
  const directory = temporaryDirectory(t)
  loneReplica(previous, directory).machine.close()
  const replica = loneReplica(defineMachine({ ...options, previous, migrate }), directory)
  const { machine, commands, queries } = replica
  t.teardown(() => machine.close())
  const expectRow = async (row: object): Promise<void> => {
    t.deepEqual([await queries.rows(), await commands.rows()], [[row], [row]])
  }
  await expectRow({ a: 1 })

  const to = withNewestRules(offerOf(machine.code)[1]!)
  replica.apply(encodeActivation({ from: machine.activation, to }))
  await expectRow({ a: 1, b: 2 })

  t.deepEqual(await commands.alter('DROP a'), [{ b: 2 }])
  await expectRow({ b: 2 })

  await t.throwsAsync(commands.alterAndThrow(), { message: /undone/ })
  await expectRow({ b: 2 })
})

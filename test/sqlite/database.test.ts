import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { z } from 'zod'

import { encodeTask } from '../../src/database/tasks/task-entry.js'
import { checkedCode } from '../../src/machine/definition.js'
import { describeEntry } from '../../src/database/describe-entry.js'
import { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import { defineDatabase } from '../../src/sqlite.js'
import type { SqlDatabase } from '../../src/sqlite.js'
import { checkMachine } from '../../src/testing.js'
import { connect } from './fixtures/driver.js'
import { openDatabase as open, testOnBothLogs, testOnStatements } from './fixtures/lone-database.js'
import { defineNotes, init, newDirectory, notes, texts } from './fixtures/notes.js'
import { shop } from './fixtures/shop.js'

const withCommand = (run: (db: SqlDatabase) => unknown) =>
  defineDatabase({
    connect,
    migrations: [init],
    commands: { run: (db): unknown => run(db) },
    queries: notes.queries,
  })

test('checkMachine runs random commands with keys and timers, and then other code', async (t) => {
  await checkMachine(notes, async (before) => {
    const id = await before.commands.add('a', { idempotencyKey: 'k' })
    await before.commands.addLater('b')
    await before.commands.exec("SELECT random(); UPDATE notes SET id = random() || datetime('now')")

    const after = await before.upgrade(
      defineNotes('!', [init, { name: 'more', sql: 'ALTER TABLE notes ADD n' }]),
    )
    after.advanceTime(50)

    t.is(await after.commands.add('a', { idempotencyKey: 'k' }), id)
    await t.throwsAsync(after.commands.add('c', { idempotencyKey: 'k' }), {
      code: 'ERR_IDEMPOTENCY_KEY_REUSED',
    })
    t.deepEqual([await after.version(), await after.queries.column(texts)], [2, ['a', 'b!']])
  })
})

test('a timer waits for its command to be deployed again', async (t) => {
  await checkMachine(notes, async (before) => {
    await before.commands.addLater('a')
    const without = await before.upgrade(withCommand(() => null))
    without.advanceTime(100)
    await t.throwsAsync(before.commands.add('b'), { code: 'ERR_NOT_DEPLOYED' })

    const again = await without.upgrade(notes)
    again.advanceTime(0)

    t.deepEqual(await again.queries.column(texts), ['a'])
  })
})

testOnBothLogs('a state machine becomes a database with its keys and timers', async (t) => {
  const migrations = [
    { name: 'orders', sql: 'CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT UNIQUE)' },
    { name: 'upper', sql: 'UPDATE orders SET item = upper(item)' },
  ]
  const options = {
    connect,
    migrations,
    commands: shop.commands,
    queries: shop.queries,
    previous: shop,
  }
  t.throws(() => defineDatabase(options), { message: /baseline.*none, orders, upper/ })
  const converted = defineDatabase({ ...options, baseline: 'orders' })

  await checkMachine(shop, async (machine) => {
    await machine.commands.order('tea', { idempotencyKey: 'k' })
    await machine.commands.expireIn({ id: await machine.commands.order('jam'), afterMs: 5 })
    const database = await machine.upgrade(converted)
    database.advanceTime(5)

    t.is(await database.commands.order('tea', { idempotencyKey: 'k' }), 1)
    t.deepEqual(await database.queries.items(), ['TEA'])
  })
  t.is(await open(t, converted).commands.order('in a new partition'), 1)
})

testOnBothLogs(
  'a folder of migrations runs in numeric order, and only a real edit is refused',
  async (t) => {
    const folder = newDirectory(t)
    const write = (name: string, text: string | Buffer) =>
      writeFileSync(path.join(folder, name), text)
    for (const name of ['meta', '10_b']) mkdirSync(path.join(folder, name))
    write('9_a.sql', init.sql)
    write('10_b/migration.sql', "BEGIN; INSERT INTO notes VALUES (1, 'seed'); COMMIT;")
    const { machine, directory } = open(t, defineNotes('', folder))
    await machine.close()

    write('9_a.sql', `\ufeff${init.sql.replaceAll('\n', '\r\n')}\r\n`)
    t.deepEqual(await open(t, defineNotes('', folder), directory).queries.column(texts), ['seed'])
    write('11_c.sql', Buffer.from('SELECT 1', 'utf16le'))
    t.throws(() => open(t, defineNotes('', folder)), { message: /11_c .*UTF-8/ })
    t.throws(() => open(t, defineNotes('', `${folder}/missing`)), {
      message: /cannot read the migrations/,
    })
    const edited = defineNotes('', [{ name: 'init', sql: 'SELECT 1' }])
    await t.throwsAsync(
      checkMachine(notes, (before) => before.upgrade(edited)),
      { message: /init .*was edited/ },
    )
  },
)

testOnBothLogs('a rejection keeps its issues, its cause and the place of the throw', async (t) => {
  const { commands } = open(
    t,
    withCommand(function validate() {
      throw new Error('invalid order', { cause: z.object({ n: z.number() }).safeParse({}).error })
    }),
  )

  const { cause } = await t.throwsAsync(commands.run(), { code: 'ERR_REJECTED' })

  t.regex((cause as Error).stack ?? '', /at validate/)
  t.deepEqual(((cause as Error).cause as z.ZodError).issues[0]?.path, ['n'])
})

testOnBothLogs(
  'a command that is asynchronous, recurses or writes too much changes nothing',
  async (t, log) => {
    const insert = (db: SqlDatabase, text: unknown) =>
      db.prepare('INSERT INTO notes VALUES (1, ?)').run(text)
    const recurse = (): number => recurse() + 1
    const failures: [(db: SqlDatabase) => unknown, RegExp][] = [
      [() => Promise.resolve(), /synchronous/],
      [recurse, /call stack/],
      [(db) => insert(db, new Date()), /can bind only/],
    ]
    for (const text of ['x'.repeat(200_000), '€'.repeat(50_000)]) {
      // A page log limits only the result.
      failures.push(
        log === 'pages'
          ? [() => text, /return less/]
          : [(db) => insert(db, text), /split the work/],
      )
    }

    for (const [fail, message] of failures) {
      const { commands, queries } = open(
        t,
        withCommand((db) => [insert(db, 'a'), fail(db)][1]),
      )
      await t.throwsAsync(commands.run(), { message })
      t.deepEqual(await queries.column(texts), [])
    }
    const commands = { run: async () => await Promise.resolve() }
    // @ts-expect-error -- It is a type error too.
    t.throws(() => defineDatabase({ connect, commands }), {
      message: /defineDatabase needs commands.run to be synchronous.* use libsql\(\)/,
    })
  },
)

testOnBothLogs(
  'an entry has copies of the named parameters, and a text only once in a statement log',
  async (t, kind) => {
    const sql = 'INSERT INTO notes (id) VALUES (:id)'
    const { commands, log } = open(
      t,
      withCommand((db) => {
        const id = Buffer.from('a')
        db.prepare(sql).run({ id })
        id.fill(0)
      }),
    )

    for (let count = 0; count < 2; count++) await commands.run()

    const write = { parameters: [{ base64: 'YQ==' }], changes: 1 }
    t.deepEqual(
      log
        .map(({ payload }) => describeEntry(payload)?.['writes'])
        .filter(Boolean)
        .slice(-2),
      [[{ statement: sql, ...write }], [{ statement: kind === 'pages' ? sql : 0, ...write }]],
    )
  },
)

testOnStatements('more texts than the table of statements holds survive a restart', async (t) => {
  const inserts = (from: number) =>
    Array.from({ length: 700 }, (_, at) => `INSERT INTO notes (id) VALUES (${from + at})`).join(';')
  const first = open(t, notes)
  for (const from of [0, 600]) await first.commands.exec(inserts(from))
  first.machine.close()

  const { commands, queries } = open(t, notes, first.directory)
  await commands.exec(inserts(900))

  t.deepEqual(await queries.column('SELECT sum(id) FROM notes'), [3 * 244_650 + 700 * 1_500])
})

testOnStatements(
  'an entry without its predecessor has no effect, and another row count is a dispute',
  async (t) => {
    const [leader, skipping, differing] = [open(t, notes), open(t, notes), open(t, notes)]
    await leader.commands.add('a')
    await leader.commands.add('b')
    await differing.commands.add('b')

    for (const { machine } of [skipping, differing]) machine.apply(leader.log.slice(-1))

    t.deepEqual(await skipping.queries.column(texts), [])
    t.true(differing.machine.checks.isDisputed)
  },
)

const withFunction = defineDatabase({
  connect(file) {
    const connection = connect(file)
    connection.function('greeting', { deterministic: true, varargs: false }, () => 'hello')
    return connection
  },
  migrations: [init],
  commands: notes.commands,
  queries: notes.queries,
})

testOnStatements(
  'a replica that lacks a SQL function stops, and applies the write once it has it',
  async (t) => {
    const [leader, follower] = [open(t, withFunction), open(t, notes)]
    await leader.commands.exec('INSERT INTO notes (text) VALUES (greeting())')

    t.throws(() => follower.machine.apply(leader.log.slice(-1)), {
      message: /cannot run \(no such function: greeting\)/,
    })
    follower.machine.close()
    const restarted = new TypedMachine(checkedCode(withFunction), follower.machine.context)
    restarted.apply(leader.log.slice(-1))
    restarted.close()

    t.deepEqual(await open(t, notes, follower.directory).queries.column(texts), ['hello'])
  },
)

testOnStatements(
  'no write is skipped after a migration that only some replicas have rejected',
  async (t) => {
    const task = {
      op: 'migrate',
      name: 'greet',
      sql: 'SELECT greeting()',
      checksum: '',
      isBaseline: false,
    } as const
    const pairs = [
      [open(t, withFunction), open(t, notes)],
      [open(t, notes), open(t, withFunction)],
    ] as const

    for (const [leader, follower] of pairs) {
      leader.machine.privileged('task', () => leader.apply(encodeTask(task)))
      await leader.commands.add('a')
      follower.machine.apply(leader.log.slice(-2))

      t.deepEqual(await follower.queries.column(texts), ['a'])
    }
  },
)

testOnBothLogs('the statements that undo a migration never run', async (t) => {
  const folder = newDirectory(t)
  const ups = ['1-up.sql', '2.do.a.sql', '3/up.sql', '4_scale_down.sql']
  mkdirSync(path.join(folder, '3'))
  writeFileSync(path.join(folder, '0.sql'), init.sql)
  for (const name of [...ups, '0.down.sql', '1-down.sql', '2.undo.a.sql', '3/down.sql'])
    writeFileSync(path.join(folder, name), `INSERT INTO notes (text) VALUES ('${name}')`)

  t.deepEqual(await open(t, defineNotes('', folder)).queries.column(texts), ups)
})

testOnStatements(
  'replicas that differ in their migrations count as running different code',
  async (t) => {
    const replicas = [
      notes,
      defineNotes('!'),
      defineNotes('', [init, { name: 'more', sql: 'SELECT 1' }]),
    ].map((each) => open(t, each))
    for (const { commands } of replicas) await commands.add('a')

    const [original, edited, migrated] = replicas.map(
      ({ machine }) => machine.checks.report()?.code,
    )

    t.is(edited, original)
    t.not(migrated, original)
  },
)

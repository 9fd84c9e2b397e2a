import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asIndex } from '../../src/base/ids.js'
import type { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import { defineDatabase } from '../../src/sqlite.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { connect } from './fixtures/driver.js'
import { newDirectory } from './fixtures/notes.js'

function open(
  t: ExecutionContext,
  schema: string,
  { pragmas = '', directory = newDirectory(t) } = {},
) {
  const definition = defineDatabase({
    connect(file) {
      const connection = connect(file)
      connection.exec(pragmas)
      return connection
    },
    migrations: [{ name: 'schema', sql: schema }],
    commands: {
      exec: (db, sql: string) => db.exec(sql),
      all: (db, sql: string) => db.prepare<unknown>(sql).pluck().all(),
    },
    queries: { all: (db, sql: string) => db.prepare<unknown>(sql).pluck().all() },
  })
  const replica = loneReplica(definition, directory, undefined, 'statements')
  t.teardown(() => replica.machine.close())
  return { ...replica, directory }
}

const digestOf = (machine: TypedMachine) =>
  buffer(machine.state.disk.digest(new AbortController().signal, machine.metadata.rules))

for (const [what, row, write] of [
  ['row id', '(2, 0)', 'INSERT INTO a (v) VALUES (1) RETURNING v'],
  ['returned row', '(1, 5)', 'UPDATE a SET v = v + 1 RETURNING v'],
] as const) {
  test(`a replay with the same row count but another ${what} is a conflict`, async (t) => {
    const schema = 'CREATE TABLE a (id INTEGER PRIMARY KEY, v); INSERT INTO a VALUES'
    const [leader, follower] = [open(t, `${schema} (1, 0)`), open(t, `${schema} ${row}`)]

    await leader.commands.all(write)
    follower.machine.apply(leader.log.slice(-1))

    t.like(follower.machine.metadata.dispute.conflict, { index: asIndex(leader.log.length) })
  })
}

for (const statement of ['ANALYZE', 'CREATE TABLE b (v)', 'DROP TABLE a', 'REINDEX']) {
  test(`${statement} may follow a write to a virtual table within one command`, async (t) => {
    const schema = `CREATE TABLE a (v); CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);
      CREATE VIRTUAL TABLE search USING fts5(v)`
    const [leader, follower] = [open(t, schema), open(t, schema)]
    const write = "INSERT INTO search VALUES ('tea'); INSERT INTO boxes VALUES (NULL, 1, 2)"

    await leader.commands.exec(`${write}; ${statement}; ${write}`)
    follower.machine.apply(leader.log.slice(-1))

    t.deepEqual(await follower.queries.all('SELECT id FROM boxes'), [1, 2])
    t.deepEqual(await follower.queries.all("SELECT v FROM search('tea')"), ['tea', 'tea'])
  })
}

for (const [where, schema, value] of [
  ['a partial index', 'CREATE TABLE a (v); CREATE INDEX i ON a (v) WHERE v < unixepoch()', '1'],
  ['an index on text', 'CREATE TABLE a (v); CREATE INDEX i ON a (date(v))', "'NOW'"],
  ['an index on a blob', 'CREATE TABLE a (v); CREATE INDEX i ON a (date(v))', "x'6e6f77'"],
  ['a stored column', "CREATE TABLE a (v, d AS (time(v ->> 'at')) STORED)", `'{"at":"now"}'`],
  [
    'an added column',
    'CREATE TABLE a (v PRIMARY KEY) WITHOUT ROWID; ALTER TABLE a ADD d AS (date(v))',
    "'now'",
  ],
] as const) {
  test(`a write that reads the clock for ${where} is rejected`, async (t) => {
    const { commands, queries } = open(t, schema)

    // The first trial is rolled back, together with whatever has guarded it.
    for (const verb of ['INSERT', 'INSERT OR IGNORE']) {
      await t.throwsAsync(commands.exec(`${verb} INTO a (v) VALUES (${value})`), {
        code: 'ERR_REJECTED',
        message: /a: non-deterministic use of the clock/,
      })
    }

    t.deepEqual(await queries.all('SELECT v FROM a'), [])
  })
}

test('a table with an index on a date takes the current time, and can be altered', async (t) => {
  const { commands, queries } = open(t, 'CREATE TABLE a (v, spare); CREATE INDEX i ON a (date(v))')

  await commands.exec("INSERT INTO a (v) VALUES (date('now')), (CURRENT_DATE)")
  await commands.exec('ALTER TABLE a DROP spare; ALTER TABLE a RENAME TO "it\'s"')

  t.deepEqual(await queries.all('SELECT count(*) FROM "it\'s" GROUP BY date(v)'), [2])
  for (const sql of [
    `UPDATE "it's" SET v = 'now'`,
    `CREATE INDEX j ON "it's" (v) WHERE v < date()`,
    `CREATE INDEX j ON "it's" (v) WHERE v < CURRENT_DATE`,
    'CREATE TABLE b (v, at AS (CURRENT_TIMESTAMP))',
  ]) {
    await t.throwsAsync(commands.exec(sql), { message: /non-deterministic/ }, sql)
  }
})

test('random values are distinct, and a replay repeats them although it skips the reads', async (t) => {
  const [leader, follower] = [
    open(t, 'CREATE TABLE a (v UNIQUE)'),
    open(t, 'CREATE TABLE a (v UNIQUE)'),
  ]
  const fill = `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT 3000)
    INSERT INTO a SELECT iif(i % 3, random(), randomblob(8 + i % 50)) FROM s`

  await leader.commands.exec(`SELECT random(); ${fill}; SELECT random(); ${fill}`)
  follower.machine.apply(leader.log.slice(-1))

  t.deepEqual(await follower.queries.all('SELECT count(*) FROM a'), [6000])
  t.true((await digestOf(follower.machine)).equals(await digestOf(leader.machine)))
})

test('max_page_count refuses a command on the leader, and never stops a replay', async (t) => {
  const limit = { pragmas: 'PRAGMA max_page_count = 20' }
  const leader = open(t, 'CREATE TABLE a (v)', limit)
  const limited = open(t, 'CREATE TABLE a (v)', limit)
  const unlimited = open(t, 'CREATE TABLE a (v)')
  const grow = 'INSERT INTO a VALUES (zeroblob(200000))'

  await t.throwsAsync(leader.commands.exec(grow), {
    code: 'ERR_DISK_FULL',
    message: /max_page_count/,
  })
  await unlimited.commands.exec(grow)
  limited.log.push(unlimited.log.at(-1)!)
  limited.machine.apply(limited.log.slice(-1))

  t.deepEqual(await limited.commands.all('DELETE FROM a RETURNING length(v)'), [200_000])
})

test('a digest covers implicit row ids', async (t) => {
  const withId = (id: number) =>
    digestOf(
      open(t, `CREATE TABLE a (rowid); INSERT INTO a (oid, rowid) VALUES (${id}, 7)`).machine,
    )

  t.notDeepEqual(await withId(1), await withId(2))
})

for (const kind of ['', 'WITHOUT ROWID']) {
  test(`a comparison finds a damaged index of a table ${kind}`, async (t) => {
    const schema = `CREATE TABLE a (id PRIMARY KEY, mail, name) ${kind}; CREATE INDEX i ON a (mail);
      INSERT INTO a VALUES (1, 'ann@example.com', 'Ann')`
    const { machine, directory } = open(t, schema)
    machine.close()
    const bytes = readFileSync(path.join(directory, 'state.db'))
    bytes.write('e', bytes.lastIndexOf('ann@'))
    writeFileSync(path.join(directory, 'state.db'), bytes)
    const damaged = open(t, schema, { directory }).machine

    await t.throwsAsync(digestOf(damaged))

    t.regex(damaged.state.inspect() ?? '', /the index i does not match the table a/)
  })
}

/** What programs could do with a database of 0.4.0, and still can now that its log carries pages. */
import { appendFileSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { operateAtLeader } from '../../src/client/client.js'
import { sqlAccess } from '../../src/database/tasks/sql-operation.js'
import { sqlClient } from '../../src/sqlite.js'
import { TestCluster, until } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { connect } from '../sqlite/fixtures/driver.js'
import { newDirectory, notes, texts } from '../sqlite/fixtures/notes.js'
import { currentHabits, habitsOf, legacyHabits } from './library-habits.js'

const test = ava.serial

const patient = { requestTimeoutMs: 60_000 }
const people = "CREATE TABLE people (born CHECK (born <= date('now')), seen)"
const violation = { message: /CHECK constraint failed/ }
const clockInIndex = { message: /non-deterministic use/ }
const fill = (count: number): string => `
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})
  INSERT INTO files SELECT randomblob(3000) FROM n`

async function start(t: ExecutionContext, options: TestClusterOptions = {}) {
  const cluster = await TestCluster.start({
    names: ['n1'],
    machines: { notes },
    ...patient,
    ...options,
  })
  t.teardown(() => cluster.remove())
  const client = await Client.connect({ endpoints: [cluster.endpoint('n1')], ...patient })
  t.teardown(() => client.close())
  const on = (name = 'default') => cluster.node('n1').replicate(name, notes)
  const handle = await on()
  return {
    cluster,
    client,
    on,
    handle,
    exec: (sql: string) => handle.commands.exec(sql),
    column: (sql: string) => handle.queries.column(sql),
    partition: () => cluster.node('n1').partition('default')!,
    clustor: (...words: string[]) =>
      runInProcess([...words, '--endpoints', cluster.endpoint('n1')], {}),
  }
}

test('a table whose CHECK reads the clock stays writable after the switch, an export and an import', async (t) => {
  const { cluster, exec, on, partition, clustor } = await start(t, { databaseFormat: 'wal' })
  const file = path.join(newDirectory(t), 'export.db')
  await exec(`${people}; INSERT INTO people VALUES ('1990-01-01', NULL)`)
  await cluster.stop('n1')
  await cluster.open('n1', { databaseFormat: 'auto' })
  await until(() => partition().status().databaseLog?.carries === 'pages')

  t.like(await clustor('sql', 'export', 'default', file), { code: 0 })
  t.like(await clustor('sql', 'import', 'copy', file, '--machine', 'notes'), { code: 0 })

  for (const { commands, queries } of [await on(), await on('copy')]) {
    await commands.exec("INSERT INTO people VALUES (date('now'), NULL)")
    await t.throwsAsync(commands.exec("UPDATE people SET born = '2999-01-01'"), violation)
    t.deepEqual(await queries.column('SELECT count(*) FROM people'), [2])
  }
})

test('a CHECK may read the clock in every form, from the call that creates it', async (t) => {
  const { exec } = await start(t)
  const clocks = [
    "julianday('NOW')",
    'unixepoch()',
    "unixepoch('subsec')",
    "strftime('%Y-%m-%d %H:%M:%f')",
    `"datetime" /* ) */ ('now', '-18 years', 'localtime')`,
    "timediff(coalesce(NULL, 'now'), '2000-01-01')",
  ]

  for (const clock of clocks) {
    // The first row has the value of the built-in function.
    await exec(`CREATE TABLE a (at); INSERT INTO a VALUES (${clock});
      ALTER TABLE a ADD b CHECK (quote(at) = quote(${clock})); INSERT INTO a SELECT * FROM a`)
    await t.throwsAsync(exec('INSERT INTO a VALUES (0, 0)'), violation, clock)
    await exec('DROP TABLE a')
  }
})

test('beside such a CHECK, an index or a generated column still cannot read the clock', async (t) => {
  const { exec, column, handle } = await start(t)
  const seenNow = "INSERT INTO people VALUES ('1990-01-01', 'now')"
  await exec(
    `${people}; CREATE INDEX by_day ON people (date(seen)); CREATE TABLE days (at, day AS (date(at)) STORED)`,
  )
  await exec("INSERT INTO people VALUES ('1990-01-01', '2020-02-02 10:00')")

  await t.throwsAsync(exec(seenNow), clockInIndex)
  await t.throwsAsync(exec("INSERT INTO days VALUES ('now')"), clockInIndex)
  await t.throwsAsync(exec("CREATE INDEX late ON people (seen < date('now'))"), clockInIndex)
  await t.throwsAsync(exec("CREATE INDEX here ON people (date(seen, 'localtime'))"), clockInIndex)
  const transaction = await sqlClient(handle).transaction()
  for (const sql of ['SAVEPOINT a', 'DROP INDEX by_day', seenNow, 'ROLLBACK TO a'])
    await transaction.execute(sql)
  await t.throwsAsync(transaction.execute(seenNow), clockInIndex)
  await transaction.commit()

  t.deepEqual(await column("SELECT born FROM people WHERE date(seen) = '2020-02-02'"), [
    '1990-01-01',
  ])
})

for (const [sqlCompatibility, habits] of [
  ['legacy', legacyHabits],
  ['auto', currentHabits],
] as const) {
  test(`sqlCompatibility ${sqlCompatibility} decides about foreign keys and base64, for a node and a client`, async (t) => {
    const { handle, client } = await start(t, { sqlCompatibility })

    t.deepEqual(await habitsOf(handle), habits)
    t.deepEqual(await habitsOf(await client.machine('default', notes)), habits)
  })
}

test('a subscriber of a legacy database reaches commitIndex', async (t) => {
  const { handle, client, partition } = await start(t, { sqlCompatibility: 'legacy' })
  await handle.commands.add('last')
  const { commitIndex } = partition().status()
  t.plan(2)

  for (const changes of [partition().subscribe(), client.subscribe('default')]) {
    for await (const { index, payload } of changes) {
      if (index < commitIndex) continue
      t.deepEqual([index, payload.length], [commitIndex, 0])
      break
    }
  }
})

test('a subscription ends at its last index, whatever entry that is, and has only calls', async (t) => {
  const { handle, client, partition, clustor } = await start(t)
  const from = partition().status().commitIndex + 1
  const indexesOf = async (changes: AsyncIterable<{ index: number }>): Promise<number[]> => {
    const indexes = []
    for await (const { index } of changes) indexes.push(index)
    return indexes
  }
  const early = indexesOf(client.subscribe('default', { from, to: from + 3 }))
  for (const text of ['a', 'b']) await handle.commands.add(text)
  const calls = [from, from + 2]

  t.deepEqual(await early, calls)
  for (let to = from - 1; to <= from + 3; to++) {
    const expected = calls.filter((index) => index <= to)
    t.deepEqual(await indexesOf(partition().subscribe({ from, to })), expected)
    t.deepEqual(await indexesOf(client.subscribe('default', { from, to })), expected)
  }
  const { stdout } = await clustor('tail', `--from=${from}`, `--to=${from + 3}`)
  t.is(stdout.trim().split('\n').length, calls.length)
  t.throws(() => client.subscribe('default', { to: -1 }), { code: 'ERR_INVALID_ARGUMENT' })
})

test('the export of the old command has only the tables that it knows, and the database keeps its own', async (t) => {
  const { handle, client, exec, column } = await start(t)
  const send = sqlAccess((operation) => operateAtLeader(client, 'default', operation, {}))
  const file = path.join(newDirectory(t), 'export.db')
  const add = () => handle.commands.add('before', { idempotencyKey: 'once' })
  await exec(`CREATE TABLE files (data); ${fill(700)}`)
  const id = await add()

  await send({ step: 'begin-export', id })
  await handle.commands.add('after')
  for (let offset = 0, byteCount = 1; byteCount > 0; offset += byteCount) {
    const chunk = await send<Uint8Array>({ step: 'export', id, offset })
    appendFileSync(file, chunk)
    byteCount = chunk.length
  }
  await send({ step: 'end-export', id })

  const copy = connect(file)
  t.teardown(() => void copy.close())
  copy.exec('DROP TABLE _clustor_header; DROP TABLE _clustor_records')
  const read = (sql: string) =>
    copy
      .prepare(sql)
      .all()
      .flatMap((row): unknown[] => Object.values(row as object))
  t.deepEqual(read('PRAGMA integrity_check'), ['ok'])
  t.deepEqual(read('SELECT DISTINCT tbl_name FROM sqlite_schema ORDER BY 1'), ['files', 'notes'])
  t.deepEqual(read(texts), ['before'])
  t.is(await add(), id)
  t.deepEqual(await column(texts), ['before', 'after'])
})

test('writes go on during an incremental vacuum, and a full one announces its pause', async (t) => {
  const { cluster, handle, exec, column, clustor } = await start(t, { names: ['n1', 'n2'] })
  const vacuum = (...flags: string[]) => clustor('sql', 'vacuum', 'default', ...flags)
  const rows = 'SELECT rowid || hex(substr(data, -8)) FROM files'
  await exec(`CREATE TABLE files (data); ${fill(1_500)}`)
  t.regex((await vacuum('--dry-run')).stdout, /pauses writes for about 1 s/)
  t.regex((await vacuum('--incremental')).stderr, /--enable-incremental once/)
  t.like(await vacuum('--enable-incremental'), { code: 0 })
  await exec('DELETE FROM files WHERE rowid <= 1200')
  const kept = await column(rows)

  const finished = new AbortController()
  const vacuumed = vacuum('--incremental').finally(() => finished.abort())
  const noteSize = 'INSERT INTO notes (id) SELECT page_count FROM pragma_page_count'
  while (!finished.signal.aborted) await handle.commands.exec(noteSize)

  t.like(await vacuumed, { code: 0 })
  t.true((await column('SELECT id FROM notes WHERE id + 0 BETWEEN 400 AND 1450')).length > 0)
  t.deepEqual(await column('PRAGMA freelist_count'), [0])
  t.deepEqual(await column('PRAGMA integrity_check'), ['ok'])
  t.deepEqual(await column(rows), kept)
  const { majority } = await until(() =>
    cluster.node('n1').cluster.compareReplicas({ partition: 'default' }),
  )
  t.is(majority.length, 2)
})

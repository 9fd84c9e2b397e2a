/** A stream heals, and an error means that nothing was changed. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { HranaServer } from '../../src/database/hrana/hrana-server.js'
import type { StepList } from '../../src/database/statements/steps.js'
import { packData, unpackData } from '../../src/database/tasks/sql-operation.js'
import type { SqlPartition, StatementsRequest } from '../../src/machine/entries/sql-partition.js'
import { partitionOf, remotePartitionOf, TestStream } from './fixtures/hrana.js'
import { sqlCluster } from './fixtures/sql-cluster.js'

const insert = (value: string): string => `INSERT INTO a (v) VALUES ('${value}')`
const values = 'SELECT v FROM a ORDER BY id'
const busy = { code: 'SQLITE_BUSY' }
const execute = (sql: string) => ({ type: 'execute', stmt: { sql } })

/** As the package `libsql` sends a statement. */
async function describeAndRun(stream: TestStream, sql: string): Promise<string> {
  await stream.send({ type: 'describe', sql })
  return stream.run(sql)
}

/** Keeps the turn until the work has ended. */
async function whileLocked<Value>(holder: TestStream, work: () => Promise<Value>): Promise<Value> {
  await holder.run('BEGIN')
  const working = work()
  const ended = working.then(
    () => true,
    () => true,
  )
  while (!(await Promise.race([ended, pause(1_000, false)]))) await holder.run('SELECT 1')
  await holder.run('ROLLBACK')
  return working
}

test('a client that describes each statement can roll back a lost transaction', async (t) => {
  const stream = (await sqlCluster(t, { transactionMsMax: 1_000 })).open()
  await describeAndRun(stream, 'BEGIN')
  await describeAndRun(stream, insert('lost'))
  await pause(2_000)

  await t.throwsAsync(describeAndRun(stream, insert('late')), busy)
  await t.throwsAsync(describeAndRun(stream, insert('later')), busy)
  await describeAndRun(stream, 'ROLLBACK')

  await describeAndRun(stream, insert('next'))
  t.is(await stream.run(values), 'next')
})

test('a client that does not roll back after a failed COMMIT goes on', async (t) => {
  const stream = (await sqlCluster(t, { transactionMsMax: 1_000 })).open()
  await stream.runAll('BEGIN', insert('lost'))
  await pause(2_000)

  await t.throwsAsync(stream.run('COMMIT'), busy)
  await t.throwsAsync(stream.run('COMMIT'), busy)

  await stream.run(insert('next'))
  t.is(await stream.run(values), 'next')
})

for (const cause of ['an idle minute', 'a restart of its server']) {
  test(`a stream outlasts ${cause}, except for its transaction`, async (t) => {
    const { open, handle } = await sqlCluster(t)
    const [plain, inTransaction] = [open(), open()]
    await plain.runAll('PRAGMA foreign_keys = OFF', 'PRAGMA recursive_triggers = ON')
    await plain.run('INSERT INTO child (rowid) VALUES (5), (-7)')
    await inTransaction.runAll('BEGIN', insert('lost'))

    if (cause === 'an idle minute') await pause(61_000)
    else
      for (const each of [plain, inTransaction]) each.server = new HranaServer(partitionOf(handle))

    t.is(await plain.run('PRAGMA foreign_keys'), '0')
    t.is(await plain.run('PRAGMA recursive_triggers'), '1')
    t.is(await plain.run('SELECT last_insert_rowid(), changes()'), '-7,2')
    await t.throwsAsync(inTransaction.run(insert('late')), { code: 'STREAM_EXPIRED' })
    await t.throwsAsync(inTransaction.run(insert('later')), { code: 'STREAM_EXPIRED' })
    await inTransaction.runAll('ROLLBACK', insert('next'))
    t.is(await plain.run(values), 'next')
  })
}

test('a COMMIT that is repeated with its old baton is not reported as rolled back', async (t) => {
  const { server } = (await sqlCluster(t)).open()
  const post = async (baton: string | null, ...statements: string[]) => {
    const sent = JSON.stringify({ baton, requests: statements.map(execute) })
    return JSON.parse(String((await server.answer('POST', '/v3/pipeline', sent)).body)) as {
      baton: string
    }
  }
  const { baton } = await post(null, 'BEGIN', insert('once'))
  await post(baton, 'COMMIT')

  t.like(await post(baton, 'COMMIT'), { results: [{ error: { code: 'OUTCOME_UNKNOWN' } }] })
})

test('no statement commits by itself after a BEGIN that has not got its turn', async (t) => {
  const { open } = await sqlCluster(t)
  const [deferred, immediate] = [open(), open()]
  const codesOf = async (stream: TestStream, ...statements: string[]) =>
    (await stream.pipeline(statements.map(execute))).map(({ error }) => error?.code)

  const codes = await whileLocked(open(), () =>
    Promise.all([
      codesOf(deferred, 'BEGIN', insert('one')),
      codesOf(immediate, 'BEGIN IMMEDIATE', insert('two')),
    ]),
  )

  t.deepEqual(codes, [
    [undefined, 'SQLITE_BUSY'],
    ['SQLITE_BUSY', 'SQLITE_BUSY'],
  ])
  await t.throwsAsync(deferred.run(insert('three')), busy)
  await deferred.runAll('ROLLBACK', insert('four'))
  await immediate.run(insert('five'))
  t.is(await open().run(values), 'four,five')
})

test('a delayed copy of BEGIN does not make a committed transaction seem lost', async (t) => {
  const { handle, open } = await sqlCluster(t)
  const partition = remotePartitionOf(handle)
  const sent: StatementsRequest[] = []
  const statements: SqlPartition['statements'] = async (request, options) => {
    sent.push(request)
    // The reply to the first commit is lost, and all requests arrive once more.
    if (request.step !== 'commit') return partition.statements(request, options)
    await partition.statements(request, options)
    for (const each of sent.slice(0, -1)) await partition.statements(each, options)
    return partition.statements(request, options)
  }

  await new TestStream(handle, { ...partition, statements }).runAll(
    'BEGIN',
    'INSERT INTO child VALUES (NULL)',
    'COMMIT',
  )

  t.is(await open().run('SELECT count(*) FROM child'), '1')
})

for (const keys of ['ON', 'OFF']) {
  test(`where statements are logged, a failed one changes no row unless it says OR FAIL, with foreign keys ${keys}`, async (t) => {
    const { open, handle, assertEqualReplicas } = await sqlCluster(t, { log: 'statements' })
    const stream = open()
    await stream.script(
      'CREATE TABLE p (cents INTEGER UNIQUE) STRICT; INSERT INTO p VALUES (100), (301)',
    )
    await stream.run(`PRAGMA foreign_keys = ${keys}`)
    const failing = [
      'UPDATE p SET cents = cents * 1.5',
      "INSERT INTO p VALUES (1), ('two')",
      "INSERT INTO p (rowid, cents) VALUES (7, 2), ('eight', 3) RETURNING cents",
      'INSERT INTO p VALUES (4), (100)',
      'INSERT OR FAIL INTO p VALUES (5), (100)',
    ]

    for (const [position, sql] of failing.entries()) {
      // Other calls share its batch.
      const others = ['before', 'after'].map(
        (name) => () => handle.commands.add(`${name} ${position}`),
      )
      await Promise.all([others[0]!(), t.throwsAsync(stream.run(sql)), pause(0).then(others[1])])
    }

    t.is(await stream.run('SELECT cents FROM p ORDER BY rowid'), '100,301,5')
    t.is(await handle.queries.count(), 10)
    await assertEqualReplicas()
  })
}

test('a blob is sent without base64 padding', async (t) => {
  const stream = (await sqlCluster(t)).open()

  const result = await stream.send(execute("SELECT x'ff', x'ffff', x'ffffff'"))

  t.like(result, { rows: [[{ base64: '/w' }, { base64: '//8' }, { base64: '////' }]] })
})

test('streams share their pragmas only if their path names one client', async (t) => {
  const { server } = (await sqlCluster(t)).open()
  const once = async (client: string, sql: string) => {
    const sent = JSON.stringify({ requests: [execute(sql), { type: 'close' }] })
    return String((await server.answer('POST', `${client}/v2/pipeline`, sent)).body)
  }
  const [get, off, on] = ['PRAGMA foreign_keys', /"value":"0"/, /"value":"1"/]

  await once('/clients/one', 'PRAGMA foreign_keys = OFF')
  await once('', 'PRAGMA foreign_keys = OFF')

  t.regex(await once('/clients/one/', get), off)
  t.regex(await once('/clients/two', get), on)
  t.regex(await once('', get), on)
})

test('a client of 0.4.0 cannot send a pragma whose effect it would lose', async (t) => {
  const { handle } = await sqlCluster(t)
  const partition = remotePartitionOf(handle)
  const statements: SqlPartition['statements'] = (request, options) => {
    if (!('data' in request)) return partition.statements(request, options)
    const { steps, mode } = unpackData(request.data) as StepList
    return partition.statements({ ...request, data: packData({ steps, mode }) }, options)
  }
  const stream = new TestStream(handle, { ...partition, statements })
  const refused = { message: /this version of the client/ }

  await t.throwsAsync(stream.run('PRAGMA recursive_triggers = ON'), refused)
  await stream.runAll('BEGIN', 'INSERT INTO a VALUES (7, 7)')
  await t.throwsAsync(stream.run('PRAGMA user_version = 1'), refused)

  t.is(await stream.run('SELECT last_insert_rowid(), changes()'), '7,1')
})

test('a savepoint that fails leaves no transaction behind', async (t) => {
  const { open, openRemote } = await sqlCluster(t)
  const stream = openRemote()

  await t.throwsAsync(stream.run('SAVEPOINT 1st'), { message: /unrecognized token/ })
  await stream.run(insert('after syntax'))
  t.is(await open().run(values), 'after syntax')

  await whileLocked(open(), () => t.throwsAsync(stream.run('SAVEPOINT s'), busy))
  await stream.run(insert('after busy'))
  t.is(await open().run(values), 'after syntax,after busy')
})

test('the names of savepoints differ in the case of letters beyond ASCII', async (t) => {
  const { open } = await sqlCluster(t)

  await open().runAll('SAVEPOINT aé', 'SAVEPOINT aÉ', insert('kept'), 'RELEASE Aé')

  t.is(await open().run(values), 'kept')
})

test("the pragmas of a transaction do not reach its client's other calls", async (t) => {
  const { handle, open } = await sqlCluster(t)
  const server = new HranaServer(partitionOf(handle), { hasOneClient: true })
  const call = (): TestStream => Object.assign(open(), { server })
  const transaction = call()

  await transaction.runAll('BEGIN', 'PRAGMA defer_foreign_keys = ON')
  t.is(await call().run('PRAGMA defer_foreign_keys'), '0')

  await transaction.send({ type: 'close' })
  t.is(await call().run('PRAGMA defer_foreign_keys'), '0')
})

test("a table cannot take a name of the engine's that is written as a string", async (t) => {
  const stream = (await sqlCluster(t)).open()
  await stream.runAll('BEGIN', 'CREATE TEMP TABLE mine (a)')

  for (const table of ['mine', 'child']) {
    const renaming = stream.run(`ALTER TABLE ${table} RENAME TO '_Clustor_shadow'`)
    await t.throwsAsync(renaming, { message: /are the engine's/ })
  }
  await stream.run('ROLLBACK')
})

test('a transaction that a savepoint has begun heals without ROLLBACK', async (t) => {
  const stream = (await sqlCluster(t, { transactionMsMax: 1_000 })).open()
  await stream.runAll('SAVEPOINT s', insert('lost'))
  await pause(2_000)

  await t.throwsAsync(stream.run(insert('late')), busy)
  await t.throwsAsync(stream.run('ROLLBACK TO s'), busy)

  await stream.runAll('SAVEPOINT s', insert('next'), 'RELEASE s')
  t.is(await stream.run(values), 'next')
})

test('text and blobs that span the pieces of a response arrive whole', async (t) => {
  const stream = (await sqlCluster(t)).open()
  const text = `"${'😀'.repeat(30_000)}\u2028`
  const base64 = Buffer.from(text).toString('base64').replace(/=/g, '')

  const result = await stream.send(execute(`SELECT '${text}', CAST('${text}' AS BLOB)`))

  t.like(result, { rows: [[{ value: text }, { base64 }]] })
})

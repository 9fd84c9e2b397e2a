/** Plain SQLite is the specification of a library's connection. `SQL_SEEDS=1-2000` runs those seeds. */
import { test } from '../sim/world/virtual-test.js'
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import type { ExecutionContext } from 'ava'

import { SeededRandom } from '../../src/base/random.js'
import { Client } from '../../src/client.js'
import { defineDatabase, libsql, sqlClient } from '../../src/sqlite.js'
import { TestCluster } from '../../src/testing.js'
import type { TestClusterOptions } from '../../src/testing.js'
import { connectSimulated, interruptSql } from '../sim/world/runtime/sqlite.js'
import { CallMaker, listStatistics, schemaOf, withFunctions } from './differential/calls.js'
import type { Call } from './differential/calls.js'
import { differences } from './differential/differences.js'
import { largeCalls } from './differential/large-calls.js'
import { ClientSubject, HranaSubject, PlainSubject } from './differential/subjects.js'
import type { Subject } from './differential/subjects.js'
import { newKeys, smallCaches } from './fixtures/large-rows.js'

type Handle = Parameters<typeof sqlClient>[0]

const [firstSeed = 1, lastSeed = firstSeed] = (process.env['SQL_SEEDS'] ?? '1-16')
  .split('-')
  .map(Number)
const seedsPerCluster = 250
const callsPerSeed = 30
const timeoutShare = 0.05
const manual = readFileSync(
  new URL('../../../docs/reference/sql-access.md', import.meta.url),
  'utf8',
)
const execute = (sql: string): Call => ({ kind: 'execute', statements: [{ sql }] })
const listObjects =
  "SELECT type, name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name"

/** These outlast their timeout, the writes after they have changed rows. */
const slowStatements = [
  'SELECT time_out()',
  "INSERT INTO texts VALUES ('tea'), (time_out())",
  "INSERT INTO audit VALUES (run('DELETE FROM child'), 0), (time_out(), 0)",
]

const app = defineDatabase({
  connect(file) {
    const connection = withFunctions(connectSimulated(file))
    connection.function('time_out', { deterministic: false, varargs: false }, interruptSql)
    connection.exec(smallCaches)
    return connection
  },
})

/** The handles of a follower, of a remote client and of the leader. */
async function start(
  t: ExecutionContext,
  options: TestClusterOptions = {},
): Promise<[Handle, Handle, Handle]> {
  const cluster = await TestCluster.start({ machines: { app }, ...options })
  t.teardown(() => cluster.remove())
  const on = (name: string): Promise<Handle> => cluster.node(name).replicate('default', app)
  await on('n1')
  const leader = await cluster.leaderOf()
  const client = await Client.connect({ endpoints: [cluster.node(leader).status().clientListen] })
  t.teardown(() => client.close())
  const follower = cluster.names.find((name) => name !== leader)!
  return [await on(follower), await client.machine('default', app), await on(leader)]
}

/** Gives the cluster and a new file the same tables, and leaves no state in the file's connection. */
async function reset(handle: Handle, hasDeferredKeys: boolean): Promise<PlainSubject> {
  const client = sqlClient(handle)
  const { rows } = await client.execute(listObjects)
  const drops = rows.map(({ type, name }) => `DROP ${type as string} IF EXISTS ${name as string}`)
  const schema = schemaOf({ hasDeferredKeys })
  await client.migrate([
    ...drops,
    'PRAGMA user_version = 0',
    'PRAGMA application_id = 0',
    ...schema,
  ])
  const plain = new PlainSubject()
  const clearing = [
    'INSERT INTO audit (rowid) VALUES (0)',
    'DELETE FROM audit',
    'DELETE FROM audit',
  ]
  for (const sql of [...schema, ...clearing]) await plain.run(execute(sql))
  return plain
}

/** @returns the calls up to the first difference, with both of its outcomes; null without one. */
async function runSeed(seed: number, handles: readonly Handle[]): Promise<string | null> {
  const source = new SeededRandom(seed)
  const random = (): number => source.nextUint32() / 2 ** 32
  const handle = handles[seed % handles.length]!
  const client = seed % 2 === 0 ? 'libsql' : 'sqlClient'
  const hasDeferredKeys = random() < 0.5
  const hasNestedSql = seed % 4 < 2
  const plain = await reset(handle, hasDeferredKeys)
  const subject: Subject =
    client === 'libsql'
      ? new HranaSubject(libsql(handle), { keepsStream: random() < 0.5 })
      : new ClientSubject(sqlClient(handle, { intMode: 'bigint' }))
  const history: string[] = []
  const rollBack = (): Promise<unknown> =>
    Promise.all([plain, subject].map((each) => each.run(execute('ROLLBACK'))))
  const compare = async (call: Call): Promise<boolean> => {
    const { isInTransaction, isReadOnly } = plain
    const situation = {
      isInTransaction,
      isReadOnly,
      hasDeferredKeys,
      hasNestedSql,
      client,
    } as const
    if (differences.some(({ excludes }) => excludes?.(call, situation))) return true
    history.push(`${call.kind}: ${call.statements.map(({ sql }) => sql).join('; ')}`)
    const [expected, found] = [await plain.run(call), await subject.run(call)]
    const isAborted =
      plain.isInTransaction &&
      differences.some(({ abortsTransaction }) => abortsTransaction?.(call, situation, expected))
    if (isAborted) await rollBack()
    if (isAborted ? found.error?.code === expected.error?.code : isDeepStrictEqual(found, expected))
      return true
    history.push(`expected: ${JSON.stringify(expected)}`, `found: ${JSON.stringify(found)}`)
    return false
  }
  // The file does not get this statement, because it must leave no trace.
  const timeOut = async (): Promise<boolean> => {
    const sql = slowStatements[source.nextUint32() % slowStatements.length]!
    const { error } = await subject.run(execute(sql))
    history.push(`timeout: ${sql}: ${JSON.stringify(error)}`)
    return error?.message.includes('its SQL was still running') === true
  }
  const maker = new CallMaker(random, { hasNestedSql })
  let isEqual = true
  for (let count = 0; isEqual && count < callsPerSeed; count++) {
    const isSlow = random() < timeoutShare && !plain.isInTransaction && !plain.isReadOnly
    isEqual = await (isSlow ? timeOut() : compare(maker.next(plain.isInTransaction)))
  }
  await rollBack()
  const tables = ['parent', 'child', 'late', 'typed', 'audit', 'extra', 'texts', 'sqlite_sequence']
  for (const sql of [
    listObjects,
    listStatistics,
    'PRAGMA user_version',
    ...tables.map((name) => `SELECT * FROM ${name}`),
  ])
    isEqual &&= await compare(execute(sql))
  plain.close()
  return isEqual ? null : `seed ${seed}, ${client}\n${history.join('\n')}`
}

for (let from = firstSeed; from <= lastSeed; from += seedsPerCluster) {
  const to = Math.min(lastSeed, from + seedsPerCluster - 1)
  test(`a library gets the rows and errors of plain SQLite, with the seeds ${from} to ${to}`, async (t) => {
    const handles = await start(t)
    const failures: string[] = []
    for (let seed = from; seed <= to; seed++) {
      const failure = await runSeed(seed, handles)
      if (failure !== null) failures.push(failure)
    }
    t.is(failures.length, 0, failures.join('\n\n'))
  })
}

test('with keys, a library gets the rows and errors of plain SQLite on data that exceeds the caches', async (t) => {
  const handles = await start(t, { keys: newKeys() })
  const subject = new HranaSubject(libsql(handles[firstSeed % handles.length]!), {
    keepsStream: true,
  })
  const plain = new PlainSubject()
  t.teardown(() => plain.close())
  await plain.run(execute('PRAGMA temp_store = MEMORY'))

  for (const call of largeCalls(new SeededRandom(firstSeed)))
    t.deepEqual(await subject.run(call), await plain.run(call), call.statements[0]!.sql)
  t.is(await runSeed(firstSeed, handles), null)
})

test('the manual lists exactly the known differences, and their examples differ', async (t) => {
  const [handle] = await start(t)
  const section = /^## Differences from a file\n([^]*?)^#/m.exec(manual)![1]!
  const names = [...section.matchAll(/^\| (.+?) \|/gm)].slice(1).map(([, name]) => name)

  t.deepEqual(
    names,
    differences.map(({ name }) => name),
  )
  for (const { name, example } of differences) {
    if (example === undefined) continue
    const plain = await reset(handle, true)
    const outcomes = []
    for (const subject of [plain, new HranaSubject(libsql(handle), { keepsStream: true })]) {
      let last
      for (const sql of example)
        last = await subject.run({
          kind: sql.includes(';') ? 'script' : 'execute',
          statements: sql.split('; ').map((each) => ({ sql: each })),
        })
      await subject.run(execute('ROLLBACK'))
      outcomes.push(last)
    }
    plain.close()
    t.notDeepEqual(outcomes[0], outcomes[1], name)
  }
})

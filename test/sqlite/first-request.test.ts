import { test } from '../sim/world/virtual-test.js'

import { Connection } from '../../src/database/sessions/connection.js'
import { partitionOfHandle } from '../../src/database/sessions/handle-arguments.js'
import { RemoteDatabase } from '../../src/database/sessions/remote-database.js'
import type { SqlPartition, StatementsRequest } from '../../src/machine/entries/sql-partition.js'
import { pageCluster } from './fixtures/page-cluster.js'

const insert = "INSERT INTO a (v) VALUES ('x')"

/** @param alter returns what is sent instead of a request. The last reply counts. */
function connectTo(
  partition: SqlPartition,
  localTransactions: false | 'after-commits',
  alter = (request: StatementsRequest) => [request],
) {
  const sent: StatementsRequest[] = []
  const statements: SqlPartition['statements'] = async (request, options) => {
    const replies = []
    sent.push(request)
    for (const each of alter(request)) replies.push(await partition.statements(each, options))
    return replies.at(-1)!
  }
  const connection = new Connection(
    new RemoteDatabase({ ...partition, statements }, { localTransactions }),
  )
  return { sent, run: (...texts: string[]) => connection.run(texts.map((sql) => ({ sql }))) }
}

function withoutData(request: StatementsRequest): StatementsRequest {
  if (request.step !== 'begin') return request
  const { data: _data, ...plain } = request
  return plain
}

test('a statement that comes with BEGIN runs once, without a request of its own', async (t) => {
  const { on, follower, values } = await pageCluster(t)
  const partition = partitionOfHandle(await on(follower))
  const cases: [(request: StatementsRequest) => StatementsRequest[], string][] = [
    [(request) => [request], 'begin run commit'],
    [(request) => [request, request, withoutData(request)], 'begin run commit'],
    // An older leader ignores the data.
    [(request) => [withoutData(request)], 'begin run run commit'],
  ]
  for (const [alter, expected] of cases) {
    const { run, sent } = connectTo(partition, false, alter)

    t.like((await run('BEGIN', insert))[1], { changes: 1 })
    t.like((await run('SELECT changes()', 'COMMIT'))[0], { rows: [[1n]] })
    t.is(sent.map(({ step }) => step).join(' '), expected)
  }
  t.deepEqual(await values(), ['x', 'x', 'x'])

  const { run } = connectTo(partition, false)
  const [, large] = await run('BEGIN', 'SELECT zeroblob(5000000)')
  t.is((large as { rows: Uint8Array[][] }).rows[0]![0]!.length, 5_000_000)
  await run('ROLLBACK')
})

test('a client cannot continue a transaction that a delayed copy of its BEGIN has opened', async (t) => {
  const { on, follower, values } = await pageCluster(t)
  const handle = await on(follower)
  const partition = partitionOfHandle(handle)
  const { run, sent } = connectTo(partition, false)
  await run('BEGIN', 'SELECT count(*) FROM a')
  // It waits until the idle transaction is rolled back.
  await handle.commands.add('between')
  await partition.statements(sent[0]!, {})

  t.like((await run(insert, 'COMMIT'))[0], { code: 'SQLITE_BUSY' })
  t.deepEqual(await values(), ['between'])
})

test('transactions that read only commits run on their own nodes', async (t) => {
  const { cluster, on, values } = await pageCluster(t)
  const append = async (name: string) => {
    const { run, sent } = connectTo(partitionOfHandle(await on(name)), 'after-commits')
    for (let round = 0; round < 3; round++) {
      await run('BEGIN IMMEDIATE')
      // A read beside the transaction sees only commits, and must have all earlier writes.
      await run(`INSERT INTO a (v) VALUES (${(await values(name)).length})`, 'COMMIT')
    }
    t.deepEqual(sent, [])
  }

  await Promise.all([...cluster.names, ...cluster.names, ...cluster.names].map(append))

  t.deepEqual(await values(), [...Array(27).keys()])
})

import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../src/base/errors.js'
import { partitionOfHandle } from '../../src/database/sessions/handle-arguments.js'
import { sqlPartition } from '../../src/machine/entries/sql-partition.js'
import type { SqlPartition } from '../../src/machine/entries/sql-partition.js'
import { sqlClient } from '../../src/sqlite.js'
import type { SqlClient } from '../../src/sqlite.js'
import { pageCluster } from './fixtures/page-cluster.js'

type Handle = Parameters<typeof sqlClient>[0]

const pay = "INSERT INTO a (v) VALUES ('paid')"
const unknown = { code: 'OUTCOME_UNKNOWN' }
const countPayments = async (client: SqlClient) =>
  (await client.execute('SELECT * FROM a')).rows.length

/** Keeps all other writers waiting. */
async function holdWriteLock(
  handle: Handle,
  seconds: number,
): Promise<{ released: Promise<void> }> {
  const transaction = await sqlClient(handle).transaction()
  const hold = async (): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      await pause(1_000)
      await transaction.execute('SELECT 1')
    }
    await transaction.commit()
  }
  return { released: hold() }
}

/** A client whose first request of some kind times out at once, and reaches the leader all the same. */
function impatientClient(handle: Handle, step: 'propose' | 'commit'): SqlClient {
  const real = partitionOfHandle(handle)
  let isFirst = true
  const giveUp = (sent: Promise<unknown>): Promise<never> => {
    isFirst = false
    sent.catch(() => undefined)
    return Promise.reject(new ClustorError('ERR_TIMEOUT', 'no reply', { outcome: 'unknown' }))
  }
  const partition: SqlPartition = {
    ...real,
    propose: (...given) =>
      isFirst && step === 'propose' ? giveUp(real.propose(...given)) : real.propose(...given),
    statements: (request, options) =>
      isFirst && request.step === step
        ? giveUp(pause(1_000).then(() => real.statements(request, options)))
        : real.statements(request, options),
  }
  return sqlClient({ [sqlPartition]: partition } as unknown as Handle, { localTransactions: false })
}

for (const databaseFormat of ['auto', 'wal'] as const) {
  test(`a write that has not begun by its deadline never runs, with the format ${databaseFormat}`, async (t) => {
    const { on, follower, values } = await pageCluster(t, {
      databaseFormat,
      requestTimeoutMs: 3_000,
    })
    const handle = await on(follower)
    const client = sqlClient(handle)
    await client.execute('DELETE FROM a')
    const { released } = await holdWriteLock(handle, 8)

    await t.throwsAsync(client.execute(pay), unknown)
    t.is(await countPayments(sqlClient(handle)), 0)
    await t.throwsAsync(countPayments(client), { code: 'SQLITE_BUSY', message: /unknown outcome/ })
    await released

    t.is(await countPayments(client), 0)
    await client.execute(pay)
    t.deepEqual(await values(), ['paid'])
  })
}

test('a read waits for a write of its client that commits after OUTCOME_UNKNOWN', async (t) => {
  const { on, follower } = await pageCluster(t)
  const handle = await on(follower)
  const client = impatientClient(handle, 'propose')
  const { released } = await holdWriteLock(handle, 2)

  await t.throwsAsync(client.execute(pay), unknown)

  t.deepEqual(await Promise.all([countPayments(client), countPayments(client)]), [1, 1])
  await released
})

test('a read after a COMMIT with an unknown outcome is final', async (t) => {
  const { on, follower } = await pageCluster(t)
  const client = impatientClient(await on(follower), 'commit')
  const transaction = await client.transaction()
  await transaction.execute(pay)
  await t.throwsAsync(transaction.commit(), unknown)

  const found = await countPayments(client)
  await pause(10_000)

  t.is(await countPayments(client), found)
})

import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { sqlClient } from '../../src/sqlite.js'
import type { SqlClient } from '../../src/sqlite.js'
import { optionalInCi } from '../support/needs.js'
import { writerWatchOf } from '../../src/database/statements/writer-watch.js'
import { machineOn } from './fixtures/alter.js'
import { nodeProcesses } from './fixtures/node-processes.js'
import { ledger, pageCluster, partition } from './fixtures/page-cluster.js'

const longTest = optionalInCi('it takes long', test)

const insert = 'INSERT INTO a (v) VALUES (1)'
const lostBecause = (message: RegExp) => ({ code: 'SQLITE_BUSY', message })

const places = [
  { place: 'on the leader', role: 'leader', localTransactions: true, log: {} },
  { place: 'on a follower', role: 'follower', localTransactions: true, log: {} },
  { place: 'served by the leader', role: 'follower', localTransactions: false, log: {} },
  {
    place: 'on a statement log',
    role: 'follower',
    localTransactions: false,
    log: { databaseFormat: 'wal' },
  },
] as const

async function writeSlowly(client: SqlClient, durationMs: number): Promise<void> {
  const transaction = await client.transaction()
  await transaction.execute(
    `INSERT INTO a (v) VALUES (coalesce(work(${durationMs}), ${durationMs}))`,
  )
  await pause(50)
  await transaction.commit()
}

for (const { place, role, localTransactions, log } of places) {
  test(`a transaction ${place} may be idle until another writer waits, and its loss names one cause`, async (t) => {
    const limits = { transactionIdleMs: 500, transactionMsMax: 7_000 }
    const { cluster, on, values, ...names } = await pageCluster(t, { ...limits, ...log })
    const client = sqlClient(await on(names[role]), { localTransactions })
    const begin = async () => {
      const transaction = await client.transaction()
      await transaction.execute(insert)
      return transaction
    }

    // The comparison after a migration writes an entry too.
    await pause(2_000)
    const alone = await begin()
    await pause(6_000)
    await alone.commit()

    const idle = await begin()
    await (await on(names.other)).commands.add('waited')
    await t.throwsAsync(
      idle.commit(),
      lostBecause(
        /because it was idle for longer than transactionIdleMs while another writer waited;/,
      ),
    )

    const long = await begin()
    await pause(7_500)
    await t.throwsAsync(
      long.execute(insert),
      lostBecause(/because it lasted longer than transactionMsMax;/),
    )

    t.deepEqual(await values(), [1, 'waited'])
    const { lossCounts } = writerWatchOf(
      machineOn(cluster, localTransactions ? names[role] : names.leader),
    )
    t.deepEqual(Object.fromEntries(lossCounts), { idle: 1, 'too-long': 1 })
  })

  const slowTest = localTransactions ? test : longTest
  slowTest(
    `a slow statement ${place} commits when it is repeated, although other writers wait`,
    async (t) => {
      const { remote, within, ...names } = await nodeProcesses(t, log)
      // Every replica of a statement log repeats the statement, within the timeout of the commit.
      const durationsMs = 'databaseFormat' in log ? [2_000] : [2_000, 12_000]
      const writer = setInterval(() => {
        remote.commands.exec('SELECT 1').catch(() => undefined)
      }, 500)
      t.teardown(() => clearInterval(writer))

      for (const durationMs of durationsMs) {
        await within(names[role], async (node) => {
          const client = sqlClient(await node.replicate(partition, ledger), { localTransactions })
          const startMs = performance.now()
          await writeSlowly(client, durationMs).catch(async () => {
            // A remote caller learns of the failure while the former leader still runs its statement.
            if (!localTransactions)
              await pause(Math.max(0, startMs + durationMs + 500 - performance.now()))
            await writeSlowly(client, durationMs)
          })
        })
      }

      t.deepEqual(await remote.queries.column('SELECT v FROM a'), durationsMs)
    },
  )
}

longTest('transactionWaitMs and transactionMsMax may exceed their defaults', async (t) => {
  const limits = { transactionWaitMs: 25_000, transactionIdleMs: 60_000, transactionMsMax: 60_000 }
  const { on, follower, other, values } = await pageCluster(t, limits)
  const holder = await sqlClient(await on(follower)).transaction()
  const handle = await on(other)

  await Promise.all(
    [true, false].map((localTransactions) =>
      t.throwsAsync(
        writeSlowly(sqlClient(handle, { localTransactions }), 0),
        lostBecause(/waiting for 25 s/),
      ),
    ),
  )
  await pause(10_000)
  await holder.execute(insert)
  await holder.commit()

  t.deepEqual(await values(), [1])
})

test('another process may send 16 MiB in one request', async (t) => {
  const { remote } = await nodeProcesses(t)
  const client = sqlClient(remote)
  const text = `${'x'.repeat(16 * 2 ** 20 - 3)}end`
  const select = 'SELECT length(?1) || substr(?1, -3)'
  const expected = `${text.length}end`

  const { rows } = await client.execute({ sql: select, args: [text] })
  await client.execute({ sql: `INSERT INTO a (v) ${select}`, args: [text] })

  t.is(rows[0]![0], expected)
  t.deepEqual(await remote.queries.column('SELECT v FROM a'), [expected])
  await t.throwsAsync(client.execute({ sql: select, args: [text + text] }), {
    code: 'SQLITE_TOOBIG',
  })
})

test('a statement gets no extra time when no leader is running it', async (t) => {
  const { cluster, on, leader, follower, other } = await pageCluster(t)
  const client = sqlClient(await on(follower), { localTransactions: false })
  const transaction = await client.transaction()
  await transaction.execute(insert)
  await cluster.stop(other)
  await cluster.stop(leader)
  const startMs = performance.now()

  await t.throwsAsync(transaction.execute(insert), lostBecause(/ERR_TIMEOUT/))

  const durationMs = performance.now() - startMs
  t.true(durationMs < 12_000, `${durationMs} ms`)
})

longTest(
  "another process's slow statement commits at once if the voters wait for it",
  async (t) => {
    const { remote } = await nodeProcesses(t, {
      electionPatienceMs: 15_000,
      peerSilenceMsMax: 15_000,
    })

    await writeSlowly(sqlClient(remote), 12_000)

    t.deepEqual(await remote.queries.column('SELECT v FROM a'), [12_000])
  },
)

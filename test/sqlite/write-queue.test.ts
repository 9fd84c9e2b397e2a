import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import type { Node } from '../../src/index.js'
import { sqlClient } from '../../src/sqlite.js'
import { rankReasons } from '../../src/telemetry/ranking.js'
import type { Replica } from '../../src/replica/replica.js'
import { nodeProcesses } from './fixtures/node-processes.js'
import { ledger, partition } from './fixtures/page-cluster.js'

const slowReasons = async ({ why }: Node) => [
  ...(await why.reasons('slow-call')),
  ...(await why.reasons('slow-writes')),
]

test("slow writes are charged to a node's transactions, and not to an earlier slow call or the disk", async (t) => {
  const { remote, within, leader, follower } = await nodeProcesses(t)
  await remote.commands.exec('SELECT work(101)')

  await within(follower, async (node) => {
    const handle = await node.replicate(partition, ledger)
    for (let count = 0; count < 12; count++) {
      const transaction = await sqlClient(handle).transaction()
      await Promise.all([handle.commands.add('waits'), pause(300).then(() => transaction.commit())])
    }
  })

  const disk = { code: 'disk-slow', subject: leader, sentence: 'The disk is slow.', help: '' }
  const reasons = [disk, ...(await within(leader, slowReasons))]
  const causes = rankReasons(reasons.map((each) => ({ ...each, toldBy: leader }))).map(
    ({ cause }) => cause,
  )
  t.deepEqual(
    causes.map(({ code }) => code),
    ['disk-slow', 'slow-call', 'slow-writes'],
  )
  t.regex(causes[2]!.sentence, new RegExp(`held by transactions of ${follower} \\((9\\d|100) %\\)`))
})

test('each write is charged from its arrival, and a call explains the writes that have waited for it', async (t) => {
  const { remote: handle, within, leader } = await nodeProcesses(t)
  const waitsOf = (node: Node) => (node.partition(partition) as Replica).queueWaits!
  await pause(2_000)

  const transaction = await sqlClient(handle).transaction()
  await Promise.all([
    pause(200).then(() => handle.commands.add('early')),
    pause(700).then(() => handle.commands.add('late')),
    pause(1_000).then(() => transaction.commit()),
  ])
  const { totalsMs } = await within(leader, (node) => Promise.resolve(waitsOf(node)))
  t.is(Math.round(totalsMs.transaction / 100) * 100, 1_000 + 800 + 300)

  for (let count = 0; count < 20; count++) {
    await sqlClient(handle).execute('INSERT INTO a (v) VALUES (work(200))')
    await pause(400)
  }
  const shares = await within(leader, (node) => Promise.resolve(waitsOf(node).shares()))
  t.like(shares[0], { kind: 'call', name: 'statement INSERT INTO a (v) VALUES (work(?))' })
  t.false(shares.some(({ kind }) => kind === 'transaction'))
  const reasons = await within(leader, slowReasons)
  const [problem] = rankReasons(reasons.map((each) => ({ ...each, toldBy: leader })))
  t.like(problem, { cause: { code: 'slow-call' }, consequences: [{ code: 'slow-writes' }] })
})

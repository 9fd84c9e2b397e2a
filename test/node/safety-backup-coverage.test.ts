/** A backup holds the state that the cluster has kept, and a restore to a time holds every earlier write. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { defineMachine, memory, replaceFromBackup, restoreCluster } from '../../src/index.js'
import { TestCluster } from '../../src/testing.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { untilAccepted } from '../support/until-accepted.js'

const partition = 'default'

/** Each node has a backup folder of its own. That of n1 has 10 of the 110 keys. */
async function withSeparateBackups(t: ExecutionContext) {
  const cluster = await OperatedCluster.create(t)
  const table = ['n1', 'n2', 'n3']
  await Promise.all(
    table.map((name) => cluster.run(name, { table }, { backupTo: `/backup/${name}` })),
  )
  await cluster.untilVoters(partition, 3)
  for (const [to, count] of Object.entries({ n1: 10, n2: 100 })) {
    await untilAccepted(() => cluster.node(to).cluster.transferLeadership({ partition, to }))
    await cluster.fill(partition, to, count)
    await cluster.node(to).partition(partition)!.snapshots.backUp()
  }
  const source = { from: '/backup/n1', cluster: 'test', partition, atMs: Date.now() }
  return { cluster, source, request: { partition, atMs: source.atMs } }
}

test('a rollback refuses a backup that lacks earlier writes, and names the node whose backup has them', async (t) => {
  const { cluster, request } = await withSeparateBackups(t)

  await t.throwsAsync(cluster.node('n1').cluster.rollBackPartition(request), {
    code: 'ERR_BACKUP_INCOMPLETE',
    message: /Send the command to n2.*--index/,
  })
  await cluster.node('n2').cluster.rollBackPartition(request)

  t.is(await cluster.count(partition), 110)
})

test('an offline rollback to such a backup needs an index, and a new cluster gets a warning', async (t) => {
  const { cluster, source } = await withSeparateBackups(t)
  await cluster.stopAll()
  const to = cluster.dataDir('n1')

  await t.throwsAsync(replaceFromBackup({ ...source, to }), {
    message: /backup lacks entries.*--index/,
  })
  const { warnings, partitions } = await restoreCluster({
    ...source,
    to: '/clone',
    newCluster: 'clone',
  })

  t.regex(warnings.join(), /Any write between that and the chosen time is missing/)
  const { index } = partitions[0]!
  t.like(await replaceFromBackup({ ...source, to, index }), { index })
})

const list = defineMachine({
  storage: memory(),
  initial: () => ({ items: [] as string[] }),
  commands: { add: ({ items }, item: string) => items.push(item) },
  queries: { items: ({ items }) => items },
})

test('the entries of a typed machine keep their times when they are uploaded after a restart', async (t) => {
  await using cluster = await TestCluster.start({
    names: ['n1'],
    machines: { list },
    backupTo: '/backup',
    backupLagMs: 600_000,
  })
  const { commands } = await cluster.node('n1').replicate(partition, list)
  await cluster.node('n1').partition(partition)!.snapshots.backUp()
  await commands.add('good')
  await pause(2)
  const request = { partition, atMs: Date.now() }
  await commands.add('bad')
  await cluster.stop('n1')
  const offline = replaceFromBackup({
    ...request,
    from: '/backup',
    cluster: 'test',
    to: cluster.dataDir('n1'),
  })
  await t.throwsAsync(offline, { message: /which begin before the chosen time/ })
  const node = await cluster.open('n1')
  await node.ready()

  const { warnings } = await node.cluster.rollBackPartition(request)

  t.deepEqual(warnings, [])
  t.deepEqual(await (await node.replicate(partition, list)).queries.items(), ['good'])
})

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { Volume } from '../../src/node/common/volume.js'
import { test } from '../sim/world/virtual-test.js'
import { readAnyNodeFile } from '../../src/node/members/node-file.js'
import { NodeFileWriter } from '../../src/node/members/node-file-writer.js'
import { until } from '../../src/testing.js'
import { LoopbackCluster, putCommand } from '../cluster/loopback-cluster.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'

const idOf = (cluster: OperatedCluster, name: string): unknown =>
  (
    JSON.parse(readFileSync(join(cluster.dataDir(name), 'node.json'), 'utf8')) as {
      belonging: { clusterId?: string }
    }
  ).belonging.clusterId

test('founders and joiners share one cluster id, and another cluster has another', async (t) => {
  const [cluster, other] = [await OperatedCluster.found(t), await OperatedCluster.found(t, ['n1'])]
  await cluster.run('n4', { join: 'n1' })
  await cluster.untilVoters('default', 4)

  const ids = new Set(cluster.running.map((name) => idOf(cluster, name)))

  t.is(ids.size, 1)
  t.regex(String([...ids][0]), /^[\da-f]{32}$/)
  t.false(ids.has(idOf(other, 'n1')))
})

test('the first node rejoins after it lost its disk, with its old command line', async (t) => {
  const cluster = await OperatedCluster.create(t)
  await cluster.grow('n1', 'n2', 'n3')
  await cluster.fill('default')
  await cluster.stop('n1')
  cluster.wipe('n1')

  await cluster.run('n1')

  t.is(await cluster.count('default', ['n1']), 50)
  await cluster.untilVoters('default', 3)
  t.like(cluster.node('n1').status(), { replica: 4 })
})

test('a node that founded a second cluster stops serving when the first one dials it', async (t) => {
  const cluster = await OperatedCluster.create(t)
  await cluster.grow('n1', 'n2', 'n3')
  await cluster.fill('default')
  await cluster.stopAll()
  cluster.wipe('n1')
  await cluster.run('n1')
  await cluster.fill('default', 'second', 1)

  await Promise.all([cluster.run('n2'), cluster.run('n3')])

  t.regex(await cluster.untilReason('n1', 'node-halted'), /stopped serving.*--join 127/)
  t.like(await cluster.node('n1').health.report(), { status: 'unhealthy' })
  await t.throwsAsync(cluster.count('default', ['n1'], 1_000))
  for (let client = 0; client < 6; client++) t.is(await cluster.count('default'), 50)

  await cluster.stop('n1')
  await cluster.run('n1')
  await t.throwsAsync(cluster.node('n1').ready(), { code: 'ERR_CLUSTER_MISMATCH' })

  await cluster.stop('n1')
  renameSync(cluster.dataDir('n1'), `${cluster.dataDir('n1')}.aside`)
  await cluster.run('n1', { join: 'n2' })
  await cluster.untilVoters('default', 3)
  t.is(await cluster.count('default', ['n1']), 50)
})

test('the second cluster serves again once the nodes of the first are stopped', async (t) => {
  const cluster = await OperatedCluster.create(t)
  await cluster.grow('n1', 'n2')
  await cluster.stopAll()
  cluster.wipe('n1')
  await cluster.run('n1')
  await cluster.fill('default', 'second', 3)
  await cluster.run('n2')
  await cluster.untilReason('n1', 'node-halted')

  await cluster.stopAll()
  await cluster.run('n1')

  t.is(await cluster.count('default'), 3)
})

test('without a control plane, too, a wiped first node rejoins', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  const alone = (name: string) => ({
    members: { [name]: { listen: cluster.listenOf(name), clientListen: cluster.endpoint(name) } },
  })
  const first = await cluster.start('n1', alone('n1'))
  for (const name of ['n2', 'n3'])
    await cluster.start(name, { ...alone(name), join: [cluster.listenOf('n1')] })
  await until(() =>
    cluster.names.every((name) => cluster.partition(name).status().voters.length === 3),
  )
  const { index } = await first.propose(putCommand('a', 'one'))
  await cluster.stop('n1')
  cluster.wipe('n1')

  const back = await cluster.start('n1', alone('n1'))

  t.is(await back.readAt(index, (machine) => machine.keyCount, { timeoutMs: 60_000 }), 1)
})

test('a flipped bit in node.json and its copy is reported as corruption, whichever field it hits', async (t) => {
  const cluster = await OperatedCluster.found(t, ['n1'])
  await cluster.stop('n1')
  const file = join(cluster.dataDir('n1'), 'node.json')
  const copy = join(cluster.dataDir('n1'), 'node.copy.json')
  const text = readFileSync(file, 'utf8')

  for (const [whole, flipped] of [
    ['"placement"', '"qlacement"'],
    ['"format": 2', '"format": 3'],
    ['"replica": 1', '"replica": 3'],
  ] as const) {
    for (const each of [file, copy]) writeFileSync(each, text.replace(whole, flipped))
    await t.throwsAsync(cluster.run('n1'), { code: 'ERR_LOG_CORRUPT', message: /is corrupt/ })
  }
})

test('an upgraded cluster goes on when a node that was removed before it had an id returns', async (t) => {
  const three = ['n1', 'n2', 'n3']
  const cluster = await OperatedCluster.create(t)
  await cluster.grow('n1', 'n2', 'n3')
  await cluster.stop('n3')
  for (const node of ['n3', 'n2']) await cluster.node('n1').cluster.removeNode({ node })
  await cluster.stopAll()
  // As an upgrade leaves them: n1 with an id that is not from its founding, and n3 with none.
  for (const name of three) {
    const { belonging, ...record } = readAnyNodeFile(cluster.dataDir(name))!
    const { clusterId: _, ...rest } = belonging!
    const directory = name === 'n1' ? 'from-an-earlier-release' : record.directory
    await new NodeFileWriter(new Volume(cluster.dataDir(name))).write({
      ...record,
      directory,
      belonging: name === 'n1' ? belonging : rest,
    })
  }
  await cluster.run('n1')

  await cluster.run('n3')

  await until(() =>
    cluster
      .node('n3')
      .status()
      .peers.some(
        ({ node, lastError }) => node === 'n1' && lastError?.code === 'ERR_REPLICA_MISMATCH',
      ),
  )
  t.is(await cluster.count('default', ['n1']), 0)
})

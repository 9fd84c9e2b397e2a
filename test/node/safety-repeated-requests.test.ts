/** An operator's request takes effect once, on whichever nodes it arrives. */
import { test } from '../sim/world/virtual-test.js'
import { until } from '../../src/testing/until.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'

const partition = 'default'

test('a repeated rollback gets its first answer from every node, also after a restart and another rollback', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.fill(partition)
  const request = { partition, atMs: Date.now(), idempotencyKey: 'undo' }
  const rollBack = (name: string, more = {}) =>
    cluster.node(name).cluster.rollBackPartition({ ...request, ...more })
  const first = await rollBack('n1')
  await cluster.fill(partition, 'later', 20)

  t.deepEqual(await rollBack('n2'), first)
  await rollBack('n3', { atMs: Date.now(), idempotencyKey: 'other' })
  await cluster.stopAll()
  await Promise.all(['n1', 'n2', 'n3'].map((name) => cluster.run(name)))
  await cluster.untilVoters(partition, 3)

  await t.throwsAsync(rollBack('n1', { index: 5 }), { code: 'ERR_IDEMPOTENCY_KEY_REUSED' })
  for (const name of cluster.running) t.deepEqual(await rollBack(name), first)
  t.is(await cluster.count(partition), 70)
})

test('attempts of one rollback on all nodes at once begin one history', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.fill(partition)
  const request = { partition, atMs: Date.now(), idempotencyKey: 'undo' }
  const rollBack = (name: string) => cluster.node(name).cluster.rollBackPartition(request)

  const outcomes = await Promise.allSettled(cluster.running.map(rollBack))
  const { epoch } = await until(() => rollBack('n2'))

  for (const outcome of outcomes) {
    t.like(
      outcome,
      outcome.status === 'fulfilled' ? { value: { epoch } } : { reason: { outcome: 'unknown' } },
    )
  }
  t.is(await cluster.count(partition), 50)
})

test('a rollback of an epoch that has ended since its preview is refused', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.fill(partition)
  const request = { partition, atMs: Date.now() }
  const { endsEpoch } = await cluster.node('n1').cluster.previewRollback(request)
  await cluster.node('n1').cluster.rollBackPartition({ ...request, endsEpoch })
  await cluster.fill(partition, 'later', 20)

  const late = cluster.node('n2').cluster.rollBackPartition({ ...request, endsEpoch })

  await t.throwsAsync(late, { code: 'ERR_HISTORY_CHANGED' })
  t.is(await cluster.count(partition), 70)
})

test('a client rolls a partition back while _control has no majority', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const holders = await cluster.createFilled('orders', 1)
  const request = { partition: 'orders', atMs: Date.now() }
  await cluster.fill('orders', 'bad', 20)
  for (const name of cluster.running.filter((each) => !holders.includes(each)))
    await cluster.stop(name)

  await cluster.ask(holders, (client) => client.cluster.rollBackPartition(request))

  t.is(await cluster.count('orders'), 50)
})

test('a late freeze does not undo a thaw, and a late thaw does not end another freeze', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const [first, second] = [cluster.node('n1').cluster, cluster.node('n2').cluster]
  const request = { partition, idempotencyKey: 'maintenance' }
  const early = { partition, idempotencyKey: 'before any freeze' }
  await first.thawPartition(early)
  const frozen = await first.freezePartition(request)
  await first.thawPartition(request)

  t.deepEqual(await second.freezePartition(request), frozen)
  await cluster.fill(partition)

  await first.freezePartition({ partition })
  for (const each of [request, early]) await second.thawPartition(each)
  await t.throwsAsync(cluster.fill(partition, 'late', 1), { code: 'ERR_FROZEN' })
})

test('a late freeze leaves a new partition of the same name alone', async (t) => {
  const cluster = await OperatedCluster.found(t)
  const [first, second] = [cluster.node('n1').cluster, cluster.node('n2').cluster]
  const orders = { partition: 'orders', machine: 'key-value' }
  const request = { partition: 'orders', idempotencyKey: 'maintenance' }
  await first.createPartition(orders)
  const frozen = await first.freezePartition(request)
  await first.deletePartition({ partition: 'orders' })
  await first.createPartition(orders)

  t.deepEqual(await second.freezePartition(request), frozen)

  await t.notThrowsAsync(cluster.fill('orders', 'new', 1))
})

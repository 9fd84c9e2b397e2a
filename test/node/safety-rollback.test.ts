/** A new history fences the old one. */
import { setTimeout as sleep } from 'node:timers/promises'

import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { forceNodeRecovery } from '../../src/node/recovery/force-node.js'
import { until } from '../../src/testing/until.js'
import { OperatedCluster } from '../cluster/operated-cluster.js'
import { untilAccepted } from '../support/until-accepted.js'

/** 50 keys up to `index`, and 20 after it, all in the backup. */
async function backedUp(t: ExecutionContext, partition = 'default', names = ['n1', 'n2', 'n3']) {
  const cluster = await OperatedCluster.found(t, names)
  const holders = partition === 'default' ? names : await cluster.createFilled(partition, 3)
  const index = await cluster.fill(partition)
  const lastVersion = await cluster.fill(partition, 'bad', 20)
  const leader = await until(() =>
    holders
      .map((name) => cluster.node(name).partition(partition)!)
      .find((each) => each.status().role === 'leader'),
  )
  await leader.snapshots.backUp()
  return { cluster, holders, lastVersion, request: { partition, index } }
}

const lockToken = (cluster: OperatedCluster): Promise<number> =>
  cluster.ask(cluster.running, async (client) => {
    await using lock = await client.keyValue('default').lock('job')
    return lock.token
  })

test('writes after a rollback are kept, although its node is slow to come back', async (t) => {
  const { cluster, request } = await backedUp(t)
  await cluster.stop('n3')

  const done = await cluster.node('n1').cluster.rollBackPartition(request)
  await Promise.all([cluster.stop('n1'), cluster.stop('n2')])
  await Promise.all([cluster.run('n2'), cluster.run('n3')])
  const early = cluster.ask(['n2', 'n3'], (client) =>
    client.keyValue('default').put('early', 'v', { timeoutMs: 20_000 }),
  )

  t.like(done, { node: 'n1', index: request.index })
  await t.throwsAsync(early)
  t.deepEqual(await cluster.node('n3').why.reasons('majority-damaged'), [])
  await cluster.run('n1')
  await cluster.untilVoters('default', 3)
  t.is(await cluster.count('default'), 50)
})

test('a node without the partition passes a rollback on, and versions are not reused', async (t) => {
  const names = ['n1', 'n2', 'n3', 'n4']
  const { cluster, holders, request } = await backedUp(t, 'orders', names)
  await cluster.fill('default')
  const lastVersion = await cluster.fill('orders', 'not backed up', 5)
  const outsider = names.find((name) => !holders.includes(name))!

  await cluster.ask([outsider], (client) => client.cluster.rollBackPartition(request))

  t.true((await cluster.fill('orders', 'new', 1)) > lastVersion)
  await cluster.untilVoters('orders', 3)
  t.deepEqual([await cluster.count('orders'), await cluster.count('default')], [51, 50])
  for (const name of holders) t.deepEqual(cluster.setAsideOn(name), ['orders'])
})

test('a rollback that is refused changes nothing', async (t) => {
  const { cluster, request, lastVersion } = await backedUp(t)
  const rollBack = (more: object) =>
    cluster.node('n1').cluster.rollBackPartition({ ...request, ...more })

  await t.throwsAsync(rollBack({ index: lastVersion + 1_000 }), { code: 'ERR_BACKUP_INCOMPLETE' })
  for (const more of [
    { index: undefined },
    { index: -1 },
    { at: 5 },
    { partition: '_control' },
    { partition: 'typo' },
  ])
    await t.throwsAsync(rollBack(more), { code: 'ERR_INVALID_ARGUMENT' })
  await Promise.all([cluster.stop('n2'), cluster.stop('n3')])
  await t.throwsAsync(rollBack({}), {
    message: /not rolled back, because too few .* \(n2: .*; n3: /,
  })

  await cluster.run('n2')
  t.is(await cluster.count('default'), 70)
})

test('a rollback waits for a replica that is opening', async (t) => {
  const { cluster, request } = await backedUp(t)
  await cluster.node('n2').partition('default')!.snapshot()
  await Promise.all([cluster.stop('n2'), cluster.stop('n3')])
  let isHeld = true
  class SlowMachine extends KeyValueMachine {
    override async restore(...given: Parameters<KeyValueMachine['restore']>): Promise<void> {
      await until(() => !isHeld)
      await super.restore(...given)
    }
  }
  await cluster.run('n2', undefined, { machines: { 'key-value': () => new SlowMachine() } })
  await cluster.node('n1').cluster.resumeNode({ node: 'n1' })

  const rollback = cluster.node('n1').cluster.rollBackPartition(request)
  await Promise.all([t.notThrowsAsync(rollback), sleep(2_000).then(() => (isHeld = false))])

  t.is(await cluster.count('default'), 50)
})

test('of two rollbacks at once at most one succeeds, and a repetition completes any other outcome', async (t) => {
  const { cluster, request } = await backedUp(t)
  const rollBack = (name: string, idempotencyKey?: string) =>
    cluster.node(name).cluster.rollBackPartition({ ...request, idempotencyKey })

  const outcomes = await Promise.allSettled([rollBack('n1'), rollBack('n2'), rollBack('n3')])
  const done = await until(() => rollBack('n2', 'once'))
  await cluster.fill('default', 'new', 5)

  t.true(outcomes.filter(({ status }) => status === 'fulfilled').length <= 1)
  t.deepEqual(await rollBack('n2', 'once'), done)
  await cluster.untilVoters('default', 3)
  t.is(await cluster.count('default'), 55)
})

test('a rollback is not repeated without the node that may have completed the first one', async (t) => {
  const { cluster, request } = await backedUp(t)
  const lastVersion = await cluster.fill('default', 'not backed up', 5)
  // It does not wait for the others to get the new history.
  const hasty = cluster.node('n1').cluster.rollBackPartition({ ...request, timeoutMs: 1 })
  await t.throwsAsync(hasty, { message: /only 1 of its 3 voters/ })
  await cluster.stop('n1')
  const again = () => cluster.node('n2').cluster.rollBackPartition(request)

  await t.throwsAsync(again(), { message: /not rolled back, because too few .* \(n1: / })

  await cluster.run('n1')
  await until(again)
  t.true((await cluster.fill('default', 'new', 1)) > lastVersion)
  await cluster.untilVoters('default', 3)
  t.is(await cluster.count('default'), 51)
})

test('lock tokens and terms keep growing across forced recoveries and rollbacks', async (t) => {
  const { cluster, request } = await backedUp(t)
  const termOf = (name: string): number => cluster.node(name).partition('default')!.status().term
  await cluster.stop('n3')
  await cluster.fill('default', 'lost', 100)
  for (const to of ['n1', 'n2', 'n1', 'n2'])
    await untilAccepted(() =>
      cluster.node('n1').cluster.transferLeadership({ partition: 'default', to }),
    )
  const [tokens, terms] = [[await lockToken(cluster)], [termOf('n1')]]
  const note = async (): Promise<void> => {
    tokens.push(await lockToken(cluster))
    terms.push(termOf('n3'))
  }

  await cluster.stopAll()
  await forceNodeRecovery(cluster.dataDir('n3'))
  await cluster.run('n3')
  await note()
  await Promise.all([cluster.run('n1'), cluster.run('n2')])
  await cluster.untilVoters('default', 3)
  await cluster.node('n3').partition('default')!.snapshots.backUp()
  await cluster.node('n3').cluster.rollBackPartition(request)
  await note()

  for (const numbers of [tokens, terms]) {
    t.true(numbers.every(Number.isSafeInteger))
    t.true(numbers[0]! < numbers[1]! && numbers[1]! < numbers[2]!, numbers.join())
  }
})

test('a node that returns with writes which the others have lost proves the loss', async (t) => {
  const cluster = await OperatedCluster.found(t)
  await cluster.fill('default')
  await cluster.stopAll()
  const putBack = cluster.keepPartition('n2', 'default')
  await Promise.all([cluster.run('n1'), cluster.run('n2')])
  await cluster.fill('default', 'lost')
  await cluster.fill('default', 'last', 1)
  await cluster.stopAll()
  putBack()
  cluster.wipe('n2', 'anchors.json')
  await Promise.all([cluster.run('n2'), cluster.run('n3')])
  await cluster.fill('default', 'new', 5)

  await cluster.run('n1')

  const said = await until(async () => {
    const asked = cluster.running.map((name) => cluster.node(name).why.reasons('history-lost'))
    return (await Promise.all(asked)).flat()[0]?.sentence
  })
  t.regex(
    said,
    /default has stopped, because a replica has committed entry \d+, which its leader lacks/,
  )
  const stopped = cluster.running
    .map((name) => cluster.node(name).partition('default')!)
    .find((replica) => replica.status().role === 'stopped')!
  await t.throwsAsync(
    stopped.read(() => null),
    { code: 'ERR_LOG_ROLLED_BACK' },
  )
  await sleep(5_000)
  t.deepEqual(
    cluster.running.flatMap((name) => cluster.setAsideOn(name)),
    [],
  )
})

import { test } from '../sim/world/virtual-test.js'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { Client } from '../../src/client.js'
import type { CommittedBatch, StateMachine } from '../../src/index.js'
import { TestCluster } from '../../src/testing.js'

class Counter implements StateMachine {
  total = 0

  apply(batch: CommittedBatch): readonly unknown[] {
    return batch.map(({ payload }) => (this.total += Number(Buffer.from(payload))))
  }
}

const forward = { forward: true, timeoutMs: 60_000 } as const

test('forwarded proposals apply once and in order through a leader change', async (t) => {
  const machines = { counter: () => new Counter() }
  // Under this load a starved machine may not store a vote within the default election timeout.
  const patience = { electionTimeoutMsMin: 1_000, electionTimeoutMsMax: 2_000 }
  const parentDirectory = diskTmpdir()
  const cluster = await TestCluster.start({ parentDirectory, machines, ...patience })
  t.teardown(() => cluster.remove())
  const on = (name: string) => cluster.node(name).whenOpen<Counter>('default')
  for (const name of cluster.names) await (await on(name)).propose('1', forward)
  const leader = await cluster.leaderOf()
  const [follower = '', other = ''] = cluster.names.filter((name) => name !== leader)
  const partition = await on(follower)

  const proposed = Array.from({ length: 3_000 }, () => partition.propose('1', forward))
  const answers = Promise.all(proposed)
  await Promise.race([proposed[0], answers])
  await cluster.stop(leader)
  const during = await (await on(other)).read(({ total }) => total, forward)
  const totals = (await answers).map(({ result }) => Number(Buffer.from(result)))

  t.true(during >= 4)
  t.deepEqual(
    totals,
    Array.from({ length: 3_000 }, (_, at) => 4 + at),
  )
  t.is(await (await on(other)).read(({ total }) => total, forward), 3_003)
  await cluster.stop(follower)
  await t.throwsAsync(partition.propose('1', forward), { code: 'ERR_CLOSED' })
})

test('a node that closes while clients are connected reports no problem', async (t) => {
  const options = { machines: { counter: () => new Counter() } }
  const cluster = await TestCluster.start({ ...options, names: ['n1'] })
  t.teardown(() => cluster.remove())
  const { endpoints } = cluster
  const [gone, staying] = [await Client.connect({ endpoints }), await Client.connect({ endpoints })]
  t.teardown(() => staying.close())
  await (await cluster.node('n1').whenOpen('default')).propose('1', forward)

  await gone.close()
  await cluster.stop('n1')

  t.deepEqual(cluster.problems, [])
})

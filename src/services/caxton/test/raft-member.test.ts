import test from 'ava'
import type { ExecutionContext } from 'ava'
import { TestCluster, until } from 'clustor/testing'
import { changeMember } from '../control/raft-member.js'
import type { Host } from '../host/host.js'

/** Three nodes without a control plane, as before `cluster upgrade finalize`; one follower has just stopped. */
async function withStoppedFollower(t: ExecutionContext) {
  const cluster = await TestCluster.start({ profile: 'wan' })
  t.teardown(() => cluster.remove())
  const stateMachine = () => ({ apply: (batch: readonly unknown[]) => batch.map(() => null) })
  await Promise.all(
    cluster.names.map((name) => cluster.node(name).openPartition('default', { stateMachine })),
  )
  const id = await cluster.leaderOf()
  const node = cluster.node(id)
  const partition = await node.whenOpen('default')
  await partition.propose(Buffer.from('first'))
  const [stopped = '', running = ''] = cluster.names.filter((name) => name !== id)
  // One follower is enough to commit, so the other may not have answered yet.
  await until(async () => {
    const { peers, commitIndex } = partition.status()
    const isConnected = (await node.cluster.nodes()).every((row) => row.isConnected)
    return isConnected && peers.every(({ matchIndex }) => matchIndex >= commitIndex)
  })
  await cluster.stop(stopped)
  await until(async () => (await node.cluster.nodes()).some(({ isConnected }) => !isConnected))
  return { host: { id, node, partition } as unknown as Host, partition, stopped, running }
}

for (const action of ['remove', 'demote'] as const) {
  test(`without a control plane, ${action} keeps a majority of reachable voters`, async (t) => {
    const { host, partition, stopped, running } = await withStoppedFollower(t)

    await t.throwsAsync(changeMember(host, running, action), {
      code: 'ERR_UNREACHABLE',
      message: new RegExp(`${stopped} does not answer`),
    })
    t.is(partition.status().voters.length, 3)

    await changeMember(host, stopped, action)
    await partition.propose(Buffer.from('second'))
    t.is(partition.status().voters.length, 2)
  })
}

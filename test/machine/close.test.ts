import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { StateMachine } from '../../src/index.js'
import { TestCluster } from '../../src/testing.js'

const apply = (batch: readonly unknown[]) => batch.map(() => null)

async function start(t: ExecutionContext, machine: StateMachine, shutdownTimeoutMs = 60_000) {
  const cluster = await TestCluster.start({
    names: ['n1'],
    machines: { own: () => machine },
    shutdownTimeoutMs,
  })
  t.teardown(() => cluster.remove())
  await cluster.node('n1').whenOpen('default')
  return cluster
}

test('a machine whose close closes the node runs it once', async (t) => {
  let calls = 0
  const service = {
    apply,
    async close() {
      calls += 1
      await cluster.node('n1').close()
    },
  }
  const cluster: TestCluster = await start(t, service)

  await service.close()

  t.is(calls, 1)
  t.deepEqual(cluster.problems, [])
})

test('a close that never ends is reported, and the node closes', async (t) => {
  const cluster = await start(t, { apply, close: () => new Promise(() => undefined) }, 0)

  await cluster.stop('n1')

  t.regex(cluster.problems.map(({ message }) => message).join(), /has not closed after 1000 ms/)
})

test('a machine that is used again is closed again, by the node or by the program', async (t) => {
  let calls = 0
  const machine = { apply, close: () => (calls += 1) }
  const cluster = await start(t, machine)
  const reopen = async () => {
    await cluster.open('n1')
    await cluster.node('n1').whenOpen('default')
  }

  await cluster.stop('n1')
  await reopen()
  await cluster.stop('n1')
  t.is(calls, 2)

  await reopen()
  machine.close()
  t.is(calls, 3)
  await cluster.stop('n1')
  t.is(calls, 3)
})

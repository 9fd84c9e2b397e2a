import { test } from '../sim/world/virtual-test.js'
import { until } from '../../src/testing.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'

const names = ['n1', 'n2', 'n3'] as const
/** Followers wait this long after the last heartbeat, so a leader that appears much sooner was handed the leadership. */
const electionTimeoutMs = 6_000

test('a leader that is told to stop transfers its leadership, and no write fails', async (t) => {
  const nodes = await VirtualNodes.create(t, [
    `--election-timeout-ms-min=${electionTimeoutMs}`,
    `--election-timeout-ms-max=${electionTimeoutMs + 2_000}`,
  ])
  await nodes.found(names)
  const leader = await nodes.leader()
  const { term } = await nodes.status(leader)
  await using client = await nodes.client(names)
  const store = client.keyValue('default')
  await store.put('first', 'x')

  const stoppedAtMs = performance.now()
  const stopped = nodes.kill(leader, 'SIGTERM')
  const writing = (async () => {
    while (nodes.isRunning(leader)) await store.put('k', 'v')
  })()
  const others = names.filter((name) => name !== leader)
  const successor = await until(async () => {
    const views = await Promise.all(others.map((name) => nodes.status(name)))
    return views.find(({ role }) => role === 'leader')
  })
  const elapsedMs = performance.now() - stoppedAtMs

  t.is(successor.term - term, 1)
  t.true(elapsedMs < electionTimeoutMs - 1_000, `a successor led after ${elapsedMs} ms`)
  await t.notThrowsAsync(Promise.all([writing, stopped]))
  t.is(await nodes.process(leader).exited(), 0)
})

import { once } from 'node:events'
import test from 'ava'
import { Client } from '../../src/client.js'
import { DevCluster, clustor } from '../cluster/command.js'

interface Pause {
  readonly longestMs: number
  readonly failures: number
}

/** Ends the leader of a cluster in the middle of writes, and tells the longest time without an answer. */
async function pauseAt(signal: 'SIGTERM' | 'SIGKILL'): Promise<Pause> {
  const cluster = await DevCluster.start()
  try {
    const { nodes } = cluster.ready
    const endpoints = nodes.map(({ client }) => client)
    await using client = await Client.connect({ endpoints })
    const store = client.keyValue('default')
    await store.put('first', 'x')
    const { stdout } = await clustor(['status', '--json', ...cluster.endpoints])
    const { leader } = JSON.parse(stdout) as { readonly leader: string }
    const pid = nodes.find(({ name }) => name === leader)?.pid ?? 0

    const startMs = performance.now()
    let [lastMs, longestMs, failures, killed] = [startMs, 0, 0, false]
    while (performance.now() - startMs < 3_000) {
      if (!killed && performance.now() - startMs > 1_000) killed = process.kill(pid, signal)
      await store.put('k', 'v').catch(() => (failures += 1))
      longestMs = Math.max(longestMs, performance.now() - lastMs)
      lastMs = performance.now()
    }
    return { longestMs, failures }
  } finally {
    const exited = once(cluster.child, 'exit')
    cluster.child.kill('SIGINT')
    await exited
  }
}

/** What else the machine does can only make a pause longer, so the shortest of a few counts. */
const triesMax = 5

test('a leader that is told to stop hands over first: writes pause for less time than when it is killed', async (t) => {
  const killed = await pauseAt('SIGKILL')
  let shortestMs = Infinity
  for (let tries = 0; tries < triesMax && shortestMs >= killed.longestMs; tries++) {
    const told = await pauseAt('SIGTERM')
    t.is(told.failures, 0)
    shortestMs = Math.min(shortestMs, told.longestMs)
  }

  t.log(`longest pause: ${Math.round(shortestMs)} ms, killed ${Math.round(killed.longestMs)} ms`)
  t.true(shortestMs < killed.longestMs)
})

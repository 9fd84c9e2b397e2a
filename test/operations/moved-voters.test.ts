/** When a leader removes the voter that a move replaces (docs/explanation/membership.md). */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { Crowd, quickSleep } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

/** The replica on n3 is being moved to n4, which cannot catch up until `resume` is called. */
async function beginMove(t: ExecutionContext) {
  const machines = { store: () => new KeyValueMachine() }
  const crowd = await Crowd.start(t, { machines, ...quickSleep, sleepAfterMs: 0 })
  const { cluster } = await crowd.connect(t, ['n1'])
  await cluster.createPartition({ partition: 'p', machine: 'store', replicas: 3 })
  await crowd.join('n4')
  await crowd.lead('p', 'n1')
  // The nodes and the leadership are no longer new.
  await pause(5_000)
  const resume = currentWorld()!.machine('n4').disk.hang()
  const moved = cluster.movePartition({ partition: 'p', from: 'n3', to: 'n4', timeoutMs: 60_000 })
  await until(() => crowd.status('n2', 'p')?.configuration.learners.length === 1)
  const finish = async (): Promise<void> => {
    resume()
    await moved
  }
  return { crowd, finish, voterCount: () => crowd.status('n2', 'p')?.voters.length }
}

test('a new leader keeps a leaving voter that it has not heard yet', async (t) => {
  const { crowd, finish, voterCount } = await beginMove(t)

  crowd.process('n3').pause()
  await crowd.on('n1', (node) =>
    node.partition('p')!.transferLeadership(crowd.status('n2', 'p')!.replica),
  )
  await pause(400)
  crowd.process('n3').resume()
  await pause(7_000)

  t.is(voterCount(), 3)
  await finish()
})

test('a leaving voter whose node is down is removed before its successor votes', async (t) => {
  const { crowd, finish, voterCount } = await beginMove(t)

  crowd.kill('n3')

  await t.notThrowsAsync(until(() => voterCount() === 2))
  await finish()
})

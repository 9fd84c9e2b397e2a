/** docs/explanation/liveness.md: a leader that can store nothing, and that hears only one of its two followers. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { Crowd } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const machineOf = (name: string) => currentWorld()!.machine(name)
const value = Buffer.alloc(20_000)

/** n1 leads `p`, loses n3, and has no descriptor for its next segment. */
async function shutOff(t: ExecutionContext, loseThird: (crowd: Crowd) => unknown): Promise<Crowd> {
  const machines = { store: () => new KeyValueMachine() }
  const crowd = await Crowd.start(t, { machines, syncStallMs: 2_000 })
  await crowd.on('n1', ({ cluster }) =>
    cluster.createPartition({ partition: 'p', machine: 'store' }),
  )
  await crowd.lead('p', 'n1')
  const put = () =>
    crowd.on('n1', (node) => node.keyValue('p').put('key', value, { timeoutMs: 500 }))
  await put()
  loseThird(crowd)
  machineOf('n1').hasDescriptors = false
  t.teardown(() => void (machineOf('n1').hasDescriptors = true))
  await until(async () => {
    await put().catch(() => undefined)
    return crowd.status('n1', 'p')!.diskFull !== null
  })
  return crowd
}

test('it is replaced if the others are a healthy majority', async (t) => {
  const { network } = currentWorld()!
  const crowd = await shutOff(t, () => {
    network.cut(machineOf('n1'), machineOf('n3'))
    network.cut(machineOf('n3'), machineOf('n1'))
  })

  await until(() => ['n2', 'n3'].some((name) => crowd.status(name, 'p')!.role === 'leader'))

  await t.notThrowsAsync(crowd.on('n2', (node) => node.keyValue('p').put('key', 'later')))
})

test('it goes on serving reads if they are not', async (t) => {
  const crowd = await shutOff(t, (crowd) => crowd.kill('n3'))
  const { term } = crowd.status('n1', 'p')!

  for (let count = 0; count < 20; count++) {
    t.deepEqual((await crowd.on('n1', (node) => node.keyValue('p').get('key')))?.value, value)
    await pause(300)
  }

  t.like(crowd.status('n1', 'p'), { role: 'leader', term })
})

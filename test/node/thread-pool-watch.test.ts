import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { openLone } from '../cluster/lone-node.js'
import { currentWorld } from '../sim/world/runtime/world.js'

test('why names a thread pool that takes no call, until it does', async (t) => {
  const { node } = await openLone(t, {})
  const { machine } = currentWorld()!.current
  const codes = async () => (await node.why.reasons()).map(({ code }) => code)
  const waiting: (() => void)[] = []

  machine.hungDirectory = { prefix: '/dev/', waiting }
  await pause(8_000)
  t.false((await codes()).includes('thread-pool-blocked'))
  await pause(6_000)
  t.true((await codes()).includes('thread-pool-blocked'))

  machine.hungDirectory = null
  for (const resume of waiting) resume()
  await pause(100)
  t.false((await codes()).includes('thread-pool-blocked'))
})

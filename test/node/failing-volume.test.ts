/** A file that cannot be looked at is not missing. */
import { test } from '../sim/world/virtual-test.js'
import { readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

import { KeyValueMachine } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { Crowd } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

test('a replica keeps its log while the volume of walDir fails', async (t) => {
  const crowd = await Crowd.start(t, { machines: { store: () => new KeyValueMachine() } })
  const put = (value: string) => crowd.on('n1', (node) => node.keyValue('default').put('k', value))
  await crowd.stop('n3')
  await crowd.open('n3', { walDir: '/machines/n3/wal' })
  await put('first')
  await pause(2_000)
  const { disk } = currentWorld()!.machine('n3')

  disk.failingPrefix = '/machines/n3/wal/default'
  const index = await put('second').then(() => crowd.status('n1', 'default')!.commitIndex)
  await pause(5_000)
  disk.failingPrefix = null

  const hasCaughtUp = () => (crowd.status('n3', 'default')?.appliedIndex ?? 0) >= index
  await until(hasCaughtUp, { timeoutMs: 60_000 })
  t.notRegex(readdirSync('/machines/n3/data').join(), /damaged-/)
})

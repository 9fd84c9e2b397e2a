import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { splitApplicationSettings } from '../../src/config/application.js'
import { BlockedWatch } from '../../src/cli/register/blocked-watch.js'

function watchWith(blockedMsMax: number) {
  const application = { turns: true, waits: false, overdueMs: [] as number[] }
  const watch = new BlockedWatch({
    hasTurned: () => application.turns,
    isWaiting: () => application.waits,
    blockedMsMax,
    onOverdue: (blockedMs) => application.overdueMs.push(blockedMs),
  })
  return { application, watch }
}

test('only the time since the last turn counts, without the waits for a mount', async (t) => {
  const { application, watch } = watchWith(0)
  await pause(1_100)

  application.turns = false
  await pause(60_000)
  application.waits = true
  await pause(30_000)
  t.is(watch.blockedMs, 60_000)
  application.turns = true
  await pause(500)

  t.is(watch.blockedMs, 0)
  t.deepEqual(application.overdueMs, [])
  watch.close()
})

test('the limit is reported once', async (t) => {
  const { application } = watchWith(3_000)

  application.turns = false
  await pause(10_000)

  t.deepEqual(application.overdueMs, [3_000])
})

test('blockedMsMax is off by default, and needs standby and at least two seconds', (t) => {
  const read = (given: Record<string, unknown>): number =>
    splitApplicationSettings(given, () => 'clustor.toml').application.blockedMsMax

  t.is(read({ standby: true }), 0)
  t.is(read({ standby: true, blockedMsMax: '1min' }), 60_000)
  t.throws(() => read({ blockedMsMax: '1min' }), { message: /needs standby = true/ })
  t.throws(() => read({ standby: true, blockedMsMax: 500 }), { message: /at least "2s"/ })
})

import { setTimeout as sleep } from 'node:timers/promises'

import { test } from '../sim/world/virtual-test.js'
import { ClustorError } from '../../src/base/errors.js'
import { TaskGroup } from '../../src/node/common/task-group.js'

test('a task that keeps failing backs off, and is reported until it succeeds', async (t) => {
  const tasks = new TaskGroup()
  let [runs, isBroken] = [0, true]
  tasks.every('tidy up', 100, () => {
    runs += 1
    if (isBroken) throw new Error('the disk says no')
  })

  await sleep(5_000)
  t.deepEqual(tasks.failing(), [])
  await sleep(10_000)
  t.deepEqual(tasks.failing(), [{ task: 'tidy up', count: runs, error: 'the disk says no' }])
  t.true(runs < 12, `${runs} runs`)
  isBroken = false
  await sleep(11_000)
  t.deepEqual(tasks.failing(), [])
  tasks.close()
})

test('a task that waits for a leader is neither slowed down nor reported', async (t) => {
  const tasks = new TaskGroup()
  let runs = 0
  tasks.every('decide', 1_000, () => {
    runs += 1
    throw new ClustorError('ERR_NOT_LEADER', 'nobody leads')
  })

  await sleep(20_500)

  t.deepEqual([runs, tasks.failing()], [20, []])
  tasks.close()
})

test('runs do not overlap, and none begins after the group has closed', async (t) => {
  const tasks = new TaskGroup()
  let runs = 0
  tasks.every('work', 100, () => sleep(950, (runs += 1)))

  await sleep(2_500)
  tasks.close()
  await sleep(5_000)

  t.is(runs, 3)
  t.true(tasks.signal.aborted)
})

import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { excessErrors, RecentResponses } from '../control/canary.js'
import { Emergency } from '../control/emergency.js'
import { reasonOf } from '../network/peers.js'

const canaries: readonly [string, canary: number[], others: number[], pauses: boolean][] = [
  ['fails every request', [3, 3], [0, 900], true],
  ['fails while the others get no requests', [40, 40], [0, 0], true],
  ['fails one route of ten', [100, 1_000], [2, 2_000], true],
  ['has two errors', [2, 2], [0, 900], false],
  ['has rare errors', [10, 1_000], [0, 2_000], false],
  ['shares an outage with the others', [500, 1_000], [980, 2_000], false],
  ['is unlucky with few requests', [9, 10], [1_000, 2_000], false],
  ['gets no requests', [0, 0], [5, 10], false],
]
for (const [title, canary, others, pauses] of canaries) {
  test(`a canary that ${title} ${pauses ? 'pauses' : 'does not pause'} the upgrade`, (t) => {
    const counts = ([failed = 0, total = 0]: number[]) => ({ failed, total })

    t.is(excessErrors(counts(canary), [counts(others)]) !== null, pauses)
  })
}

test('only the latest responses since the observation began are counted', (t) => {
  const responses = new RecentResponses()

  for (let at = 0; at < 5_000; at += 1) responses.add(at < 4_900 ? 404 : 500, at)

  t.deepEqual(responses.within(Infinity, 4_999), { total: 1_000, failed: 100 })
  t.deepEqual(responses.within(9, 4_999), { total: 10, failed: 10 })
})

const workers = { endAll: () => Promise.resolve() }

async function directoryFor(t: ExecutionContext): Promise<string> {
  const directory = await mkdtemp(path.join(tmpdir(), 'caxton-emergency-'))
  t.teardown(() => rm(directory, { recursive: true }))
  return directory
}

test('the latest emergency order holds, in any order of arrival and after a restart', async (t) => {
  const directory = await directoryFor(t)
  const emergency = await Emergency.open(directory, workers)
  const orders = [10, 30, 20].map((at) => ({ stopped: at !== 30, at }))

  await Promise.all(orders.map((order) => emergency.obey(order)))
  const restarted = await Emergency.open(directory, workers)
  await restarted.obey({ stopped: true, at: 25 })

  t.deepEqual(restarted.order, { stopped: false, at: 30 })
  t.false(existsSync(path.join(directory, 'emergency-stop')))
})

test('the stop flag of an earlier release holds, and a resume overrides it despite the clock', async (t) => {
  const directory = await directoryFor(t)
  await writeFile(path.join(directory, 'emergency-stop'), '2999-01-01T00:00:00.000Z')

  const emergency = await Emergency.open(directory, workers)
  t.true(emergency.isStopped)
  await emergency.obey({ stopped: false, at: emergency.nextTime() })

  t.false(emergency.isStopped)
})

test('a failed call is described by its cause, and a timeout in words', (t) => {
  const timeout = new DOMException('The operation was aborted', 'TimeoutError')
  const refused = Object.assign(new Error('connect'), { code: 'ECONNREFUSED' })

  t.is(reasonOf(timeout), 'timed out')
  t.is(reasonOf(new Error('aborted', { cause: timeout })), 'timed out')
  t.is(reasonOf(new TypeError('fetch failed', { cause: refused })), 'ECONNREFUSED')
})

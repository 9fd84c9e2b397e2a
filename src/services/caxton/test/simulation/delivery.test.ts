import { install } from '@sinonjs/fake-timers'
import test from 'ava'
import { Scenario } from './scenario.js'

/** DELIVERY_SEEDS=1-10000 makes a campaign of it, DELIVERY_SEEDS=7-7 repeats one seed. */
const [first = 1, last = first] = (process.env.DELIVERY_SEEDS ?? '1-8').split('-').map(Number)
const simulatedMsMax = 900_000

async function simulate(seed: number): ReturnType<Scenario['run']> {
  const clock = install({
    now: 1e12,
    toFake: [
      'setTimeout',
      'clearTimeout',
      'setInterval',
      'clearInterval',
      'setImmediate',
      'Date',
      'performance',
    ],
  })
  try {
    const running = new Scenario(seed).run()
    for (let ms = 0; ms < simulatedMsMax; ms += 1_000) {
      const ticked = clock.tickAsync(1_000).then(() => null)
      const counts = await Promise.race([running, ticked]).finally(() => ticked)
      if (counts !== null) return counts
    }
    throw new Error('messages still wait, or replicas differ, long after the last fault')
  } catch (cause) {
    throw new Error(`seed ${seed}: ${(cause as Error).message}`, { cause })
  } finally {
    clock.uninstall()
  }
}

test('under kills, cuts, moves and repeats each message has its effect once and in order', async (t) => {
  const totals: Record<string, number> = {}

  for (let seed = first; seed <= last; seed += 1) {
    t.timeout(120_000)
    for (const [what, count] of Object.entries(await simulate(seed)))
      totals[what] = (totals[what] ?? 0) + count
  }

  t.log(totals)
  t.true(first === last || ['queued', 'moves', 'thrown'].every((what) => totals[what] !== 0))
})

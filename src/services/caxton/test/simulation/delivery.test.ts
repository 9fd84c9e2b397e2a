import { install } from '@sinonjs/fake-timers'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { Ledger } from './agents.js'
import { Effects } from './effects.js'
import { Scenario } from './scenario.js'
import type { NewWorkload } from './workload.js'

/** CI runs more seeds than the default. DELIVERY_SEEDS=1-10000 makes a campaign of it, DELIVERY_SEEDS=7-7 repeats one seed. */
const [first = 1, last = first] = (process.env.DELIVERY_SEEDS ?? '1-2').split('-').map(Number)
/** Fewer seeds may miss a hard case. */
const campaignSeedsMin = 8
const simulatedMsMax = 900_000

async function simulate(seed: number, newWorkload: NewWorkload): ReturnType<Scenario['run']> {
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
    const running = new Scenario(seed, newWorkload).run()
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

/** Runs all seeds, and checks that these hard cases came up in a campaign. */
async function campaign(
  t: ExecutionContext,
  newWorkload: NewWorkload,
  hardCases: readonly string[],
): Promise<void> {
  const totals: Record<string, number> = {}

  for (let seed = first; seed <= last; seed += 1) {
    t.timeout(120_000)
    for (const [what, count] of Object.entries(await simulate(seed, newWorkload)))
      totals[what] = (totals[what] ?? 0) + count
  }

  t.log(totals)
  const isCampaign = last - first + 1 >= campaignSeedsMin
  t.true(!isCampaign || hardCases.every((what) => (totals[what] ?? 0) > 0))
}

test.serial(
  'under kills, cuts, moves and repeats each message has its effect once and in order',
  (t) => campaign(t, (world) => new Ledger(world), ['queued', 'moves', 'thrown']),
)

test.serial(
  'random agents that race, retry and fan out cause each outside effect under one key',
  (t) => campaign(t, (world) => new Effects(world), ['moves', 'retries', 'repeated', 'spread']),
)

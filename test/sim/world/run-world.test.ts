import './runtime/install.js'

import test from 'ava'

import { drawWorldPlan } from './generator.js'
import { withoutSqlite } from './plan.js'
import { presets } from './presets.js'
import { runWorld } from './run-world.js'
import type { WorldResult } from './run-world.js'

/** The first step of a seed. CI runs whole ones. */
function beginningOf(seed: number): Promise<WorldResult> {
  const plan = withoutSqlite(drawWorldPlan(presets.mixed(seed), seed))
  return runWorld({ ...plan, steps: plan.steps.slice(0, 1) })
}

test.serial(
  'clusters of real nodes keep their guarantees, and a seed repeats its trace',
  async (t) => {
    const [first, other, again] = [await beginningOf(2), await beginningOf(3), await beginningOf(2)]

    t.deepEqual([...first.failures, ...other.failures], [])
    t.deepEqual(again, first)
    t.not(other.traceDigest, first.traceDigest)
  },
)

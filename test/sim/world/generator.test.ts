import './runtime/install.js'

import test from 'ava'

import { drawWorldPlan } from './generator.js'
import { knownFaultOf } from './known-faults.js'
import { Pairs } from './pairs.js'
import { settingsOf } from './plan.js'
import { presets, swarmPeriod } from './presets.js'
import { allSettings } from './settings.js'
import { isPossibleWith } from './step-table.js'

const seeds = Array.from({ length: swarmPeriod }, (_, at) => 1_234 + at)
const plans = seeds.map((seed) => drawWorldPlan(presets.swarm(seed), seed))

test('the swarm draws only steps that its settings allow', (t) => {
  const forbidden = plans.flatMap((plan) =>
    plan.steps.filter(({ kind }) => !isPossibleWith(settingsOf(plan), kind)),
  )

  t.deepEqual(forbidden, [])
})

test('the first steps of 400 consecutive swarm seeds have every pair with a setting', (t) => {
  const pairs = new Pairs()
  for (const plan of plans) {
    const [first, second] = plan.steps.map(({ kind }) => kind)
    pairs.add(settingsOf(plan), second === 'undelete' ? [first!, second] : [first!])
  }

  t.true(swarmPeriod <= 400)
  t.regex(pairs.describeMissing()[0]!, /^not reached: 0 of \d+ pairs of a setting and a step$/)
  t.deepEqual([...new Set(plans.flatMap(settingsOf))].sort(), allSettings.toSorted())
})

test('a pair is listed until it is reached in its order, and an impossible one never', (t) => {
  const pairs = new Pairs()
  pairs.add(['keys', 'database'], ['join', 'rotate-keys'])
  const lines = pairs.describeMissing()
  const missing = (label: string): string[] =>
    lines.find((line) => line.startsWith(`  ${label}: `))!.split(/: |, /)

  t.false(missing('with keys').includes('join'))
  t.true(missing('with sleep').includes('join'))
  t.false(missing('after join').includes('rotate-keys'))
  t.true(missing('after rotate-keys').includes('join'))
  t.false(missing('with standby').includes('rebuild'))
  t.false(missing('after dispute').includes('rebuild'))
})

test('a known fault excuses only its own problem, and only after its cause', (t) => {
  const problem = 'no progress within 9000 ms: tally: no answer; its leader n1 has no descriptors'
  const events = ['no descriptors: n1']
  const faults = { leak: { problem: /has no descriptors$/, after: /^no descriptors:/ } }

  t.is(knownFaultOf(problem, events, faults), 'leak')
  t.is(knownFaultOf(problem, ['hung disk: n1'], faults), undefined)
  t.is(knownFaultOf(problem.replace('has no descriptors', 'runs'), events, faults), undefined)
})

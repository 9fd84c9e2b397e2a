import test from 'ava'

import { drawPlan } from './plan.js'
import { stepKinds } from './step-rules.js'

const plans = Array.from({ length: 50 }, (_, offset) => drawPlan(offset + 1, 6))

test('a seed always gives the same plan, and another seed a different one', (t) => {
  t.deepEqual(drawPlan(7, 6), drawPlan(7, 6))
  t.notDeepEqual(drawPlan(7, 6).steps, drawPlan(8, 6).steps)
})

test('a shorter plan is a prefix of a longer one', (t) => {
  t.deepEqual(drawPlan(7, 4).steps, drawPlan(7, 20).steps.slice(0, 4))
})

test('fifty seeds cover every operation and both ways to found a cluster', (t) => {
  const kinds = new Set(plans.flatMap(({ steps }) => steps.map(({ kind }) => kind)))

  t.deepEqual([...kinds].sort(), [...stepKinds].sort())
  t.is(new Set(plans.map(({ founding }) => founding)).size, 2)
})

test('the second step of a plan acts on the node and partition of the first', (t) => {
  for (const { steps } of plans) t.like(steps[1], { node: 'same', partition: steps[0]!.partition })
})

test('a plan ends even if expiring the trash is its only operation', (t) => {
  const { steps } = drawPlan(1, 3, ['expire-trash'])

  t.deepEqual(
    steps.map(({ kind }) => kind),
    ['expire-trash', 'expire-trash', 'expire-trash'],
  )
})

import test from 'ava'
import { Partition } from '../engine/partition.js'
import { verdictOf } from '../node/console-replicas.js'
import { queries } from '../partition/queries.js'

const leaderMs = Date.UTC(2024, 0, 1)

function partitionWith(when: string) {
  const text = `
bundle: {name: spend, def_version: 1}
workflow:
  name: spend
  phases:
    - {name: feed, type: source.events, options: {labels: {user: payload.user}, samples: {amount: payload.amount}}}
    - name: w
      type: aggregate.promql
      options:
        queries:
          sum: {expression: 'sum by (user) (sum_over_time(amount[1m]))'}
          median: {expression: 'quantile_over_time(0.5, amount[1m])'}
    - {name: judge, type: classify.cel, options: {bindings: {w: phase.w.metrics}, rules: [{name: much, when: '${when}', emit: {payload: {sum: w.sum.value}}}]}}
`
  const partition = new Partition('p0')
  partition.apply({ kind: 'define', leaderMs: 0, body: JSON.stringify({ text, from: 2 }) }, 1)
  partition.apply({ kind: 'activate', leaderMs: 0, body: 'spend' }, 2)
  const spend = (user: string, amount: number, afterMs = 0): unknown =>
    partition.apply(
      {
        kind: 'events',
        leaderMs: leaderMs + afterMs,
        body: `\n${JSON.stringify({ id: `${user}-${afterMs}`, user, amount })}`,
      },
      partition.appliedIndex + 1,
    )
  return { spend, look: (fromMs = 0) => queries.outlook(partition, fromMs)[0] }
}

for (const [when, expected] of [
  ['w.sum.value >= 100', ['bob', 80, 100, 0.8]],
  ['100 < w.sum.value && payload.amount > 1', ['bob', 80, 100, 0.8]],
  ['w.sum.value < 5', ['ada', 10, 5, 0.5]],
  ['w.sum.value > 50 && w.median.value > 400', ['bob', 40, 400, 0.1]],
  ['w.sum.value > 4 * w.median.value', ['bob', 80, 160, 0.5]],
  ['w.sum.value > 100 || payload.amount == 7', null],
  ['!(w.sum.value > 100)', null],
] as const) {
  test(`the lane that is nearest to the limit of ${when}`, (t) => {
    const { spend, look } = partitionWith(when)
    spend('ada', 10)
    spend('bob', 30)
    spend('bob', 50, 300)

    const nearest = look()?.rules[0]?.nearest

    t.deepEqual(nearest && [nearest.lane, nearest.value, nearest.limit, nearest.share], expected)
    t.deepEqual(
      look()?.panes.map(({ count }) => count),
      [2, 1],
    )
  })
}

test('a replica whose limits are looked at judges like one that is left alone', (t) => {
  const when = 'w.sum.value > 30 && w.median.value > 3'
  const [watched, alone] = [partitionWith(when), partitionWith(when)]

  for (let step = 0; step < 200; step++) {
    const event = [`user${step % 7}`, ((step * 37) % 101) / 10, step * 1_300] as const
    watched.look()
    t.deepEqual(watched.spend(...event), alone.spend(...event))
  }
})

test('alerts are counted from a moment on, without their ends', (t) => {
  const { spend, look } = partitionWith('w.sum.value >= 100')
  spend('ada', 100)
  spend('bob', 100, 600_000)
  spend('eve', 1, 1_200_000)

  t.is(look()?.fired.byRule.get('much'), 2)
  t.is(look(leaderMs + 300_000)?.fired.byRule.get('much'), 1)
})

test('replicas are called equal only as far as their digests are known', (t) => {
  const verdict = (digests: Record<string, string>) =>
    verdictOf({ index: 7, digests: new Map(Object.entries(digests)) }, 3)

  t.is(verdict({ n1: 'a' }), 'no other digest at entry 7')
  t.is(verdict({ n1: 'a', n2: 'a' }), '2 of 3 equal at entry 7')
  t.like(verdict({ n1: 'a', n2: 'a', n3: 'b' }), { isWrong: true })
})

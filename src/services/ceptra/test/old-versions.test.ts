import test from 'ava'
import { digestOf } from '../engine/codec.js'
import { decodeEntry, encodeEntry } from '../engine/entries.js'
import { otlpEvents } from '../ingest/otlp.js'
import { compileBundle } from '../language/bundle.js'
import { matchesPattern } from '../language/pattern.js'
import { Fleet, range } from './support/fleet.js'
import { counter, forDataPoints, gauge, point, resourceOf } from './support/otlp.js'
import { bundleOf } from './support/rules.js'

test('shared series and wrong clocks of release b498c75f replay to the state that it computes', (t) => {
  const rules = [
    'name: busy, when: w.a.value > w.b.value, for: 5s',
    'name: silent, absent: 15s, by: [host]',
  ]
  const queries = ['sum by (host) (rate(v[1m]))', 'sum by (host) (last_over_time(v[1m]))']
  const flags = { bounded: true, ordered: true, fleet: true, isolated: true }
  const fleet = new Fleet(forDataPoints(bundleOf(rules, queries, '{lag: 1m}')), flags)

  for (const second of range(0, 90)) {
    const resourceMetrics = [
      resourceOf({}, [
        counter(`c${second >> 5}`, point(second, second, { start: -900 - (second % 2) })),
      ]),
      resourceOf({ 'service.name': 'west' }, [gauge('g', point(second - 7_200, 1))]),
      resourceOf({ 'service.name': 'east' }, [
        gauge('g', ...[-1, 2, 3_500, 3_600].map((skew) => point(second + skew, skew))),
      ]),
    ]
    const events = otlpEvents('metrics', 'json', Buffer.from(JSON.stringify({ resourceMetrics })))
    const body = Array.from(
      events,
      (event, at) => `\n${JSON.stringify({ ...event, id: `${second}-${at}` })}`,
    ).join('')
    const bytes = encodeEntry({ kind: 'events', leaderMs: fleet.leaderMs, body })
    // That release began its entries of events with this byte.
    bytes[0] = 13
    const entry = decodeEntry(bytes)
    fleet.partition.apply(entry, fleet.log.push(entry))
    fleet.run(1)
  }

  t.is(
    digestOf(fleet.partition),
    '79692f4b6d34479db709e59a3d5cc133981d0e094810638d75bdbbfbf0704198',
  )
})

test('a regular expression is valid exactly if it was in earlier releases', (t) => {
  const deep = `${'('.repeat(300)}a${')'.repeat(300)}`

  t.notThrows(() => compileBundle(bundleOf([`name: r, when: 'payload.host.matches("${deep}")'`])))
  t.true(matchesPattern('a', deep))
  t.throws(() => matchesPattern(':]', '[[:]]'))
})

import { readFileSync } from 'node:fs'
import test from 'ava'
import { metricTable } from '../observe/metrics.js'

const page = readFileSync(new URL('../../docs/runbook.md', import.meta.url), 'utf8')
const rows = page
  .split('\n')
  .filter((line) => /^\| \d+ /.test(line))
  .map((line) => line.split('|').map((cell) => cell.trim()))

test('the table has the hundred items of the runbook, each with its state', (t) => {
  t.deepEqual(
    rows.map(([, number]) => Number(number)),
    Array.from({ length: 100 }, (_, position) => position + 1),
  )
  t.true(rows.every(([, , what, , state]) => what !== '' && state !== ''))
})

test('every metric of the table exists', (t) => {
  const named = rows.flatMap(([, , what = '']) => /^`(caxton_\w+)`$/.exec(what)?.[1] ?? [])

  t.is(named.length, 8)
  t.true(named.every((name) => name in metricTable))
})

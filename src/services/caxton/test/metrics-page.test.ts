import { readFileSync } from 'node:fs'
import test from 'ava'
import { metricTable } from '../observe/metrics.js'

const page = readFileSync(new URL('../../docs/operations.md', import.meta.url), 'utf8')

test('docs/operations.md lists every metric with its type', (t) => {
  const listed = [...page.matchAll(/^\| `(caxton_\w+)` \| (\w+) \|/gm)]

  t.deepEqual(
    listed.map(([, name, type]) => [name, type]),
    Object.entries(metricTable).map(([name, [type]]) => [name, type]),
  )
})

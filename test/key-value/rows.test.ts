import test from 'ava'

import { SeededRandom, integerBetween } from '../../src/base/random.js'
import { Rows } from '../../src/key-value/rows.js'

function contentOf(rows: Rows): string[] {
  const content: string[] = []
  rows.visit({}, ({ key, value, version }) => content.push(`${key}=${value[0]}@${version}`) > 0)
  return content
}

test('a copy keeps its rows while the original is updated in place (seed 1)', (t) => {
  const random = new SeededRandom(1)
  const rows = new Rows()
  const copies: [Rows, string[]][] = []

  for (let version = 1; version <= 3_000; version++) {
    const key = `k${integerBetween(random, 0, 80)}`
    const previous = rows.find(key)
    if (previous !== undefined && integerBetween(random, 0, 9) === 0) rows.delete(key, previous)
    else rows.set(key, { value: Uint8Array.of(version), version }, previous)
    if (integerBetween(random, 0, 99) === 0) copies.push([rows.copy(), contentOf(rows)])
  }

  t.true(copies.length > 10)
  for (const [copy, content] of copies) t.deepEqual(contentOf(copy), content)
})

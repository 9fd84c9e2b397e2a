import test from 'ava'

import { chooseLine, planRestore } from '../../src/snapshot/backup/catalogue.js'
import type { Catalogue, RestoreTarget } from '../../src/snapshot/backup/catalogue.js'

const line = (firstIndex: number, lastIndex: number, wholeMs: number | null): Catalogue => ({
  snapshots: firstIndex > 1 ? [{ key: '', index: firstIndex, term: 1 }] : [],
  pieces: [{ key: '', firstIndex, lastIndex, storedMs: wholeMs ?? 0 }],
  wholeMs,
})

const old = line(1, 200, 0)
const rows: readonly [string, readonly Catalogue[], RestoreTarget, number][] = [
  ['the newest one', [line(100, 120, 5), old], {}, 0],
  ['not one that lacks a part of what there was', [line(100, 110, null), old], {}, 1],
  ['the one that reaches back to an index', [line(100, 120, 5), old], { index: 50 }, 1],
  ['never what was given up behind the newest one', [line(100, 120, 5), old], { index: 150 }, 0],
  ['the one of that time', [line(100, 120, 5), old], { atMs: 4 }, 1],
  ['what there is when none is whole', [line(1, 20, null)], {}, 0],
]

for (const [what, catalogues, target, expected] of rows) {
  test(`a backup restores ${what}`, (t) => {
    t.is(chooseLine(catalogues, target), expected)
  })
}

test('a month of rounds can be restored', (t) => {
  const pieces = Array.from({ length: 260_000 }, (_, at) => {
    return { key: '', firstIndex: at + 1, lastIndex: at + 1, storedMs: at }
  })

  t.is(planRestore({ snapshots: [], pieces }, {}).pieces.length, pieces.length)
})

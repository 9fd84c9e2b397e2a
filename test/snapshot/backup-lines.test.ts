import test from 'ava'

import { chooseLine, planRestore, planRetainedLog } from '../../src/snapshot/backup/catalogue.js'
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

test('the retained log reaches back from the snapshot to a gap, or to the start of the period', (t) => {
  const bounds = [
    [1, 9],
    [20, 29],
    [30, 39],
    [35, 44],
    [45, 59],
    [60, 69],
  ] as const
  const pieces = bounds.map(([firstIndex, lastIndex]) => {
    return { key: '', firstIndex, lastIndex, storedMs: lastIndex }
  })
  const plan = planRestore({ snapshots: [{ key: '', index: 50, term: 1 }], pieces }, {})
  const starts = (retainMs: number): number[] =>
    planRetainedLog(pieces, plan, retainMs).map(({ firstIndex }) => firstIndex)

  t.deepEqual(starts(1_000), [20, 30, 35, 45])
  t.deepEqual(starts(25), [35, 45])
  t.deepEqual(starts(5), [])
})

test('a month of rounds can be restored', (t) => {
  const pieces = Array.from({ length: 260_000 }, (_, at) => {
    return { key: '', firstIndex: at + 1, lastIndex: at + 1, storedMs: at }
  })

  t.is(planRestore({ snapshots: [], pieces }, {}).pieces.length, pieces.length)
})

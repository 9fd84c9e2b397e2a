import test from 'ava'
import {
  isOrigin,
  lastStepOf,
  logNameOf,
  nextOrigin,
  originAt,
  sharedSize,
} from '../../core/origin.js'

const first = 'craton/shop/4f3ac2'
const restored = (origin: string, size: number, random: string): string =>
  nextOrigin(origin, { size, random, epoch: null })
const second = restored(first, 10, 'aa')
const third = restored(second, 20, 'bb')

test('an origin lists its recoveries, also behind those of an earlier release', (t) => {
  const step = { size: 7, random: 'cc', epoch: 1_798_000_000_000 }
  const forced = nextOrigin(`${first}/2`, step)

  t.is(third, `${first}/3/10-aa/20-bb`)
  t.regex(forced, /^craton\/shop\/4f3ac2\/3\/7-cc-\w+$/)
  t.deepEqual(lastStepOf(forced), step)
  t.is(logNameOf(forced), first)
  t.true([first, `${first}/2`, third, forced].every(isOrigin))
  t.false(['', 'shop', `${first}/x`, `${first}/2/x-aa`].some(isOrigin))
})

test('a backup of an earlier position has the origin of that position', (t) => {
  t.deepEqual(
    [10, 11, 20, 21].map((size) => originAt(third, size)),
    [first, second, second, third],
  )
})

const pairs = [
  { name: 'itself', one: third, other: third, shared: Infinity },
  { name: 'its parent', one: third, other: second, shared: 20 },
  { name: 'its grandparent', one: third, other: first, shared: 10 },
  {
    name: 'a restore of the same backup',
    one: third,
    other: restored(second, 20, 'cc'),
    shared: 20,
  },
  { name: 'a restore of an older backup', one: third, other: restored(first, 4, 'cc'), shared: 4 },
  { name: 'another log', one: third, other: 'craton/shop/000000', shared: 0 },
  { name: 'a recovery of an earlier release', one: third, other: `${first}/2`, shared: null },
]

for (const { name, one, other, shared } of pairs) {
  test(`the records that a history shares with ${name}: ${String(shared)}`, (t) => {
    t.deepEqual([sharedSize(one, other), sharedSize(other, one)], [shared, shared])
  })
}

import test from 'ava'

import { SeededRandom, integerBetween } from '../../src/base/random.js'
import { PendingRequests } from '../../src/client/pending-requests.js'

test('pending requests behave as a Map, however long some of them stay (seed 1)', (t) => {
  const random = new SeededRandom(1)
  const pending = new PendingRequests<number>()
  const model = new Map<number, number>()
  const found: (number | null)[] = []
  const expected: (number | null)[] = []
  let lastId = 0

  for (let step = 0; step < 20_000; step++) {
    if (integerBetween(random, 0, 9) === 0) model.set((lastId = pending.add(step)), step)
    const id = Math.max(0, lastId - integerBetween(random, 0, 300))
    expected.push(model.get(id) ?? null)
    found.push(pending.take(id))
    model.delete(id)
  }

  t.deepEqual(found, expected)
  t.deepEqual(pending.ids(), [...model.keys()])
  t.is(pending.count, model.size)
})

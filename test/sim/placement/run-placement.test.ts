import test from 'ava'

import { noEvents } from './events.js'
import { runPlacement } from './run-placement.js'

test('a partition that is moved, frozen and thawed under every fault stays linearizable, and serves without _control', async (t) => {
  const missing = new Set(Object.keys(noEvents()))
  for (let seed = 1; seed <= 8; seed++) {
    const { failure, events = {} } = await runPlacement(seed)
    t.is(failure, null, `npm run sim -- --placement --disk memory --seeds 1 --seed ${seed}`)
    for (const [name, count] of Object.entries(events)) if (count > 0) missing.delete(name)
  }
  t.deepEqual([...missing], [])
})

test('equal seeds give equal traces with a control plane, too', async (t) => {
  t.is((await runPlacement(4711)).digest, (await runPlacement(4711)).digest)
})

import test from 'ava'
import { range } from './support/fleet.js'
import { at, bundleOf } from './support/rules.js'
import { VirtualServer } from './support/virtual-server.js'

test('a query with an offset fires in its first whole window without a new sample', async (t) => {
  const query = 'max by (host) (max_over_time(v{kind="rare"}[10s] offset 10s))'
  const server = new VirtualServer(bundleOf(['name: r, when: w.a.value > 7, hold: 3s'], [query]))

  for (const second of range(0, 40)) {
    await server.append([at(second, { host: 'a', kind: second === 5 ? 'rare' : 'usual', v: 9 })])
    await server.wait(1)
  }

  t.deepEqual(
    server.emitted.map(({ event }) => event.status),
    ['firing', 'resolved'],
  )
})

import test from 'ava'
import { retainedEvent } from '../../core/retention.js'

const data = {
  to: 'bob',
  note: 'Ann',
  order: { total: 3, by: 'Ann' },
  lines: [{ n: 1, by: 'Ann' }],
}
const kept = { specversion: '1.0', type: 'Sent', time: '2026-01-01T00:00:00Z' } as const
const retain = (cratonretain: unknown) =>
  retainedEvent(
    { ...kept, id: 'ann-1', source: '/ann', subject: 'ann', user: 'ann', data, cratonretain },
    { stream: 'S', newId: () => 'new', order: 0 },
  )

test('an event retains its type, its time and the named members, and nothing else', (t) => {
  const bare = { ...kept, id: 'new', source: '/erased', subject: '$erased/S' }

  t.is(retain(undefined), null)
  t.deepEqual(retain(''), bare)
  t.deepEqual(retain('*'), { ...bare, data })
  t.deepEqual(retain('to, order.total,lines.n'), {
    ...bare,
    data: { to: 'bob', order: { total: 3 }, lines: [{ n: 1 }] },
  })
})

test('a mark that names nothing is refused', (t) => {
  for (const marks of ['sum', 'to.length', 'to,', 'toString', 'lines.price', ['to'], null])
    t.throws(() => retain(marks), { code: 'invalid_request' }, String(marks))
})

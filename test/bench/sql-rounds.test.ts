import test from 'ava'
import { slicesOf } from '../../bench/sql/run.js'
import type { Running, SystemName } from '../../bench/sql/run.js'
import { baseLoadOf, loadNames } from '../../bench/sql/system.js'

const running = (name: SystemName): Running => ({
  name,
  system: {
    version: '',
    measure: () => Promise.resolve({ perSecond: 1 }),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  },
})

test('a round has every variant of a transaction, beside one slice of PostgreSQL', (t) => {
  const loads = loadNames.filter((load) => baseLoadOf(load) === 'orm-transaction')

  const slices = slicesOf(loads, [running('database'), running('baseline'), running('postgres')])

  t.deepEqual(
    slices.map(({ name, load, countsFor }) => [name, load, countsFor]),
    [
      ['database', 'orm-transaction', ['orm-transaction']],
      ['database', 'orm-libsql', ['orm-libsql']],
      ['database', 'orm-leader', ['orm-leader']],
      ['baseline', 'orm-transaction', ['orm-transaction']],
      ['postgres', 'orm-transaction', ['orm-transaction', 'orm-libsql', 'orm-leader']],
    ],
  )
})

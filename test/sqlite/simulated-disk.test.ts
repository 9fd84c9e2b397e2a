import '../sim/world/runtime/install.js'

import { setTimeout as sleep } from 'node:timers/promises'

import ava from 'ava'

import { connectSimulated } from '../sim/world/runtime/sqlite.js'
import { World } from '../sim/world/runtime/world.js'

const test = ava.serial

const file = '/machines/a/state.db'

/** Commits six rows, of which the second is checkpointed and the third synced. @returns the row counts after a failure. */
async function countsAfter(failure: 'kill' | 'power failure'): Promise<number[]> {
  const counts = new Set<number>()
  for (let seed = 0; seed < 100; seed++) {
    await World.run(seed, async (world) => {
      const machine = world.machine('a')
      const writer = machine.spawn(() => {
        const database = connectSimulated(file)
        database.exec('PRAGMA journal_mode = WAL; BEGIN; CREATE TABLE items (n); COMMIT')
        for (let row = 1; row <= 6; row++) {
          database.exec(`PRAGMA synchronous = ${row === 3 ? 'FULL' : 'NORMAL'}`)
          database.exec(`BEGIN; INSERT INTO items VALUES (${row}); COMMIT`)
          if (row === 2)
            database.exec(`PRAGMA wal_checkpoint(${seed % 2 === 0 ? 'PASSIVE' : 'TRUNCATE'})`)
        }
        return new Promise(() => undefined)
      })
      await sleep(1)
      if (failure === 'kill') writer.end({ kind: 'killed' })
      else machine.powerOff()
      await sleep(1)
      counts.add(connectSimulated(file).prepare('SELECT n FROM items').all().length)
    })
  }
  return [...counts].sort()
}

test('a database on a simulated disk keeps every commit through a kill', async (t) => {
  t.deepEqual(await countsAfter('kill'), [6])
})

test('a power failure leaves a simulated database at a commit since its last sync', async (t) => {
  const counts = await countsAfter('power failure')

  t.deepEqual([counts[0], counts.at(-1)], [3, 6])
})

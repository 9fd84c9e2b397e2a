/** In real time, because only the real watchdog makes SQLite roll a whole transaction back. */
import test from 'ava'

import { defineDatabase } from '../../src/sqlite.js'
import { TestCluster } from '../../src/testing.js'
import { connect } from './fixtures/driver.js'

const endless = `
  WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s)
  INSERT INTO a SELECT i FROM s WHERE i < 3`

test('an interrupted call is not repeated with its batch, whose other calls take effect once', async (t) => {
  let slowCount = 0
  const definition = defineDatabase({
    connect,
    migrations: [{ name: 'schema', sql: 'CREATE TABLE a (v)' }],
    commands: {
      add: (db, v: string | null) => db.prepare('INSERT INTO a VALUES (?)').run(v).changes,
      slow(db, _: null) {
        slowCount += 1
        db.exec(endless)
      },
    },
    queries: {
      values: (db) => db.prepare<unknown>('SELECT v FROM a WHERE v NOT NULL').pluck().all(),
    },
  })
  const cluster = await TestCluster.start({ machines: { definition }, names: ['n1'] })
  t.teardown(() => cluster.remove())
  const { commands, queries } = await cluster.node('n1').replicate('default', definition)
  const add = (v: string | null) => commands.add(v, { timeoutMs: 60_000 })
  await Promise.all(Array.from({ length: 50 }, () => add(null)))

  const slow = () => commands.slow(null, { timeoutMs: 1_500 })
  await Promise.all([add('a'), add('b'), t.throwsAsync(slow()), add('c')])

  t.deepEqual(await queries.values(), ['a', 'b', 'c'])
  t.true(slowCount <= 1)
})

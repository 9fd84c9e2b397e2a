/** A statement log carries the results of functions that vary, so that a replay gives the rows that were acknowledged. */
import { randomBytes, randomUUID } from 'node:crypto'
import { rmSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'

import { defineDatabase, sqlClient } from '../../src/sqlite.js'
import { TestCluster } from '../../src/testing.js'
import { connect } from './fixtures/driver.js'

const app = defineDatabase({
  connect(file) {
    const connection = connect(file)
    const options = { deterministic: false, varargs: false }
    connection.function('now_ms', options, () => Date.now())
    connection.function('uuid', options, () => randomUUID())
    connection.function('noise', options, (size: number) => (size === 0 ? null : randomBytes(size)))
    return connection
  },
  commands: { exec: (db, sql: string) => db.exec(sql) },
  queries: { column: (db, sql: string) => db.prepare<unknown>(sql).pluck().all() },
})
const numbers = (count: number): string =>
  `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT ${count})`
const everything = "SELECT id || ' ' || at || ' ' || quote(v) FROM t ORDER BY rowid"

ava.serial(
  'a lone node with a plain file replays writes that use a clock or random values',
  async (t) => {
    await using cluster = await TestCluster.start({
      names: ['n1'],
      machines: { app },
      databaseFormat: 'wal',
      requestTimeoutMs: 60_000,
    })
    const handle = await cluster.node('n1').replicate('default', app)
    const { commands, queries } = handle
    await commands.exec(`
    CREATE TABLE t (id DEFAULT (uuid()), at, v);
    ${numbers(300)} INSERT INTO t (at, v) SELECT now_ms() - i % 2 * 86400001, noise(i % 3) FROM s`)
    await commands.exec('DELETE FROM t WHERE at < now_ms() - 86400000')
    await commands.exec(`${numbers(200_000)} INSERT INTO t (at) SELECT max(now_ms()) FROM s`)
    const transaction = await sqlClient(handle).transaction()
    const { rows } = await transaction.execute('INSERT INTO t (at) VALUES (now_ms()) RETURNING id')
    await transaction.commit()
    const tooMany = commands.exec(`${numbers(100_000)} INSERT INTO t (at) SELECT i FROM s`)
    await t.throwsAsync(tooMany, { code: 'ERR_TOO_LARGE' })
    const acknowledged = await queries.column(everything)
    t.is(acknowledged.length, 152)
    t.true(String(acknowledged.at(-1)).startsWith(`${rows[0]!['id'] as string} `))
    await cluster.stop('n1')
    rmSync(path.join(cluster.dataDir('n1'), 'default', 'machine'), { recursive: true })

    const replayed = await (await cluster.open('n1')).replicate('default', app)

    t.deepEqual(await replayed.queries.column(everything), acknowledged)
  },
)

/** Migrations, the vacuum, imports and exports with keys, on data that exceeds SQLite's caches. No file of the node may have a readable row. */
import path from 'node:path'

import { until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { plainDatabase, plainValueOf, startWithKeys, test } from './fixtures/encrypted-node.js'
import {
  allRows,
  createIndex,
  createLarge,
  fillLarge,
  indexedRows,
  sortedLarge,
} from './fixtures/large-rows.js'

/** Long tasks run on a connection of the engine, whose cache has 8 MB whatever `connect` sets. */
const load = `${createLarge}; ${fillLarge(12)}`
const checkIntegrity = 'SELECT * FROM pragma_integrity_check'

test('migrations rebuild and index a large table', async (t) => {
  const rebuild = `CREATE TABLE rebuilt (id INTEGER PRIMARY KEY, body TEXT NOT NULL);
    INSERT INTO rebuilt (body) ${sortedLarge}; DROP TABLE large; ALTER TABLE rebuilt RENAME TO large`
  const scripts = [load, rebuild, createIndex]
  const plain = plainDatabase(t, scripts.join(';'))
  const migrations = scripts.map((sql, at) => ({ name: String(at), sql }))

  const { watch, valueOf } = await startWithKeys(t, migrations)
  await until(() => valueOf('SELECT 1'))

  t.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
  for (const query of [allRows, indexedRows]) t.is(await valueOf(query), plainValueOf(plain, query))
})

test('the vacuum rewrites a large table', async (t) => {
  const { watch, sql, exec, valueOf } = await startWithKeys(t)
  const script = `${load}; DELETE FROM large WHERE id % 20 = 0`
  await exec(script)

  await sql('vacuum', 'default')

  t.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
  t.is(await valueOf(allRows), plainValueOf(plainDatabase(t, script), allRows))
  t.is(await valueOf(checkIntegrity), 'ok')
})

test('a large table and its index are imported and exported', async (t) => {
  const directory = temporaryDirectory(t)
  const [source, copy] = [path.join(directory, 'in.db'), path.join(directory, 'out.db')]
  const plain = plainDatabase(t, `${load}; ${createIndex}`, source)
  const { watch, sql, valueOf } = await startWithKeys(t)

  await sql('import', 'default', source)
  await until(() => valueOf('SELECT 1'))
  await sql('export', 'default', copy)

  // An import fills an index along with its table, so it sorts nothing.
  t.deepEqual((await watch.stop()).readable, [])
  const exported = plainDatabase(t, '', copy)
  for (const query of [allRows, indexedRows]) {
    t.is(await valueOf(query), plainValueOf(plain, query))
    t.is(plainValueOf(exported, query), plainValueOf(plain, query))
  }
})

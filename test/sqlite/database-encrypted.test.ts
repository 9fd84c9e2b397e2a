/** Commands and queries with keys, on data that exceeds SQLite's caches. No file of the node may have a readable row. */
import { plainDatabase, plainValueOf, startWithKeys, test } from './fixtures/encrypted-node.js'
import {
  allRows,
  createIndex,
  createLarge,
  digestOf,
  fillLarge,
  indexedRows,
  sortedLarge,
} from './fixtures/large-rows.js'

const load = `${createLarge}; ${fillLarge()}`

test('commands and queries sort, index and fill temporary tables', async (t) => {
  const { watch, exec, valueOf } = await startWithKeys(t)
  const plain = plainDatabase(t, load)
  await exec(load)

  t.is(await valueOf(digestOf(sortedLarge)), plainValueOf(plain, digestOf(sortedLarge)))
  for (const sql of [
    `CREATE TEMP TABLE copies AS ${sortedLarge};
     UPDATE large SET body = (SELECT body || 'x' FROM copies WHERE rowid = id); DROP TABLE copies`,
    createIndex,
  ]) {
    plain.exec(sql)
    await exec(sql)
  }

  for (const sql of [allRows, indexedRows]) t.is(await valueOf(sql), plainValueOf(plain, sql))
  t.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
})

test('a command that fails after it has changed every row twice leaves them as they were', async (t) => {
  const { watch, exec, valueOf } = await startWithKeys(t)
  await exec(load)
  const before = await valueOf(allRows)

  // The second statement may fail halfway, so SQLite keeps a statement journal for it.
  const failing = `UPDATE large SET body = body || 'x';
    UPDATE large SET body = body || 'y', id = iif(id = (SELECT max(id) FROM large), 1, id)`

  for (let count = 0; count === 0 || (count < 50 && !watch.hasSpilled); count++)
    await t.throwsAsync(exec(failing), { message: /UNIQUE/ })

  t.is(await valueOf(allRows), before)
  t.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
})

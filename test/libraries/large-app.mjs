// An ordinary application that changes a table of `app.db` which exceeds SQLite's caches. It prints a digest of that table, and the
// digest that the same rows have in memory.
import Database from 'better-sqlite3'
import createKnex from 'knex'
import { DataSource } from 'typeorm'

import {
  createIndex,
  createLarge,
  fillLarge,
  indexedRows,
  smallCaches,
} from '../../dist/test/sqlite/fixtures/large-rows.js'

const append = (letter) => `UPDATE large SET body = body || '${letter}'`

const typeorm = await new DataSource({
  type: 'better-sqlite3',
  database: 'app.db',
  prepareDatabase: (connection) => connection.exec(smallCaches),
}).initialize()
await typeorm.transaction(async (manager) => {
  for (const sql of [createLarge, fillLarge(), append('a')]) await manager.query(sql)
  const undone = new Error('undone')
  await manager
    .transaction((inner) => inner.query(append('b')).then(() => Promise.reject(undone)))
    .catch((error) => {
      if (error !== undone) throw error
    })
})

const knex = createKnex({
  client: 'better-sqlite3',
  connection: { filename: 'app.db' },
  useNullAsDefault: true,
  pool: { afterCreate: (connection, done) => done(null, connection.exec(smallCaches)) },
})
await knex.schema.alterTable('large', (table) => table.index('body', 'by_body'))
await knex.schema.alterTable('large', (table) => table.text('body').notNullable().alter())
await knex.raw('VACUUM')
const [found] = await knex.raw(indexedRows)
await Promise.all([knex.destroy(), typeorm.destroy()])

const plain = new Database(':memory:')
plain.exec(
  ['PRAGMA temp_store = MEMORY', createLarge, fillLarge(), append('a'), createIndex].join(';'),
)
console.log(`found ${found.digest}, expected ${plain.prepare(indexedRows).pluck().get()}`)

// Libraries on a table that exceeds SQLite's caches. The nodes have keys, so their temporary files must be encrypted.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LibsqlDialect } from '@libsql/kysely-libsql'
import Database from 'better-sqlite3'
import { sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/libsql'
import { Kysely } from 'kysely'
import { Migrator } from 'kysely/migration'

import {
  createIndex,
  createLarge,
  digestOf,
  fillLarge,
  indexedRows,
  sortedLarge,
} from '../../dist/test/sqlite/fixtures/large-rows.js'
import { canWatch, PlaintextWatch } from '../../dist/test/sqlite/fixtures/plaintext-watch.js'
import { nodeProcessIds, served } from './cluster.mjs'
import { openKnex } from './native-client.mjs'

/** The largest cache of a node's connections has 8 MB. */
const load = `${createLarge}; ${fillLarge(12)}`
const append = (letter) => `UPDATE large SET body = body || '${letter}'`
const skip = !canWatch && 'it needs Linux'

test('large data with keys', { skip }, async (t) => {
  const { config, client, valueOf } = await served('large')
  const plain = new Database(':memory:').exec(`PRAGMA temp_store = MEMORY; ${load}`)
  t.after(() => plain.close())
  await client.executeMultiple(load)
  const step = (title, run, query) =>
    t.test(title, async () => {
      using watch = await PlaintextWatch.start(nodeProcessIds)
      await run()
      assert.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
      assert.equal(await valueOf(query), plain.prepare(query).pluck().get())
    })

  const rollBackSavepoint = async () => {
    await drizzle({ client }).transaction(async (tx) => {
      await tx.run(sql.raw(append('a')))
      const undone = tx.transaction(async (inner) => {
        await inner.run(sql.raw(append('b')))
        inner.rollback()
      })
      await assert.rejects(undone, /Rollback/)
    })
    plain.exec(append('a'))
  }
  const addIndex = async () => {
    const db = new Kysely({ dialect: new LibsqlDialect({ client }) })
    const up = ({ schema }) => schema.createIndex('by_body').on('large').column('body').execute()
    const provider = { getMigrations: async () => ({ index: { up } }) }
    assert.ifError((await new Migrator({ db, provider }).migrateToLatest()).error)
    plain.exec(createIndex)
  }
  const rebuild = () =>
    openKnex(t, config).schema.alterTable('large', (table) =>
      table.text('body').notNullable().alter(),
    )

  await step('Drizzle rolls back a nested transaction', rollBackSavepoint, digestOf(sortedLarge))
  await step("Kysely's migrator creates an index", addIndex, indexedRows)
  await step('Knex rebuilds the table and its index', rebuild, indexedRows)
})

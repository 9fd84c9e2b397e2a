// The package libsql has the API of better-sqlite3, on a client that is written in Rust.
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { ConnectSessionKnexStore } from 'connect-session-knex'
import knex from 'knex'
import Database from 'libsql'

import { served } from './cluster.mjs'

const require = createRequire(import.meta.url)

/** A driver whose connections go to the server, whatever file a library names. */
const driverFor = ({ url, authToken }) =>
  function connect() {
    return new Database(url, { authToken })
  }

test('libsql runs a transaction', async () => {
  const { config, valueOf } = await served('native')
  const db = driverFor(config)()

  db.exec('CREATE TABLE note (text)')
  db.transaction(() => db.prepare('INSERT INTO note VALUES (?)').run('kept'))()

  assert.equal(db.prepare('SELECT text FROM note').all()[0].text, 'kept')
  assert.equal(await valueOf('SELECT text FROM note'), 'kept')
})

test('Knex', async (t) => {
  const { config, client, valueOf } = await served('knex')
  class Dialect extends require('knex/lib/dialects/better-sqlite3') {
    _driver() {
      return driverFor(config)
    }
  }
  const db = knex({ client: Dialect, connection: { filename: 'unused' }, useNullAsDefault: true })
  t.after(() => db.destroy())

  await t.test('a schema and a transaction', async () => {
    await db.schema.createTable('note', (table) => [table.increments(), table.text('text')])
    await db.transaction(async (tx) => {
      await tx('note').insert({ text: 'kept' })
      assert.deepEqual(await tx('note'), [{ id: 1, text: 'kept' }])
    })
    assert.equal(await valueOf('SELECT text FROM note'), 'kept')
  })
  // This client closes its stream after each statement outside a transaction, which loses Knex's PRAGMA foreign_keys.
  await t.test('a rebuild that would delete child rows is refused', async () => {
    await db.schema.createTable('tag', (table) =>
      table.integer('note').references('note.id').onDelete('CASCADE'),
    )
    await db('tag').insert({ note: 1 })
    const rebuild = db.schema.alterTable('note', (table) =>
      table.text('text').notNullable().alter(),
    )
    await assert.rejects(async () => rebuild, /would delete or change rows of tag/)
    assert.equal(await valueOf('SELECT count(*) FROM tag'), 1)
  })
  await t.test('a connection goes on after its transaction was idle for too long', async () => {
    const idle = db.transaction(async (tx) => {
      await tx('note').insert({ text: 'lost' })
      // Another write gets its turn only when the leader has ended this transaction.
      await client.execute("INSERT INTO note (text) VALUES ('outside')")
      await tx('note').insert({ text: 'late' })
    })
    await assert.rejects(idle, /rolled back/)
    await db.transaction((tx) => tx('note').insert({ text: 'next' }))
    assert.deepEqual(await db('note').pluck('text'), ['kept', 'outside', 'next'])
  })
  await t.test('connect-session-knex', async () => {
    const store = new ConnectSessionKnexStore({ knex: db, cleanupInterval: 0 })
    await store.set('id', { cookie: { maxAge: 600_000 }, name: 'Ada' })
    assert.equal((await store.get('id')).name, 'Ada')
  })
})

test('TypeORM synchronizes a schema and saves a row', async (t) => {
  const { config, valueOf } = await served('typeorm')
  const { DataSource, EntitySchema } = require('typeorm')
  const columns = { id: { type: Number, primary: true, generated: true }, text: { type: String } }
  const entities = [new EntitySchema({ name: 'note', columns })]
  const options = { type: 'better-sqlite3', database: ':memory:', entities, synchronize: true }
  const db = await new DataSource({ ...options, driver: driverFor(config) }).initialize()
  t.after(() => db.destroy())

  const { id } = await db.transaction((tx) => tx.save('note', { text: 'kept' }))

  assert.equal(await valueOf('SELECT id FROM note'), id)
})

// The package libsql has the API of better-sqlite3, on a client that is written in Rust.
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { test } from 'node:test'
import { ConnectSessionKnexStore } from 'connect-session-knex'
import knex from 'knex'
import Database from 'libsql'

import { served } from './cluster.mjs'

const require = createRequire(import.meta.url)

/** A driver whose connections go to the server, whatever file a library names. The name in the URL lets each keep its pragmas. */
const driverFor = ({ url, authToken }) =>
  function connect() {
    return new Database(`${url}/clients/${crypto.randomUUID()}/`, { authToken })
  }

export function openKnex(t, config) {
  class Dialect extends require('knex/lib/dialects/better-sqlite3') {
    _driver() {
      return driverFor(config)
    }
  }
  const db = knex({ client: Dialect, connection: { filename: 'unused' }, useNullAsDefault: true })
  t.after(() => db.destroy())
  return db
}

/** Synchronizes the tables `note` and `tag`. @param text further options of that column. */
export async function openTypeorm(t, config, text = {}, statementCacheSize = 0) {
  const { DataSource, EntitySchema } = require('typeorm')
  const id = { type: Number, primary: true, generated: true }
  const note = { type: 'many-to-one', target: 'note', onDelete: 'CASCADE' }
  const entities = [
    new EntitySchema({ name: 'note', columns: { id, text: { type: String, ...text } } }),
    new EntitySchema({ name: 'tag', columns: { id }, relations: { note } }),
  ]
  const options = { type: 'better-sqlite3', database: ':memory:', entities, synchronize: true }
  const db = await new DataSource({
    ...options,
    statementCacheSize,
    driver: driverFor(config),
  }).initialize()
  t.after(() => db.destroy())
  return db
}

test('libsql runs a transaction', async (t) => {
  const { config, valueOf } = await served('native')
  const db = driverFor(config)()

  db.exec('CREATE TABLE note (text)')
  db.transaction(() => db.prepare('INSERT INTO note VALUES (?)').run('kept'))()

  assert.equal(db.prepare('SELECT text FROM note').all()[0].text, 'kept')
  assert.equal(await valueOf('SELECT text FROM note'), 'kept')

  await t.test('a statement that was prepared outside fails the whole transaction', async () => {
    const outside = db.prepare("INSERT INTO note VALUES ('outside')")
    const writeInside = () => db.prepare("INSERT INTO note VALUES ('inside')").run()

    assert.throws(
      db.transaction(() => [writeInside(), outside.run()]),
      /statementCacheSize: 0/,
    )
    db.exec('BEGIN')
    assert.throws(() => outside.run(), /rolled back/)
    assert.throws(() => outside.run(), /rolled back/)
    assert.throws(writeInside, /rolled back/)
    db.exec('ROLLBACK')
    outside.run()

    assert.equal(await valueOf('SELECT group_concat(text) FROM note'), 'kept,outside')
  })
})

test('Knex', async (t) => {
  const { config, client, valueOf } = await served('knex')
  const db = openKnex(t, config)

  await t.test('a schema and a transaction', async () => {
    await db.schema.createTable('note', (table) => [table.increments(), table.text('text')])
    await db.transaction(async (tx) => {
      await tx('note').insert({ text: 'kept' })
      assert.deepEqual(await tx('note'), [{ id: 1, text: 'kept' }])
    })
    assert.equal(await valueOf('SELECT text FROM note'), 'kept')
  })
  await t.test('a rebuild keeps child rows', async () => {
    await db.schema.createTable('tag', (table) =>
      table.integer('note').references('note.id').onDelete('CASCADE'),
    )
    await db('tag').insert({ note: 1 })
    await db.schema.alterTable('note', (table) => table.text('text').notNullable().alter())
    await assert.rejects(async () => db('note').insert({ text: null }), /NOT NULL/)
    await assert.rejects(async () => db('tag').insert({ note: 9 }), /FOREIGN KEY/)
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

test('TypeORM saves rows, and rebuilds a table without losing child rows', async (t) => {
  const { config, valueOf } = await served('typeorm')
  const db = await openTypeorm(t, config)

  const note = await db.transaction((tx) => tx.save('note', { text: 'kept' }))
  await db.manager.save('tag', { note })
  await openTypeorm(t, config, { default: 'empty' })

  assert.match(await valueOf("SELECT sql FROM sqlite_schema WHERE name = 'note'"), /empty/)
  assert.equal(await valueOf('SELECT noteId FROM tag'), note.id)

  for (const [cacheSize, error] of [
    [0, /undone/],
    [100, /statementCacheSize: 0/],
  ]) {
    await t.test(`with a cache of ${cacheSize}, no half of a transaction stays`, async () => {
      const source = await openTypeorm(t, config, {}, cacheSize)
      await source.manager.insert('note', { text: 'kept' })

      for (const text of ['first attempt', 'second attempt']) {
        const undone = source.transaction(async (tx) => {
          await tx.save('note', { text })
          await tx.save('note', { text })
          throw new Error('undone')
        })
        await assert.rejects(undone, error)
      }

      assert.equal(await valueOf('SELECT group_concat(DISTINCT text) FROM note'), 'kept')
    })
  }
})

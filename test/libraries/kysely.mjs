import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LibsqlDialect } from '@libsql/kysely-libsql'
import { betterAuth } from 'better-auth'
import { getMigrations } from 'better-auth/db/migration'
import { Kysely } from 'kysely'
import { Migrator } from 'kysely/migration'

import { clientKinds, served } from './cluster.mjs'

const migrations = {
  '1-create': {
    up: ({ schema }) =>
      schema
        .createTable('plant')
        .addColumn('id', 'integer', (column) => column.primaryKey())
        .addColumn('name', 'text')
        .execute(),
  },
  '2-height': {
    up: ({ schema }) => schema.alterTable('plant').addColumn('height', 'real').execute(),
    down: ({ schema }) => schema.alterTable('plant').dropColumn('height').execute(),
  },
}

for (const kind of clientKinds) test(`Kysely with ${kind}`, (t) => testKysely(t, kind))

async function testKysely(t, kind) {
  const { client, valueOf } = await served('kysely', kind)
  const db = new Kysely({ dialect: new LibsqlDialect({ client }) })

  await t.test('the migrator goes up, down and up', async () => {
    const migrator = new Migrator({ db, provider: { getMigrations: async () => migrations } })
    for (const [method, columnCount] of [
      ['migrateToLatest', 3],
      ['migrateDown', 2],
      ['migrateToLatest', 3],
    ]) {
      assert.ifError((await migrator[method]()).error)
      assert.equal(await valueOf("SELECT count(*) FROM pragma_table_info('plant')"), columnCount)
    }
  })
  await t.test('introspection', async () => {
    assert.deepEqual(
      (await db.introspection.getTables()).map(({ name }) => name),
      ['plant'],
    )
  })
  await t.test('commit and rollback', async () => {
    const plant = (tx) => tx.insertInto('plant').values({ name: 'fern' }).returningAll().execute()
    await db.transaction().execute(plant)
    const undone = db.transaction().execute((tx) => plant(tx).then(() => assert.fail('undone')))
    await assert.rejects(undone, /undone/)
    assert.equal(await valueOf('SELECT count(*) FROM plant'), 1)
  })
}

for (const kind of clientKinds) test(`better-auth with ${kind}`, (t) => testAuth(t, kind))

async function testAuth(t, kind) {
  const { client, valueOf } = await served('auth', kind)
  const options = {
    database: { dialect: new LibsqlDialect({ client }), type: 'sqlite', transaction: true },
    emailAndPassword: { enabled: true },
    secret: crypto.randomUUID(),
    baseURL: 'http://127.0.0.1',
    telemetry: { enabled: false },
    logger: { disabled: true },
  }
  const bodyOf = (name) => ({ name, email: `${name}@example.com`, password: `password of ${name}` })

  await t.test('its migrations run once', async () => {
    await (await getMigrations(options)).runMigrations()
    assert.deepEqual((await getMigrations(options)).toBeCreated, [])
  })
  const { api } = betterAuth(options)
  await t.test('concurrent sign-ups create each user once', async () => {
    await Promise.allSettled([...'abcdabcd'].map((name) => api.signUpEmail({ body: bodyOf(name) })))
    for (const table of ['user', 'account'])
      assert.equal(await valueOf(`SELECT count(*) FROM ${table}`), 4)
  })
  await t.test('a session lasts until its sign-out', async () => {
    const response = await api.signInEmail({ body: bodyOf('a'), asResponse: true })
    const headers = new Headers({ cookie: response.headers.getSetCookie()[0].split(';')[0] })
    assert.equal((await api.getSession({ headers })).user.name, 'a')
    await api.signOut({ headers })
    assert.equal(await api.getSession({ headers }), null)
  })
}

// The setups that the guide gives for Sequelize and MikroORM.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LibsqlDialect } from '@libsql/kysely-libsql'
import sqlite3 from '@libsql/sqlite3'
import {
  EntitySchema,
  MikroORM,
  SqliteDriver,
  UniqueConstraintViolationException,
} from '@mikro-orm/sql'
import { DataTypes, Sequelize } from 'sequelize'

import { served } from './cluster.mjs'

test('other ORMs create tables, commit and roll back', async (t) => {
  const { config, client, valueOf } = await served('orms', 'sqlClient')

  await t.test('Sequelize with @libsql/sqlite3', async (t) => {
    const db = new Sequelize({
      dialect: 'sqlite',
      dialectModule: sqlite3,
      dialectOptions: { mode: sqlite3.OPEN_READWRITE },
      storage: `${config.url}?authToken=${config.authToken}`,
      logging: false,
    })
    t.after(() => db.close())
    const Note = db.define('note', { text: { type: DataTypes.TEXT, unique: true } })
    const add = (text) =>
      db.transaction(async (transaction) => {
        await Note.create({ text }, { transaction })
        await Note.create({ text: 'unique' }, { transaction })
      })
    await db.getQueryInterface().createTable('notes', Note.getAttributes())

    await add('kept')
    await assert.rejects(add('undone'), { name: 'SequelizeUniqueConstraintError' })

    assert.equal(await Note.count(), 2)
    assert.equal(await valueOf('SELECT group_concat(text) FROM notes'), 'kept,unique')
  })

  await t.test("MikroORM with Kysely's LibsqlDialect", async (t) => {
    const properties = {
      id: { type: 'number', primary: true },
      text: { type: 'string', unique: true },
    }
    const Memo = new EntitySchema({ name: 'Memo', properties })
    const orm = await MikroORM.init({
      driver: SqliteDriver,
      driverOptions: new LibsqlDialect({ client }),
      dbName: 'shop',
      entities: [Memo],
    })
    t.after(() => orm.close())
    const add = (text) =>
      orm.em.fork().transactional(async (em) => {
        await em.insert(Memo, { text })
        em.create(Memo, { text: 'unique' })
      })
    await orm.schema.create()

    await add('kept')
    await assert.rejects(add('undone'), UniqueConstraintViolationException)

    assert.equal(await orm.em.fork().count(Memo), 2)
    assert.equal(await valueOf('SELECT group_concat(text) FROM memo'), 'kept,unique')
  })
})

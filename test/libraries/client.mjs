import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '@libsql/client/http'

import { Client } from '../../dist/lib/client.js'
import { defineDatabase, libsql } from '../../dist/lib/sqlite.js'
import { createDatabase, endpoints, served } from './cluster.mjs'

test('@libsql/client', async (t) => {
  const { client, valueOf } = await served('client')
  const add = (name) => ({ sql: 'INSERT INTO item (name) VALUES (?)', args: [name] })
  const itemCount = () => valueOf('SELECT count(*) FROM item')

  await t.test('a script may hold a trigger', async () => {
    await client.executeMultiple(`
      CREATE TABLE item (id INTEGER PRIMARY KEY, name UNIQUE);
      CREATE TABLE audit (note);
      CREATE TRIGGER added AFTER INSERT ON item BEGIN
        INSERT INTO audit VALUES (CASE WHEN new.id > 0 THEN 'a;b' END);
      END;
      INSERT INTO item (name) VALUES ('first');`)
    assert.equal(await valueOf('SELECT note FROM audit'), 'a;b')
  })
  await t.test('values and parameters', async () => {
    const values = [2n ** 63n - 1n, 0.25, 'ü🙂', Uint8Array.of(1, 254), null]
    const { rows } = await client.execute('SELECT CAST(? AS TEXT), ?, ?, hex(?), ?', values)
    const added = await client.execute('INSERT INTO item (name) VALUES ($name)', { name: 'second' })
    assert.deepEqual(Array.from(rows[0]), ['9223372036854775807', 0.25, 'ü🙂', '01FE', null])
    assert.equal(added.lastInsertRowid, 2n)
    assert.equal(await valueOf('SELECT ?2 / ?1', [2, 10]), 5)
  })
  await t.test('a batch is atomic', async () => {
    await assert.rejects(client.batch([add('third'), add('first')], 'write'), {
      code: 'SQLITE_CONSTRAINT',
    })
    assert.equal(await itemCount(), 2)
  })
  await t.test('a transaction is isolated, and goes on after an error', async () => {
    const transaction = await client.transaction('write')
    await transaction.execute(add('third'))
    await assert.rejects(transaction.execute(add('third')), { code: 'SQLITE_CONSTRAINT' })
    assert.equal(await itemCount(), 2)
    await transaction.commit()
    assert.equal(await itemCount(), 3)
  })
  await t.test('a result of 50,000 rows', async () => {
    const { rows } = await client.execute(`
      WITH RECURSIVE numbers(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM numbers WHERE n < 50000)
      SELECT n, printf('%080d', n) AS padded FROM numbers`)
    assert.equal(rows.length, 50_000)
    assert.equal(Number(rows.at(-1).padded), 50_000)
  })
})

test('libsql() serves a transaction within the process', async (t) => {
  await createDatabase('embedded')
  const cluster = await Client.connect({ endpoints })
  t.after(() => cluster.close())
  const client = createClient(libsql(await cluster.machine('embedded', defineDatabase({}))))

  const transaction = await client.transaction('write')
  await transaction.batch(['CREATE TABLE item (name)', "INSERT INTO item VALUES ('kept')"])
  await transaction.commit()

  assert.equal((await client.execute('SELECT name FROM item')).rows[0].name, 'kept')
})

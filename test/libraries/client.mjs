import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createClient } from '@libsql/client/http'

import { libsql, sqlClient } from '../../dist/lib/sqlite.js'
import { clientKinds, createDatabase, served } from './cluster.mjs'

for (const kind of clientKinds) test(kind, (t) => testClient(t, kind))

async function testClient(t, kind) {
  const { client, valueOf } = await served('client', kind)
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
}

test('libsql() serves a transaction within the process', async () => {
  const client = createClient(libsql(await createDatabase('embedded')))

  const transaction = await client.transaction('write')
  await transaction.batch(['CREATE TABLE item (name)', "INSERT INTO item VALUES ('kept')"])
  await transaction.commit()

  assert.equal((await client.execute('SELECT name FROM item')).rows[0].name, 'kept')
})

/** Calls whose results and errors both clients must agree on, in order. */
const comparedCalls = [
  (client) =>
    client.executeMultiple('CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT UNIQUE, b BLOB)'),
  (client) =>
    client.execute('INSERT INTO t (v, b) VALUES (:v, @b)', { v: 'ü', b: Uint8Array.of(1, 2) }),
  (client) =>
    client.execute('SELECT *, 1 AS id, 2 AS length, 3 AS __proto__, 4 AS toString FROM t'),
  (client) =>
    client.execute('SELECT typeof(?), ?, ?, ?, ?', [
      1,
      true,
      new Date(5),
      new ArrayBuffer(2),
      new URL('a:b'),
    ]),
  (client) => client.execute('SELECT 9007199254740993'),
  (client) => client.execute('SELECT ?', [NaN]),
  (client) => client.execute('SELECT ?', [undefined]),
  (client) => client.execute('SELECT ?', [2n ** 63n]),
  (client) => client.execute('SELECT missing'),
  (client) =>
    client.batch([['INSERT INTO t (v) VALUES (?) RETURNING id', ['a']], 'SELECT count(*) FROM t']),
  (client) =>
    client.batch(["INSERT INTO t (v) VALUES ('b')", "INSERT INTO t (v) VALUES ('a')"], 'write'),
  (client) => client.batch(['DELETE FROM t'], 'read'),
  (client) => client.batch([]),
  (client) => client.migrate(['ALTER TABLE t ADD c']),
  (client) => client.execute('COMMIT'),
  (client) => client.sync(),
  (client) => client.execute('SELECT * FROM t'),
]

/** Also what is not enumerable. */
const describeResult = (result) =>
  result && {
    ...result,
    rows: result.rows.map((row) => [
      Object.getPrototypeOf(row),
      Object.getOwnPropertyDescriptors(row),
    ]),
    json: JSON.stringify(result),
  }

const outcomeOf = async (call, client) => {
  try {
    return [await call(client)].flat().map(describeResult)
  } catch ({ name, code, statementIndex, message }) {
    // The model repeats the code in the message of a batch's error.
    const text = code?.startsWith('SQLITE') && message.replaceAll(`${code}: `, '')
    return { name, code, statementIndex, text }
  }
}

for (const intMode of ['number', 'bigint', 'string']) {
  test(`sqlClient has the results and errors of @libsql/client, with intMode ${intMode}`, async () => {
    const model = createClient({ ...libsql(await createDatabase(`model-${intMode}`)), intMode })
    const client = sqlClient(await createDatabase(`direct-${intMode}`), { intMode })

    for (const call of comparedCalls)
      assert.deepEqual(await outcomeOf(call, client), await outcomeOf(call, model), String(call))
  })
}

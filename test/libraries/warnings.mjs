// What differs from a file without an error gets a warning, and the remedy that it names works.
import assert from 'node:assert/strict'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { createClient } from '@libsql/client'
import * as sqliteVec from 'sqlite-vec'

import { libsql, sqlClient } from '../../dist/lib/sqlite.js'
import { embeddedDatabase } from './cluster.mjs'

/**
 * @param {() => Promise<unknown>} action
 * @returns {Promise<string>} the code and the message of each warning that clustor emits meanwhile
 */
async function warningsOf(action) {
  const lines = []
  const listener = ({ name, code, message }) => {
    if (name === 'ClustorWarning' && code?.startsWith('CLUSTOR_')) lines.push(`${code} ${message}`)
  }
  process.on('warning', listener)
  try {
    await action()
    await nextTurn()
  } finally {
    process.off('warning', listener)
  }
  return lines.join('\n')
}

/**
 * @param {string} path
 * @returns {DatabaseSync}
 */
function connect(path) {
  const connection = new DatabaseSync(path, { allowExtension: true })
  sqliteVec.load(connection)
  return connection
}

test('warnings', async (t) => {
  const handle = await embeddedDatabase(t, { connect })
  const client = sqlClient(handle)
  await client.executeMultiple('CREATE TABLE note (text); CREATE TABLE audit (text)')

  await t.test('a temporary object that ends unused', () => checkTemporaryObjects(handle))
  await t.test('a Float32Array, whose bytes sqlite-vec needs', async () => {
    const vector = Float32Array.of(9, 1, 2).subarray(1)
    const bytes = new Uint8Array(vector.buffer, vector.byteOffset, vector.byteLength)
    const search = 'SELECT distance FROM points WHERE place MATCH ? AND k = 1'
    await client.execute('CREATE VIRTUAL TABLE points USING vec0(place float[2])')
    await client.execute('INSERT INTO points (place) VALUES (?)', [bytes])

    const warnings = await warningsOf(() => assert.rejects(client.execute(search, [vector])))

    assert.match(warnings, /^CLUSTOR_TYPED_ARRAY .*Float32Array/)
    assert.equal((await client.execute(search, [bytes])).rows[0].distance, 0)
  })
  await t.test('a write that its own request discards keeps its reply', async () => {
    const warnings = await warningsOf(async () => {
      const { url, fetch } = libsql(handle)
      const requests = ['BEGIN', "INSERT INTO note VALUES ('lost')"].map((sql) => ({
        type: 'execute',
        stmt: { sql },
      }))
      const body = JSON.stringify({ requests: [...requests, { type: 'close' }] })
      const response = await fetch(new Request(`${url}/v3/pipeline`, { method: 'POST', body }))
      assert.deepEqual(
        (await response.json()).results.map(({ type }) => type),
        ['ok', 'ok', 'ok'],
      )
    })

    assert.match(warnings, /^CLUSTOR_DISCARDED_WRITE/)
  })
})

/** @param {object} handle */
async function checkTemporaryObjects(handle) {
  const client = sqlClient(handle)
  const trigger =
    'CREATE TEMP TRIGGER noted AFTER INSERT ON main.note BEGIN INSERT INTO audit VALUES (1); END'
  const table = ['CREATE TABLE IF NOT EXISTS temp."Copy" (text)', 'INSERT INTO copy VALUES (1)']
  const transact = async (statements, end) => {
    const transaction = await client.transaction()
    for (const sql of statements) await transaction.execute(sql)
    await transaction[end]()
  }
  const useOrRollBack = async () => {
    await client.batch([trigger, 'INSERT OR IGNORE INTO note VALUES (1)'])
    await transact([...table, 'SELECT * FROM note, copy'], 'commit')
    await transact(table, 'rollback')
  }

  assert.equal(await warningsOf(useOrRollBack), '')
  assert.match(await warningsOf(() => transact(table, 'commit')), /TEMPORARY_OBJECT .* table Copy/)
  assert.match(
    await warningsOf(() => createClient(libsql(handle)).execute(trigger)),
    /trigger noted/,
  )
}

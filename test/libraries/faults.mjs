// It kills a node of the shared cluster, so it runs last.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'

import { until } from '../../dist/lib/testing.js'
import { killLeaderOf, served } from './cluster.mjs'
import { configurePush, kit, startStudio, writeSchema } from './drizzle.mjs'
import { openKnex, openTypeorm } from './native-client.mjs'

/** A server forgets a stream after a minute. */
const idleMs = 61_000

test('connections heal after a leader kill and an idle minute', async (t) => {
  const { name, config, client, valueOf } = await served('faults')
  const typeorm = await openTypeorm(t, config)
  const knex = openKnex(t, config)
  writeSchema('name: text()')
  const pushed = await served('faults-kit')
  configurePush(pushed.config)
  await kit('push')
  await pushed.client.batch([
    "INSERT INTO authors (id, name) VALUES (1, 'Ada')",
    'INSERT INTO books VALUES (1, 1)',
  ])
  const askStudio = await startStudio()
  assert.match(await askStudio('SELECT name FROM authors'), /Ada/)

  const lost = knex.transaction(async (tx) => {
    await tx('note').insert({ text: 'lost' })
    await killLeaderOf(name)
    await tx('note').insert({ text: 'late' })
  })
  await assert.rejects(lost)
  await pause(idleMs)
  // A read waits for the new leader. The write must then succeed at its first try.
  await until(() => client.execute('SELECT count(*) FROM note'))
  await client.execute("INSERT INTO note (text) VALUES ('outside')")

  await t.test('Knex', () => knex.transaction((tx) => tx('note').insert({ text: 'knex' })))
  await t.test('TypeORM, also after a transaction that was idle for too long', async () => {
    const idle = typeorm.transaction(async (tx) => {
      await tx.save('note', { text: 'lost' })
      await client.execute("UPDATE note SET text = text WHERE text = 'outside'")
      await tx.save('note', { text: 'late' })
    })
    await assert.rejects(idle, /rolled back/)
    await typeorm.transaction((tx) => tx.save('note', { text: 'typeorm' }))
  })
  assert.equal(await valueOf('SELECT group_concat(text) FROM note'), 'outside,knex,typeorm')
  await t.test('drizzle-kit', async () => {
    assert.match(await askStudio('SELECT name FROM authors'), /Ada/)
    writeSchema("name: text().default('unknown')")
    assert.match(await kit('push'), /Changes applied/)
    assert.match(
      await pushed.valueOf("SELECT sql FROM sqlite_schema WHERE name = 'authors'"),
      /unknown/,
    )
    assert.equal(await pushed.valueOf('SELECT count(*) FROM books'), 1)
  })
})

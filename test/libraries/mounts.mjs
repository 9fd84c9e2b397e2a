import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'

import { createKeyFile } from '../../dist/lib/log.js'
import { until } from '../../dist/lib/testing.js'
import { MountedCluster } from '../../dist/test/sqlite/fixtures/mounted-cluster.js'
import { canWatch, PlaintextWatch } from '../../dist/test/sqlite/fixtures/plaintext-watch.js'

const rowsPerWrite = { typeorm: 2, knex: 2, langgraph: 1 }

test('TypeORM, Knex and LangGraph run unchanged on three mounts, and lose nothing when the leader is killed', async (t) => {
  const cluster = new MountedCluster(await MountedCluster.prepare())
  t.after(() => cluster.remove())
  const urls = {}
  await Promise.all(
    cluster.names.map(async (name) => {
      cluster.configure(name, { mount: { startLockMs: '5min' } })
      const app = cluster.register(name, path.join(import.meta.dirname, 'unchanged-app.mjs'))
      urls[name] = `http://127.0.0.1:${(await app.printed(/port (\d+)\n/))[1]}`
    }),
  )
  const acknowledged = { typeorm: ['migrated'], knex: ['migrated'], langgraph: [] }
  const [refused, errors] = [new Set(), []]
  let isOver = false
  const write = async (name) => {
    for (let count = 0; !isOver && cluster.isRunning(name); count++) {
      const [library, id] = [Object.keys(rowsPerWrite)[count % 3], `${name}-${count}`]
      const response = await fetch(`${urls[name]}/${library}/${id}`, { method: 'POST' }).catch(
        () => null,
      )
      const text = await response?.text().catch(() => '')
      if (response === null) continue
      if (response.ok) acknowledged[library].push(id)
      else if (/database is locked/.test(text)) refused.add(id)
      else errors.push(text)
    }
  }
  const untilMore = () => {
    const counts = Object.values(acknowledged).map(({ length }) => length + 15)
    return until(
      () =>
        errors.length > 0 ||
        Object.values(acknowledged).every(({ length }, at) => length >= counts[at]),
    )
  }

  // The node refuses this name only at the commit, whose failure Knex's own `commit()` would hide.
  const renamed = await fetch(`${urls.n1}/rename/_clustor_orders`, { method: 'POST' })
  assert.match(await renamed.text(), /^COMMIT; - not authorized/)

  const writing = Promise.all(cluster.names.map(write))
  await untilMore()
  await cluster.kill(await cluster.leader())
  await untilMore()
  isOver = true
  await writing

  assert.deepEqual(errors, [])
  for (const name of cluster.running) {
    for (const [library, count] of Object.entries(rowsPerWrite)) {
      const stored = await (await fetch(`${urls[name]}/${library}`)).json()
      for (const id of [...acknowledged[library], ...stored])
        assert.equal(stored.filter((each) => each === id).length, refused.has(id) ? 0 : count, id)
    }
  }
})

test(
  'TypeORM and Knex migrate a large table on a mount with keys',
  { skip: !canWatch && 'it needs Linux' },
  async (t) => {
    const cluster = new MountedCluster(await MountedCluster.prepare({ names: ['n1'] }))
    t.after(() => cluster.remove())
    cluster.configure('n1', { keysFile: createKeyFile(cluster.path('keys.json')).path })

    const app = cluster.register('n1', path.join(import.meta.dirname, 'large-app.mjs'))
    using watch = await PlaintextWatch.start([app.child.pid], cluster.directory)
    const [, found, expected] = await app.printed(/found (.+), expected (.+)\n/)

    assert.equal(found, expected)
    assert.deepEqual(await watch.stop(), { readable: [], hasSpilled: true })
  },
)

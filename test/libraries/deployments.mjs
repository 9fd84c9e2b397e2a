// Rolling restarts under load. The file also runs by itself: `ROUNDS` is their number, and with `UPGRADE_FROM`, a built checkout of
// the previous release, the first one is an upgrade.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'

import { Client } from '../../dist/lib/client.js'
import { defineDatabase, sqlClient } from '../../dist/lib/sqlite.js'
import { ProcessCluster, until } from '../../dist/lib/testing.js'
import { patientElections } from '../../dist/test/cluster/patient-elections.js'
import { generatePrisma } from './prisma-client.mjs'

const { ROUNDS: roundCount = 1, UPGRADE_FROM: previous } = process.env
const current = path.join(import.meta.dirname, '../..')
const libraries = ['drizzle', 'prisma', 'knex']
const routes = ['transaction', 'read', 'transaction', 'write']
const model = 'model Item {\n id Int @id @default(autoincrement())\n request String\n}'

/** Three applications, each with three users. */
class Deployment extends ProcessCluster {
  prismaFolder = ''
  /** The ids of acknowledged writes. */
  stored = []
  failures = []
  requestCount = 0
  longestMs = 0
  #users = new Map()

  /**
   * @param {string} name
   * @param {string} library
   * @param {string} checkout
   */
  async deploy(name, library, checkout) {
    const settings = { nodeId: name, dataDir: this.dataDir(name), members: this.membersFor(name) }
    const admin = { listen: `127.0.0.1:${this.port(name, 2)}` }
    const options = { cluster: 'shop', ...settings, admin, ...patientElections }
    const words = [
      'deployed-app.mjs',
      JSON.stringify({ library, prismaFolder: this.prismaFolder, options }),
    ]
    const child = spawn(process.execPath, words, {
      cwd: import.meta.dirname,
      env: { ...process.env, CHECKOUT: checkout },
    })
    const [, port] = await this.adopt(name, child).printed(/port (\d+)\n/)
    const leaving = new AbortController()
    const left = Promise.all([0, 1, 2].map(() => this.#use(port, leaving.signal)))
    this.#users.set(name, { leaving, left })
  }

  /** @param {string} name of an application that gets no further request */
  async removeUsers(name) {
    this.#users.get(name)?.leaving.abort()
    await this.#users.get(name)?.left
  }

  async #use(port, signal) {
    for (let count = 0; !signal.aborted; count++) {
      const [route, id] = [routes[count % routes.length], String(this.requestCount++)]
      const startMs = performance.now()
      const response = await fetch(`http://127.0.0.1:${port}/${route}/${id}`)
      const text = await response.text()
      this.longestMs = Math.max(this.longestMs, Math.round(performance.now() - startMs))
      if (!response.ok) this.failures.push(text)
      else if (route !== 'read') this.stored.push(id)
      await pause(200)
    }
  }
}

const skip =
  process.env.CLUSTOR_TEST_ALL === 'false' &&
  'needs --all: test/sqlite has rolling restarts in virtual time'

test('rolling restarts fail no request of Drizzle, Prisma or Knex', { skip }, async (t) => {
  const scratch = mkdtempSync(path.join(import.meta.dirname, '.scratch-'))
  const apps = new Deployment(await Deployment.prepare())
  const removeUsers = () => Promise.all(apps.names.map((name) => apps.removeUsers(name)))
  t.after(async () => {
    await removeUsers().finally(() => apps.remove())
    rmSync(scratch, { recursive: true })
  })
  apps.prismaFolder = await generatePrisma(scratch, model)
  // The previous release has neither mounts nor `prismaAdapter`.
  await Promise.all(
    apps.names.map((name, at) =>
      apps.deploy(name, previous ? 'drizzle' : libraries[at], previous ?? current),
    ),
  )
  await using client = await Client.connect({
    endpoints: apps.names.map((name) => apps.endpoint(name)),
  })
  const serveMore = () => {
    const wanted = apps.requestCount + 30
    return until(() => apps.requestCount >= wanted)
  }

  for (let round = 0; round < Number(roundCount); round++) {
    const isUpgrade = previous !== undefined && round === 0
    for (const [at, name] of apps.names.entries()) {
      await serveMore()
      await apps.removeUsers(name)
      assert.equal(await apps.stop(name), 0)
      await apps.deploy(name, libraries[(at + round) % libraries.length], current)
      if (!isUpgrade || at > 0) continue
      await client.cluster.transferLeadership({ partition: 'default', to: name })
      await serveMore()
      t.diagnostic(`failed under the previous leader: ${apps.failures.splice(0).length}`)
    }
    assert.deepEqual(apps.failures, [])
    if (isUpgrade) await client.cluster.finalizeUpgrade()
  }
  await serveMore()
  await removeUsers()

  t.diagnostic(`${apps.requestCount} requests; the longest took ${apps.longestMs} ms`)
  assert.deepEqual(apps.failures, [])
  const database = sqlClient(await client.machine('default', defineDatabase({})))
  const { rows } = await database.execute('SELECT request FROM Item')
  assert.deepEqual(
    rows.map(({ request }) => request).sort(),
    [...apps.stored, ...apps.stored].sort(),
  )
})

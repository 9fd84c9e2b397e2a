/** Random statements give the same results in a database as with the plain driver, and the same rows on its replicas. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import ava from 'ava'

import { testNeeding } from '../support/needs.js'
import { hasDriver, neededDriver } from './fixtures/driver.js'
import { record, recordPages, replay, replayPages } from './fixtures/model.js'
import type { Recording } from './fixtures/model.js'
import { newDirectory } from './fixtures/notes.js'

const seeds = Array.from({ length: Number(process.env['MODEL_SEEDS'] ?? 4) }, (_, at) => at + 1)
const rulesOf = (seed: number) => (seed % 4 === 0 ? 2 : 3)
const node24 = process.env['NODE_24'] ?? ''

for (const seed of seeds) {
  testNeeding(
    neededDriver,
    hasDriver,
    `a database agrees with its plain driver, seed ${seed}`,
    (t) => {
      const { log, rows } = record(newDirectory(t), seed, rulesOf(seed))

      t.deepEqual(replay(newDirectory(t), log), rows)
      t.deepEqual(replay(newDirectory(t), log, 'javascript'), rows)
    },
  )

  testNeeding(
    neededDriver,
    hasDriver,
    `a page log agrees with the plain driver, and gives a replica the same bytes, seed ${seed}`,
    async (t) => {
      const { log, rows } = await recordPages(newDirectory(t), seed)

      t.deepEqual(await replayPages(newDirectory(t), log, seed), rows)
    },
  )
}

// One at a time: together they would report nothing for longer than ava waits on busy cores.
for (const seed of seeds) {
  testNeeding(
    'better-sqlite3 on Node.js 20, and the path of Node.js 24 in NODE_24',
    hasDriver && process.versions['sqlite'] === undefined && existsSync(node24),
    `each driver replays what the other has recorded, seed ${seed}`,
    async (t) => {
      const child = fork(new URL('fixtures/model-process.js', import.meta.url), {
        execPath: node24,
        execArgv: ['--no-warnings'],
        serialization: 'advanced',
      })
      t.teardown(() => void child.kill())
      const exit = new AbortController()
      child.once('exit', () => exit.abort())
      const inChild = async (...call: unknown[]): Promise<unknown> => {
        child.send(call)
        return (await once(child, 'message', exit))[0]
      }

      const own = record(newDirectory(t), seed, rulesOf(seed))
      const other = (await inChild('record', newDirectory(t), seed, rulesOf(seed))) as Recording

      t.deepEqual(await inChild('replay', newDirectory(t), own.log), own.rows)
      t.deepEqual(replay(newDirectory(t), other.log), other.rows)

      const pages = await recordPages(newDirectory(t), seed)
      const otherPages = (await inChild('recordPages', newDirectory(t), seed)) as Recording

      t.deepEqual(await inChild('replayPages', newDirectory(t), pages.log, seed), pages.rows)
      t.deepEqual(await replayPages(newDirectory(t), otherPages.log, seed), otherPages.rows)
    },
    ava.serial,
  )
}

/** Random statements give the same results in a database as with the plain driver, and the same rows on its replicas. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { DatabaseSync } from 'node:sqlite'
import { setTimeout as sleep } from 'node:timers/promises'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import type { SqliteConnection } from '../../src/sqlite.js'
import { testNeeding } from '../support/needs.js'
import { connectWithStat4, hasBuiltInDriver } from './fixtures/driver.js'
import { record, recordPages, replay, replayPages } from './fixtures/model.js'
import type { Recording } from './fixtures/model.js'
import { newDirectory } from './fixtures/notes.js'

const seeds = Array.from({ length: Number(process.env['MODEL_SEEDS'] ?? 4) }, (_, at) => at + 1)
const rulesOf = (seed: number) => (seed % 4 === 0 ? 2 : 3)
const otherDriver = hasBuiltInDriver ? 'better-sqlite3' : 'node:sqlite'

/** With STAT4, `ANALYZE` stores samples, and so leads to other query plans. Builds of `node:sqlite` differ in that. */
function hasStat4(connection: SqliteConnection): boolean {
  const used = connection.prepare("SELECT sqlite_compileoption_used('ENABLE_STAT4') AS used").get()
  connection.close()
  return (used as { used: number }).used === 1
}

const arePlansAlike =
  hasStat4(new DatabaseSync(':memory:')) === hasStat4(connectWithStat4(':memory:'))

/** @returns a function that calls one of the model in a process with the other driver. */
function startOtherDriver(t: ExecutionContext): (...call: unknown[]) => Promise<unknown> {
  const child = fork(new URL('fixtures/model-process.js', import.meta.url), {
    env: { ...process.env, SQL_DRIVER: otherDriver },
    execArgv: [],
    serialization: 'advanced',
  })
  t.teardown(() => void child.kill())
  const exit = new AbortController()
  child.once('exit', () => exit.abort())
  return async (...call: unknown[]): Promise<unknown> => {
    child.send(call)
    return (await once(child, 'message', exit))[0]
  }
}

// All tests run one at a time: together they would report nothing for longer than ava waits on busy cores.
for (const seed of seeds) {
  ava.serial(`a database agrees with its plain driver, seed ${seed}`, async (t) => {
    // The previous result is only reported in a later turn of the event loop.
    await sleep(1)
    const { log, rows } = record(newDirectory(t), seed, rulesOf(seed))

    t.deepEqual(replay(newDirectory(t), log), rows)
    t.deepEqual(replay(newDirectory(t), log, 'javascript'), rows)
  })

  ava.serial(
    `a page log agrees with the plain driver, and gives a replica the same bytes, seed ${seed}`,
    async (t) => {
      const { log, rows } = await recordPages(newDirectory(t), seed)

      t.deepEqual(await replayPages(newDirectory(t), log, seed), rows)
    },
  )
}

for (const seed of seeds) {
  ava.serial(`each driver replays what the other has recorded, seed ${seed}`, async (t) => {
    const inChild = startOtherDriver(t)

    const own = record(newDirectory(t), seed, rulesOf(seed), arePlansAlike)
    const other = (await inChild(
      'record',
      newDirectory(t),
      seed,
      rulesOf(seed),
      arePlansAlike,
    )) as Recording

    t.deepEqual(await inChild('replay', newDirectory(t), own.log), own.rows)
    t.deepEqual(replay(newDirectory(t), other.log), other.rows)

    const pages = await recordPages(newDirectory(t), seed)
    const otherPages = (await inChild('recordPages', newDirectory(t), seed)) as Recording

    t.deepEqual(await inChild('replayPages', newDirectory(t), pages.log, seed), pages.rows)
    t.deepEqual(await replayPages(newDirectory(t), otherPages.log, seed), otherPages.rows)
  })
}

testNeeding(
  'a node:sqlite without STAT4',
  !arePlansAlike,
  'a replica whose query plans choose other rows refuses to answer',
  async (t) => {
    const { log } = (await startOtherDriver(t)('record', newDirectory(t), 1, 3)) as Recording

    t.throws(() => replay(newDirectory(t), log), {
      code: 'ERR_UNAVAILABLE',
      message: /its results differ/,
    })
  },
  ava.serial,
)

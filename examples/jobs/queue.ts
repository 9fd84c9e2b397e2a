import { defineMachine } from 'clustor'
import type { CommandContext } from 'clustor'
import { sqlite } from 'clustor/sqlite'
import type { SqlDatabase } from 'clustor/sqlite'
import { connect } from './driver.js'

export interface Job {
  readonly id: number
  readonly name: string
  readonly state: 'ready' | 'running' | 'waiting' | 'done' | 'failed'
  readonly attempt: number
  readonly worker: string | null
  readonly error: string | null
}

/** One attempt at a job. A worker that reports after its lease has ended is ignored. */
type Attempt = Pick<Job, 'id' | 'attempt'>

const leaseMs = 5_000
const firstRetryMs = 500
const attemptsMax = 4

export const queue = defineMachine({
  storage: sqlite(connect),
  initial: (db) =>
    db.exec(`
      CREATE TABLE jobs (
        id INTEGER PRIMARY KEY, name TEXT NOT NULL, state TEXT NOT NULL DEFAULT 'ready',
        attempt INTEGER NOT NULL DEFAULT 0, worker TEXT, error TEXT);
      CREATE INDEX jobs_by_state ON jobs (state, id)`),
  commands: {
    add: (db, name: string) =>
      db.prepare('INSERT INTO jobs (name) VALUES (?)').run(name).lastInsertRowid,

    /** Gives the oldest ready job to a worker. If that worker dies, the timer fails the attempt. */
    claim(db, worker: string, { schedule }) {
      const job = db
        .prepare<Job>(
          `UPDATE jobs SET state = 'running', attempt = attempt + 1, worker = ?
           WHERE id = (SELECT min(id) FROM jobs WHERE state = 'ready') RETURNING *`,
        )
        .get(worker)
      if (job === undefined) return null
      const expiry = { id: job.id, attempt: job.attempt, error: `${worker} did not report in time` }
      schedule('fail', expiry, { afterMs: leaseMs, key: `job ${job.id}` })
      return job
    },

    finish(db, attempt: Attempt, context) {
      end(db, { ...attempt, state: 'done', error: null }, context)
    },

    fail(db, attempt: Attempt & { error: string }, context) {
      const state = attempt.attempt < attemptsMax ? 'waiting' : 'failed'
      if (!end(db, { ...attempt, state }, context) || state === 'failed') return
      context.schedule('retry', attempt.id, { afterMs: firstRetryMs * 2 ** (attempt.attempt - 1) })
    },

    retry(db, id: number) {
      db.prepare("UPDATE jobs SET state = 'ready' WHERE id = ? AND state = 'waiting'").run(id)
    },
  },
  queries: {
    /** It differs whenever another job is first in line, so it wakes the workers. */
    next: (db) =>
      db.prepare<Attempt>("SELECT id, attempt FROM jobs WHERE state = 'ready' ORDER BY id").get(),
    newest: (db) => db.prepare<Job>('SELECT * FROM jobs ORDER BY id DESC LIMIT 50').all(),
  },
})

/** @returns false if the attempt has ended already. */
function end(
  db: SqlDatabase,
  { id, attempt, state, error }: Omit<Job, 'name' | 'worker'>,
  { cancel, emit }: CommandContext,
): boolean {
  const { changes } = db
    .prepare(
      "UPDATE jobs SET state = ?, error = ? WHERE id = ? AND attempt = ? AND state = 'running'",
    )
    .run(state, error, id, attempt)
  if (changes === 0) return false
  cancel(`job ${id}`)
  emit({ id, attempt, state })
  return true
}

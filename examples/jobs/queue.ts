import Database from 'better-sqlite3'
import type { CommandContext } from 'clustor'
import { defineDatabase } from 'clustor/sqlite'
import { and, desc, eq } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/better-sqlite3'
import { jobs } from './schema.js'
import type { Job } from './schema.js'

/** One attempt at a job. A worker that reports after its lease has ended is ignored. */
type Attempt = Pick<Job, 'id' | 'attempt'>

const leaseMs = 5_000
const firstRetryMs = 500
const attemptsMax = 4

export const queue = defineDatabase({
  connect: (path) => new Database(path),
  migrations: new URL('../drizzle', import.meta.url),
  commands: {
    add: (db, name: string) =>
      drizzle({ client: db }).insert(jobs).values({ name }).returning().get().id,

    /** Gives the oldest ready job to a worker. If that worker dies, the timer fails the attempt. */
    claim(db, worker: string, { schedule }) {
      const next = oldestReady(db)
      if (next === undefined) return null
      const { id } = next
      const attempt = next.attempt + 1
      const expiry = { id, attempt, error: `${worker} did not report in time` }
      schedule('fail', expiry, { afterMs: leaseMs, key: `job ${id}` })
      return drizzle({ client: db })
        .update(jobs)
        .set({ state: 'running', attempt, worker })
        .where(eq(jobs.id, id))
        .returning()
        .get()
    },

    finish(db, attempt: Attempt, context) {
      end(db, { ...attempt, state: 'done', error: null }, context)
    },

    fail(db, attempt: Attempt & { error: string }, context) {
      const state = attempt.attempt < attemptsMax ? 'waiting' : 'failed'
      if (!end(db, { ...attempt, state }, context) || state === 'failed') return
      const delayMs = firstRetryMs * 2 ** (attempt.attempt - 1)
      // Jobs that failed together are not all retried together.
      context.schedule('retry', attempt.id, { afterMs: delayMs * (1 - Math.random() / 4) })
    },

    retry(db, id: number) {
      const isWaiting = and(eq(jobs.id, id), eq(jobs.state, 'waiting'))
      drizzle({ client: db }).update(jobs).set({ state: 'ready' }).where(isWaiting).run()
    },
  },
  queries: {
    /** It differs whenever another job is first in line, so it wakes the workers. */
    next: (db) => oldestReady(db),
    newest: (db) =>
      drizzle({ client: db }).select().from(jobs).orderBy(desc(jobs.id)).limit(50).all(),
  },
})

function oldestReady(db: Database.Database): Job | undefined {
  return drizzle({ client: db })
    .select()
    .from(jobs)
    .where(eq(jobs.state, 'ready'))
    .orderBy(jobs.id)
    .get()
}

/** @returns false if the attempt has ended already. */
function end(
  db: Database.Database,
  { id, attempt, state, error }: Omit<Job, 'name' | 'worker'>,
  { cancel, emit }: CommandContext,
): boolean {
  const isRunning = and(eq(jobs.id, id), eq(jobs.attempt, attempt), eq(jobs.state, 'running'))
  const { changes } = drizzle({ client: db })
    .update(jobs)
    .set({ state, error })
    .where(isRunning)
    .run()
  if (changes === 0) return false
  cancel(`job ${id}`)
  emit({ id, attempt, state })
  return true
}

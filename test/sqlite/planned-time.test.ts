// A SQLite with STAT4 calls the date functions while it plans a statement.
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { defineDatabase } from '../../src/sqlite.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { connectWithStat4 } from './fixtures/driver.js'
import { newDirectory } from './fixtures/notes.js'
import { numbers } from './fixtures/slow-sql.js'

const test = ava.serial

const app = defineDatabase({
  connect: connectWithStat4,
  commands: { exec: (db, sql: string) => db.exec(sql) },
  queries: { column: (db, sql: string) => db.prepare<unknown>(sql).pluck().all() },
})

const sessions = `CREATE TABLE sessions (expires); CREATE INDEX by_expiry ON sessions (expires);
  ${numbers(50)} INSERT INTO sessions SELECT datetime('now', i || ' days') FROM n; ANALYZE`
const deleteExpired = "DELETE FROM sessions WHERE expires < datetime('now')"

function open(t: ExecutionContext, directory = newDirectory(t)) {
  const replica = loneReplica(app, directory, undefined, 'statements')
  t.teardown(() => replica.machine.close())
  return replica
}

test('a deletion of expired rows after ANALYZE is applied by every replica', async (t) => {
  const [leader, follower] = [open(t), open(t)]
  const start = leader.log.length
  await leader.commands.exec(sessions)

  for (let round = 0; round < 3; round++) {
    await leader.commands.exec("INSERT INTO sessions VALUES ('2000-01-01')")
    await leader.commands.exec(deleteExpired)
  }
  follower.machine.apply(leader.log.slice(start))

  for (const { queries } of [leader, follower])
    t.deepEqual(await queries.column('SELECT count(*) FROM sessions'), [50])
})

test('a statement that follows CREATE INDEX may read the clock while it is planned', async (t) => {
  const { commands, queries } = open(t)
  await commands.exec(`${sessions}; INSERT INTO sessions VALUES ('2000-01-01')`)

  // The read is not replayed.
  await commands.exec(`CREATE INDEX first ON sessions (1); SELECT 1; ${deleteExpired}`)
  await commands.exec(`CREATE INDEX second ON sessions (2); ${deleteExpired}`)

  t.deepEqual(await queries.column('SELECT count(*) FROM sessions'), [50])
})

for (const now of ["datetime('now')", 'CURRENT_TIMESTAMP']) {
  test(`a replay after a restart picks the row that was picked with ${now}`, async (t) => {
    // No job is due at first, and then all are. That changes the best index, and with it the first row.
    const claim = `UPDATE jobs SET owner = 'me'
      WHERE id = (SELECT id FROM jobs WHERE due < ${now} AND queue = 1 LIMIT 1)`
    const [leader, directory] = [open(t), newDirectory(t)]
    const start = leader.log.length
    await leader.commands.exec(`CREATE TABLE jobs (id INTEGER PRIMARY KEY, queue, due, owner);
      CREATE INDEX by_due ON jobs (due); CREATE INDEX by_queue ON jobs (queue, id DESC);
      ${numbers(2_000)} INSERT INTO jobs SELECT i, i % 20, datetime('now', '1 hour'), NULL FROM n;
      ANALYZE`)
    await leader.commands.exec(claim)
    const stopped = loneReplica(app, directory, undefined, 'statements')
    stopped.machine.apply(leader.log.slice(start))
    await stopped.machine.close()
    const realNow = Date.now
    t.teardown(() => void (Date.now = realNow))
    Date.now = () => realNow() + 86_400_000

    await leader.commands.exec(claim)
    const restarted = open(t, directory)
    restarted.machine.apply(leader.log.slice(-1))

    for (const { queries } of [leader, restarted])
      t.deepEqual(await queries.column('SELECT id FROM jobs WHERE owner NOT NULL'), [1981])
  })
}

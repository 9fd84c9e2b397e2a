/** The names of a mount's statements, and the note about an application that waits for it. */
import test from 'ava'

import { CallTable } from '../../src/apply/call-table.js'
import {
  nameOfFailed,
  nameOfScript,
  shownErrorOf,
} from '../../src/database/mount/statement-names.js'
import type { NativeStatementSums } from '../../src/native/mount-drivers.js'
import { MountActivity } from '../../src/node/databases/mount-activity.js'

const sumsOf = (name: string, given: Partial<NativeStatementSums>): NativeStatementSums => ({
  ...{ name, count: 100, errorCount: 0, totalMs: 900, longestMs: 20 },
  ...{ readWaitMs: 0, writeWaitMs: 0, fault: '', violation: '', ...given },
})

const parts = {
  node: 'n2',
  partition: 'shop',
  staleMs: 0,
  timeoutMs: 15_000,
  hasLeader: () => true,
}

test('a script has one short name without values', (t) => {
  const names = {
    "BEGIN; INSERT INTO a VALUES ('x;y', 2); -- secret": 'BEGIN; INSERT INTO a VALUES (?, …)',
    'DELETE FROM a WHERE v = 1; DELETE FROM a WHERE v = 2': 'DELETE FROM a WHERE v = ?',
    'SELECT 1; VACUUM; ANALYZE; REINDEX': 'SELECT ?; VACUUM; ANALYZE; …',
    'SAVEPOINT trx17;': 'SAVEPOINT …',
    'ROLLBACK TO trx17; RELEASE trx17': 'ROLLBACK …; RELEASE …',
    ' ': '(not SQL)',
  }
  for (const [sql, name] of Object.entries(names)) t.is(nameOfScript(sql), name)
  const trigger = 'CREATE TRIGGER t AFTER INSERT ON a BEGIN SELECT "secret"; SELECT "secret"; END'
  for (const sql of [trigger, `BEGIN; ${trigger}`]) t.notRegex(nameOfScript(sql), /secret/)
})

test("an error shows SQLite's own message or the kind of a violation, and no value", (t) => {
  const sql = "INSERT INTO a VALUES ('it's secret')"
  const syntax = shownErrorOf({ code: 'SQLITE_ERROR', message: 'near "s": syntax error' }, sql)
  t.is(syntax.fault, 'near ?: syntax error')
  t.is(nameOfFailed(sql, syntax), 'INSERT … a …')

  const unique = { fault: '', violation: 'SQLITE_CONSTRAINT_UNIQUE' }
  t.deepEqual(shownErrorOf({ code: 'ERR_SQLITE_ERROR', errcode: 2067, message: 'x' }, ''), unique)
  t.deepEqual(shownErrorOf({ code: unique.violation, message: 'x' }, ''), unique)
  t.is(nameOfFailed('INSERT INTO a VALUES (1)', unique), 'INSERT INTO a VALUES (?)')
  t.is(nameOfFailed(`INSERT INTO a VALUES (1); ${sql}`, unique), 'INSERT … a …')
  for (const own of [new Error('secret'), { code: 'MINE', message: 'secret' }, 'secret', null])
    t.deepEqual(shownErrorOf(own, sql), { fault: '', violation: '' })
})

test("a mount's statements count as no time of the node, and make no streak of faults", (t) => {
  const table = new CallTable()
  for (let round = 0; round < 5; round++)
    table.addStatements(sumsOf('SELECT ?', { totalMs: 9_000, errorCount: 100, fault: 'no table' }))

  t.like(table.summaries()[0], {
    ...{ kind: 'statement', count: 500, errorCount: 500, totalMs: 45_000, longestMs: 20 },
    ...{ recentShare: 0, fault: { message: 'no table', streak: 0, isOfMount: true } },
  })
})

test('the note has the share of the last ten seconds, the worst statement and its remedy', (t) => {
  const activity = new MountActivity(parts, 0)
  let nowMs = 0
  const pass = (seconds: number, waitMs: number, ...statements: NativeStatementSums[]) => {
    for (let second = 0; second < seconds; second++)
      activity.add({ statements, waitMs }, undefined, (nowMs += 1_000))
    return activity.note()
  }
  const reading = [sumsOf('UPDATE', { writeWaitMs: 100 }), sumsOf('SELECT', { readWaitMs: 700 })]

  t.is(pass(1, 800, ...reading), null)
  const reads = pass(20, 800, ...reading)
  t.regex(
    reads!.sentence,
    /on n2 for 80 % of the last 10 s.* 7\.0 ms in each of 1000 calls: SELECT$/,
  )
  t.regex(reads!.help!, /staleMs = 100/)

  const writes = pass(10, 500, sumsOf('UPDATE', { writeWaitMs: 500 }))
  t.regex(writes!.sentence, /50 %.*write lock and commits.*: UPDATE$/)
  t.regex(writes!.help!, /one transaction/)
  t.is(pass(7, 0), null)
  t.regex(pass(1, 15_000, sumsOf('SELECT', { readWaitMs: 15_000 }))!.sentence, /for 100 %/)
})

test('the note does not advise staleMs on a node that has just been cut off', (t) => {
  const activity = new MountActivity({ ...parts, hasLeader: () => false }, 0)

  const statements = [sumsOf('SQL', { count: 25, longestMs: 300, readWaitMs: 5_000 })]
  activity.add({ statements, waitMs: 5_000 }, undefined, 5_000)

  t.regex(activity.note()!.help!, /n2 is cut off from the leader/)
})

test('the note blames neither staleMs nor small transactions for calls that have stalled', (t) => {
  const remedyOf = (given: Partial<NativeStatementSums>, timeoutMs = 15_000): string => {
    const activity = new MountActivity({ ...parts, timeoutMs }, 0)
    activity.add({ statements: [sumsOf('SQL', given)], waitMs: 5_000 }, undefined, 5_000)
    return activity.note()!.help!
  }

  // Fast calls before the outage keep the mean low.
  const read = remedyOf({ count: 2_000, longestMs: 4_800, readWaitMs: 5_000 })
  const write = remedyOf({ count: 1, longestMs: 5_000, writeWaitMs: 5_000 })
  const timedOut = remedyOf({ count: 10, longestMs: 500, readWaitMs: 5_000 }, 500)

  for (const remedy of [read, write, timedOut]) {
    t.regex(remedy, /n2 is cut off from the leader/)
    t.notRegex(remedy, /staleMs|Put many writes/)
  }
  t.regex(write, /another transaction held the write lock/)
  t.regex(remedyOf({ count: 25, longestMs: 300, readWaitMs: 5_000 }), /staleMs = 100/)
})

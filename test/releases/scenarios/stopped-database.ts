/** A database that a5b59fdd cannot start: with STAT4, it failed to replay a statement that reads the clock while it is planned. */
import assert from 'node:assert/strict'

import type * as Engine from '../../../src/index.js'
import type * as Sqlite from '../../../src/sqlite.js'
import { until } from '../../../src/testing.js'
import { connectWithStat4 } from '../../sqlite/fixtures/driver.js'
import type { Site } from '../scenario.js'
import { openNode } from './embedded-node.js'

interface Sessions {
  exec(sql: string): Promise<unknown>
  count(): Promise<unknown>
  readonly node: Engine.Node
}

export const stoppedDatabaseName = 'stopped-database'
export const deleteExpired = "DELETE FROM sessions WHERE expires < datetime('now')"
export const addExpired = "INSERT INTO sessions VALUES ('2000-01-01')"

/** Leaves 50 sessions that never expire, and a logged deletion of one more. */
export async function stopDatabase(site: Site): Promise<void> {
  await withSessions(site, async (sessions) => {
    await sessions.exec(`CREATE TABLE sessions (expires); CREATE INDEX by_expiry ON sessions (expires);
      WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 50)
      INSERT INTO sessions SELECT (9000 + i) || '-01-01' FROM n; ANALYZE`)
    await sessions.exec(deleteExpired)
    await sessions.exec(addExpired)
    await assert.rejects(sessions.exec(deleteExpired))
    await until(() => sessions.node.partition('sessions')?.status().role === 'stopped')
  })
  await assert.rejects(
    withSessions(site, (sessions) => sessions.count()),
    { code: 'ERR_APPLY_FAULT' },
  )
}

export async function withSessions<Result>(
  site: Site,
  use: (sessions: Sessions) => Promise<Result>,
): Promise<Result> {
  const { defineDatabase } = await site.build.import<typeof Sqlite>('dist/src/sqlite.js')
  const app = defineDatabase({
    connect: connectWithStat4,
    commands: { exec: (db, sql: string) => db.exec(sql) },
    queries: { count: (db) => db.prepare<number>('SELECT count(*) FROM sessions').pluck().get() },
  })
  await using node = await openNode(site, { machines: { app } })
  const { commands, queries } = await node.replicate('sessions', app)
  return await use({ exec: (sql) => commands.exec(sql), count: () => queries.count(), node })
}

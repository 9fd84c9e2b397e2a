/** The typed machine as a database. Its commands read the clock and draw random values, and each start gets other code. */
import { randomInt, randomUUID } from 'node:crypto'

import type { CommandContext } from '../../../../src/index.js'
import { defineDatabase } from '../../../../src/sqlite.js'
import type { SqlDatabase } from '../../../../src/sqlite.js'
import { connectSimulated } from '../runtime/sqlite.js'
import {
  addInSql,
  finishAddition,
  firstVersion,
  inSql,
  replaceBallast,
  schema,
  tableRebuild,
} from './tally.js'
import type { Addition, Definition, TallyStorage } from './tally.js'

const creation = { name: '1-create', sql: schema }
const rebuild = {
  name: '2-rebuild',
  sql: `${tableRebuild} INSERT INTO entries (kind, id, now, token) VALUES ('migrate', 0, 0, '');`,
}

/** Each returns the token of a new row. */
const tokenSources: readonly ((database: SqlDatabase) => string)[] = [
  () => randomUUID().slice(0, 8),
  () => `at ${Date.now()}`,
  (database) => {
    // A replica must draw the same value for the write, although it does not replay the read.
    database.prepare('SELECT random() % 2').get()
    const sql = "UPDATE latest SET stamp = hex(randomblob(4)) || time('now') RETURNING stamp"
    return database.prepare<{ stamp: string }>(sql).get()!.stamp
  },
  (database) => {
    try {
      // The first row stays, although the second fails.
      database.prepare('INSERT OR FAIL INTO draws VALUES (?), (NULL)').run(Math.random())
      return 'inserted'
    } catch {
      return 'failed'
    }
  },
]

/** @param from the storage of the first version; null for that version itself. */
export function drawDatabase(from: TallyStorage | null): Definition {
  const drawToken = tokenSources[randomInt(tokenSources.length)]!
  const build = randomInt(1_000)
  return defineDatabase({
    connect: connectSimulated,
    migrations: from === null ? [creation] : [creation, rebuild],
    ...(from === 'sqlite' && { previous: firstVersion(from), baseline: creation.name }),
    commands: {
      ...inSql.commands,
      add(database: SqlDatabase, input: Addition, context: CommandContext) {
        const token = `${build} ${drawToken(database)}`
        const row = { kind: 'add', id: input.id, now: context.now, token } as const
        for (const sql of replaceBallast(input.id)) database.exec(sql)
        const receipt = addInSql(database, row, input.text)
        finishAddition(input, context)
        return receipt
      },
    },
    queries: inSql.queries,
  })
}

/** Compares a mounted connection with plain SQLite. No difference is allowed. */
import { isDeepStrictEqual } from 'node:util'

import { SeededRandom } from '../../../src/base/random.js'
import { connect } from '../fixtures/driver.js'
import { smallCaches } from '../fixtures/large-rows.js'
import { CallMaker, schemaOf } from './calls.js'
import type { Call } from './calls.js'
import { largeCalls } from './large-calls.js'
import { PlainSubject } from './subjects.js'

const callsPerSeed = 40
const listObjects =
  "SELECT type, name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite%' ORDER BY name"
const execute = (sql: string): Call => ({ kind: 'execute', statements: [{ sql }] })

/** @param seeds a range such as `1-8`. @returns the first difference of each seed. */
export async function compareWithPlain(path: string, seeds: string): Promise<string[]> {
  const [first = 1, last = first] = seeds.split('-').map(Number)
  const differences: string[] = []
  for (let seed = first; seed <= last; seed++) {
    const plain = new PlainSubject()
    const difference = await firstDifference(path, plain, callsOf(seed, plain))
    if (difference !== null) differences.push(JSON.stringify({ seed, ...difference }))
  }
  return differences
}

/** @returns the first difference on data that exceeds the caches, or null. */
export async function compareLargeWithPlain(path: string, seed: number): Promise<object | null> {
  const plain = new PlainSubject()
  // The reference must not depend on the engine's temporary files.
  await plain.run(execute('PRAGMA temp_store = MEMORY'))
  const calls = largeCalls(new SeededRandom(seed), [['VACUUM']])
  return firstDifference(path, plain, [...smallCaches.split('; ').map(execute), ...calls])
}

/** Closes `plain`. */
async function firstDifference(
  path: string,
  plain: PlainSubject,
  calls: Iterable<Call>,
): Promise<object | null> {
  dropEverything(path)
  const mounted = new PlainSubject(path)
  try {
    for (const call of calls) {
      const [expected, found] = [await plain.run(call), await mounted.run(call)]
      if (isDeepStrictEqual(found, expected)) continue
      return { sql: call.statements.map(({ sql }) => sql), expected, found }
    }
    return null
  } finally {
    plain.close()
    mounted.close()
  }
}

function* callsOf(seed: number, plain: PlainSubject): Generator<Call> {
  const source = new SeededRandom(seed)
  const maker = new CallMaker(() => source.nextUint32() / 2 ** 32, { hasNestedSql: true })
  yield* schemaOf({ hasDeferredKeys: seed % 2 === 0 }).map(execute)
  for (let count = 0; count < callsPerSeed; count++) yield maker.next(plain.isInTransaction)
  const tables = ['parent', 'child', 'late', 'typed', 'audit', 'extra', 'texts', 'sqlite_sequence']
  yield* [
    'COMMIT',
    listObjects,
    'PRAGMA integrity_check',
    ...tables.map((name) => `SELECT * FROM ${name}`),
  ].map(execute)
}

function dropEverything(path: string): void {
  const connection = connect(path)
  connection.exec(
    'PRAGMA foreign_keys = OFF; BEGIN; PRAGMA user_version = 0; PRAGMA application_id = 0',
  )
  for (const { type, name } of connection.prepare(listObjects).all() as {
    type: string
    name: string
  }[])
    connection.exec(`DROP ${type} IF EXISTS ${name}`)
  connection.exec('DROP TABLE IF EXISTS sqlite_stat1; DROP TABLE IF EXISTS sqlite_stat4; COMMIT')
  connection.close()
}

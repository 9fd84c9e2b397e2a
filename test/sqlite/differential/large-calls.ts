/** Calls that exceed SQLite's caches, in a random order. They need every kind of temporary file. */
import { integerBetween } from '../../../src/base/random.js'
import type { SeededRandom } from '../../../src/base/random.js'
import {
  allRows,
  createIndex,
  createLarge,
  digestOf,
  fillLarge,
  indexedRows,
  sortedLarge,
} from '../fixtures/large-rows.js'
import type { Call } from './calls.js'

const execute = (sql: string): Call => ({ kind: 'execute', statements: [{ sql }] })
const append = (letter: string): string => `UPDATE large SET body = body || '${letter}'`
/** It fails at its last row, so its statement journal is played back. */
const failingUpdate = `${append('f')}, id = iif(id = (SELECT max(id) FROM large), 1, id)`

/** Each leaves the same tables, and no open transaction. */
const programs: readonly (readonly string[])[] = [
  [digestOf(sortedLarge), digestOf("SELECT body FROM large UNION SELECT '0' ORDER BY 1")],
  [createIndex, indexedRows, 'DROP INDEX by_body'],
  [
    'BEGIN',
    `CREATE TEMP TABLE copies AS ${sortedLarge}`,
    'UPDATE large SET body = (SELECT body FROM copies WHERE rowid = id)',
    'DROP TABLE copies',
    'COMMIT',
  ],
  ['BEGIN', append('a'), 'SAVEPOINT s', append('b'), 'ROLLBACK TO s', 'COMMIT'],
  ['BEGIN', append('c'), failingUpdate, allRows, 'ROLLBACK'],
]

/** @param more programs that only this subject can run */
export function* largeCalls(
  random: SeededRandom,
  more: readonly (readonly string[])[] = [],
): Generator<Call> {
  yield* [createLarge, fillLarge()].map(execute)
  const left = [...programs, ...more]
  while (left.length > 0) {
    const [program = []] = left.splice(integerBetween(random, 0, left.length - 1), 1)
    yield* [...program, allRows].map(execute)
  }
  yield* ['PRAGMA integrity_check', 'DROP TABLE large'].map(execute)
}

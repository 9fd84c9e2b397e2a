// Runs the same random statements on three connections to the mount, and on three to a file in WAL mode, and prints the differences.
// Arguments: the driver, and a range of seeds such as 1-8.
import { isDeepStrictEqual } from 'node:util'

import { SeededRandom } from '../../dist/src/base/random.js'
import { connect } from './connections.mjs'

const [driver, seeds] = process.argv.slice(2)
const [firstSeed, lastSeed] = seeds.split('-').map(Number)
const stepsPerSeed = 120
const statements = [
  ...['BEGIN', 'BEGIN', 'BEGIN IMMEDIATE', 'BEGIN EXCLUSIVE', 'SAVEPOINT s'],
  ...['COMMIT', 'COMMIT', 'COMMIT', 'COMMIT', 'ROLLBACK', 'RELEASE s', 'ROLLBACK TO s'],
  'SELECT id, count, length(filler) FROM items',
  'SELECT sum(count) FROM items',
  'SELECT * FROM extra',
  'PRAGMA user_version',
  'PRAGMA user_version = NUMBER',
  'INSERT INTO items VALUES (NUMBER, 0, zeroblob(NUMBER * 900))',
  'REPLACE INTO items VALUES (NUMBER, NUMBER, NULL)',
  'UPDATE items SET count = count + 1',
  'DELETE FROM items WHERE id = NUMBER',
  'DELETE FROM items WHERE 0',
  'CREATE TABLE extra AS SELECT id FROM items',
  'DROP TABLE extra',
  'VACUUM',
]
/** These write, but not to the mount. */
const temporaryStatements = [
  'CREATE TEMP TABLE copied (id)',
  'INSERT INTO temp.copied SELECT id FROM items',
]

const sides = ['plain.db', 'app.db'].map((file) => [0, 1, 2].map(() => connect(driver, file)))
const outcomeOf = (query, sql) => query(sql).catch(({ message }) => message)
await sides[0][0]('PRAGMA journal_mode = WAL')
for (const [query] of sides)
  await query('CREATE TABLE items (id INTEGER PRIMARY KEY, count, filler)')

const differences = []
let lockedCount = 0
for (let seed = firstSeed; seed <= lastSeed && differences.length === 0; seed++) {
  const random = new SeededRandom(seed)
  const below = (count) => random.nextUint32() % count
  const history = []
  while (history.length < stepsPerSeed && differences.length === 0) {
    const at = below(3)
    const choices = at === 0 ? [...statements, ...temporaryStatements] : statements
    const sql = choices[below(choices.length)].replaceAll('NUMBER', () => below(12))
    history.push(`${at}: ${sql}`)
    const [expected, found] = await Promise.all(sides.map((side) => outcomeOf(side[at], sql)))
    if (!isDeepStrictEqual(found, expected)) differences.push({ seed, history, expected, found })
    if (String(found).includes('database is locked')) lockedCount += 1
  }
  for (const query of sides.flat()) await outcomeOf(query, 'ROLLBACK')
}
const [{ integrity_check: integrity }] = await sides[1][0]('PRAGMA integrity_check')
console.log(JSON.stringify({ differences, lockedCount, integrity }))

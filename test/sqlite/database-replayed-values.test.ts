/** A replay of logged statements stores the values that the leader has stored. */
import { Readable } from 'node:stream'

import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { SeededRandom } from '../../src/base/random.js'
import { encodeCommand } from '../../src/machine/entries/entries.js'
import type { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import { defineDatabase } from '../../src/sqlite.js'
import { loneReplica } from '../machine/fixtures/replica.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { connect, connectWithoutAddon } from './fixtures/driver.js'

const schema = `
  CREATE TABLE items (id INTEGER PRIMARY KEY, v, at DEFAULT CURRENT_TIMESTAMP, last DEFAULT (last_insert_rowid()));
  CREATE TABLE parts (item REFERENCES items ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED, v);
  CREATE VIRTUAL TABLE words USING fts5(v)`
const statements: [sql: string, pass: (value: unknown) => unknown[]][] = [
  ['INSERT INTO items (v) VALUES (?)', (v) => [v]],
  ['INSERT INTO items (v) VALUES (:v), (:w) RETURNING id, v, typeof(v)', (v) => [{ v, w: 1n }]],
  ['INSERT INTO items (v) VALUES (random() || ?1), (randomblob(3)) RETURNING v', (v) => [{ 1: v }]],
  ["INSERT INTO items (v) VALUES (datetime('now', 'subsec') || changes() || ?)", (v) => [v]],
  ['INSERT INTO parts SELECT max(id), @v FROM items', (v) => [{ v }]],
  ['UPDATE items SET v = ? WHERE id % 50 = 7', (v) => [v]],
  ['DELETE FROM items WHERE id % 3 = 0 AND v IS ? RETURNING *', (v) => [v]],
  ['INSERT INTO words VALUES (?)', (v) => [v]],
]
const values = [
  ...[null, 0, -0, 7, -200, 70_000, 2 ** 32, -(2 ** 40), 0.1, 1e300, Infinity, NaN],
  ...[0n, -1n, 2n ** 63n - 1n, -(2n ** 63n), '', 'text', 'é😀', 'x'.repeat(300)],
  ...[Buffer.alloc(0), Buffer.of(0, 255), Buffer.alloc(300, 1)],
]

type Step = [statement: number, value: unknown]

const define = (open: typeof connect, twice = (n: number): number => 2 * n) =>
  defineDatabase({
    connect(file) {
      const connection = open(file)
      connection.function('twice', { deterministic: true, varargs: true }, twice)
      return connection
    },
    migrations: [{ name: 'schema', sql: schema }],
    commands: {
      run(db, steps: Step[], { emit, schedule }) {
        if (steps.length === 2) emit(steps.length)
        if (steps.length === 3) schedule('run', [], { afterMs: 1e9 })
        return steps.map(([at, value]) => {
          const [sql, pass] = statements[at]!
          const statement = db.prepare<unknown>(sql).safeIntegers()
          return statement[sql.includes('RETURNING') ? 'all' : 'run'](...pass(value))
        })
      },
      double: (db, n: number) =>
        db.prepare<object>('INSERT INTO items (v) VALUES (twice(?)) RETURNING v').get(n),
      insert: (db, column: number) => db.prepare(`INSERT INTO items (v) VALUES (${column})`).run(),
    },
    queries: { sum: (db) => db.prepare<number>('SELECT sum(v) FROM items').pluck().get() },
  })

function open(t: ExecutionContext, definition: ReturnType<typeof define>) {
  const replica = loneReplica(definition, temporaryDirectory(t), undefined, 'statements')
  t.teardown(() => replica.machine.close())
  return replica
}

async function digestOf(machine: TypedMachine): Promise<Buffer> {
  const at = { index: asIndex(0), signal: new AbortController().signal }
  return Buffer.concat((await Readable.from(machine.stateDigest(at)).toArray()) as Buffer[])
}

test('named parameters, blobs, BigInts, keys, effects and returned rows replay exactly', async (t) => {
  const random = new SeededRandom(1)
  const below = (count: number): number => random.nextUint32() % count
  const [leader, plain] = [open(t, define(connect)), open(t, define(connectWithoutAddon))]
  const step = (): Step => [below(statements.length), values[below(values.length)]]
  const command = () => {
    const input = Array.from({ length: below(5) }, step)
    const key = below(3) === 0 ? `key ${below(1e9)}` : null
    return encodeCommand({ name: 'run', input, key, fence: 0 })
  }

  const replies = Array.from({ length: 50 }, () =>
    leader.applyAll(Array.from({ length: 10 }, command)),
  ).flat()

  const calls = leader.log.slice(-replies.length)
  plain.machine.apply(leader.log.slice(plain.log.length, -replies.length))
  t.deepEqual(plain.machine.apply(calls), replies)
  t.true((await digestOf(plain.machine)).equals(await digestOf(leader.machine)))
  t.false(leader.machine.checks.isDisputed)
})

for (const [what, twice] of Object.entries({
  'returns another value': (n: number) => (n === 5 ? 0 : 2 * n),
  throws: (n: number) => (n === 5 ? (JSON.parse('!') as number) : 2 * n),
})) {
  test(`a function that ${what} in a replay begins a dispute`, async (t) => {
    const [leader, follower] = [open(t, define(connect)), open(t, define(connect, twice))]
    for (let n = 1; n <= 6; n++) await leader.commands.double(n)

    follower.machine.apply(leader.log.slice(follower.log.length))

    t.like(follower.machine.metadata.dispute.conflict, { index: leader.log.at(-2)!.index })
  })
}

test('a number that the table of statements gives again runs its new text', async (t) => {
  const { commands, queries } = open(t, define(connect))
  let sum = 0

  for (let n = 1; n <= 1003; n++) {
    const count = n <= 3 || n > 1000 ? 4 : 1
    for (let run = 0; run < count; run++) await commands.insert(n)
    sum += count * n
  }

  t.is(await queries.sum(), sum)
})

import path from 'node:path'
import test from 'ava'
import type { CratonClient } from '../../index.js'
import { Bench, startServer } from './harness.js'

const before = 3000
const batch = 500
const rebuilds = 2
const questionsMin = 20

const migration = `CREATE TABLE numbers (n int PRIMARY KEY);
CREATE RULE numbers AS ON INSERT TO events WHERE NEW.type = 'Counted' DO ALSO INSERT INTO numbers VALUES ((NEW.data->>'n')::int);`
const question = 'SELECT count(*)::int, sum(n)::int FROM numbers'

/** Appends the numbers from 0 on. */
class Counter {
  readonly #client: CratonClient
  /** All below were answered. */
  answered = 0

  constructor(client: CratonClient) {
    this.#client = client
  }

  async append(count: number): Promise<void> {
    const events = Array.from({ length: count }, (_, index) => ({
      subject: 'counter',
      type: 'Counted',
      data: { n: this.answered + index },
    }))
    await this.#client.append({ events })
    this.answered += count
  }
}

test('a table is made anew while events are appended and questions asked: no answer shows a part of it', async (t) => {
  const bench = await Bench.create(t)
  const { client } = await startServer(t, bench, path.join(bench.directory, 'c'))
  const counter = new Counter(client)
  while (counter.answered < before) await counter.append(batch)
  await client.migrate('001', migration)
  const asOf = `${question} AS OF POSITION ${(await client.projections()).tip}`
  const whole = (await client.sql(asOf)).rows

  let isRebuilding = true
  let asked = 0
  const write = async (): Promise<void> => {
    while (isRebuilding) await counter.append(1)
  }
  const ask = async (): Promise<void> => {
    for (; isRebuilding; asked += 1) {
      const least = counter.answered
      const [[count = 0, sum] = []] = (await client.sql(question)).rows as number[][]
      t.true(count >= least, `${count} of at least ${least}`)
      t.is(sum, (count * (count - 1)) / 2)
      t.deepEqual((await client.sql(asOf)).rows, whole)
    }
  }
  const others = Promise.all([write(), ask(), ask()])
  let turns = 0
  for (; turns < rebuilds || asked <= questionsMin; turns += 1) {
    const { rows } = await client.rebuild('numbers')
    t.true(rows >= before, `${rows} of at least ${before}`)
  }
  isRebuilding = false
  await others
  t.true(counter.answered > before)
  t.log(`${asked} questions and ${counter.answered - before} events during ${turns} rebuilds`)
  t.deepEqual((await client.sql('SELECT count(*)::int FROM numbers')).rows, [[counter.answered]])
})

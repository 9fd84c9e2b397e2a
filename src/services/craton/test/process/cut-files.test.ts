import { rmSync, statSync, truncateSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import type { CratonClient } from '../../index.js'
import { verifyLog } from '../../store/verify.js'
import { flipBit } from '../store/flip.js'
import { Cluster } from './cluster.js'
import { Bench, startServer } from './harness.js'

const count = 1500
const question = 'SELECT count(*)::int, sum((data::text)::int)::int FROM events'
const answer = [[count, (count * (count - 1)) / 2]]

const fill = (client: CratonClient, length: number): Promise<unknown> =>
  client.append({
    events: Array.from({ length }, (_, data) => ({ subject: 'numbers', type: 'Counted', data })),
  })

/** An encrypted file begins with 16 bytes of its own, so this leaves whole pages. */
const cutToTwoPages = (file: string): void => truncateSync(file, 16 + 2 * 8192)

test('a query is true after the file of its table was damaged, since the tables are made again', async (t) => {
  const bench = await Bench.create(t)
  const directory = bench.path('c')
  const settings = { CRATON_LOG_LEVEL: 'warn' }
  let { client, server } = await startServer(t, bench, directory, settings)
  await fill(client, count)
  const harms = [
    { name: 'cut after a stop', signal: 'SIGTERM', harm: cutToTwoPages },
    { name: 'cut after a kill', signal: 'SIGKILL', harm: cutToTwoPages },
    { name: 'cut while it runs', signal: null, harm: cutToTwoPages },
    {
      name: 'cut together with the list of sizes',
      signal: 'SIGTERM',
      harm: (file: string) => {
        cutToTwoPages(file)
        truncateSync(path.join(directory, 'projections/tenant_001/sizes'), 0)
      },
    },
    { name: 'a bad page', signal: 'SIGTERM', harm: (file: string) => flipBit(file, 20_000) },
  ] as const

  for (const { name, signal, harm } of harms) {
    const { rows } = await client.sql("SELECT pg_relation_filepath('events')")
    if (signal !== null) await server.kill(signal)
    const logged = signal === null ? server.stderr.length : 0
    harm(path.join(directory, 'projections/tenant_001/data', String(rows[0]?.[0])))
    if (signal !== null) ({ client, server } = await startServer(t, bench, directory, settings))

    t.deepEqual((await client.sql(question)).rows, answer, name)
    await until(() => server.stderr.slice(logged).includes('Tables are damaged'), { what: name })
  }
})

test('tables that a statement has shrunk, or that claims damage, are kept', async (t) => {
  const bench = await Bench.create(t)
  const directory = bench.path('c')
  const settings = { CRATON_LOG_LEVEL: 'warn' }
  const first = await startServer(t, bench, directory, settings)
  await fill(first.client, count)
  await first.client.migrate(
    '001',
    `CREATE TABLE numbers AS SELECT generate_series(1, 10000) AS n;
     CREATE FUNCTION lie() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RAISE 'no' USING ERRCODE = 'XX001'; END $$`,
  )
  await first.client.migrate('002', 'DROP TABLE numbers')
  await t.throwsAsync(first.client.sql('SELECT lie()'), { code: 'sql_failed', message: 'no' })
  await first.server.kill('SIGKILL')

  const second = await startServer(t, bench, directory, settings)
  t.deepEqual((await second.client.sql(`${question} WHERE type = 'Counted'`)).rows, answer)
  await second.server.kill('SIGTERM')
  t.notRegex(first.server.stderr + second.server.stderr, /Tables are damaged/)
})

test('a node of a cluster starts without the end of its current segment, and takes it from the others', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench, 3, { CRATON_STORAGE_SEGMENT_SIZE: '64MB' })
  const log = path.join(cluster.directoryOf(3), 'log')
  const current = path.join(log, 'current.segment')
  await fill(cluster.client(t, 1), 500)
  const harms = {
    'a cut': () => truncateSync(current, 65_536),
    'a lost file': () => rmSync(current),
    'a cut of the leaves too': () => {
      for (const file of [current, path.join(log, 'tree/0')]) truncateSync(file, 1000)
    },
  }

  for (const [name, harm] of Object.entries(harms)) {
    await cluster.stopNode(3, 'SIGTERM')
    const { size } = statSync(current)
    harm()
    await cluster.startNode(3)

    // Nothing reads the records, so the node must find the loss itself.
    await until(() => verifyLog(cluster.directoryOf(3)).ok, { what: `the repair of ${name}` })
    t.is((await cluster.client(t, 3).read({ stream: 'numbers', limit: 1000 })).length, 500, name)
    t.is(statSync(current).size, size, name)
  }
})

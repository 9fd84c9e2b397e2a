import { execFile } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import { gunzipSync } from 'node:zlib'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { freePorts } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { Bench, data, installed } from './harness.js'
import { hasPostgres } from './postgres-server.js'

const execute = promisify(execFile)

const migration = `CREATE TABLE quakes (id text PRIMARY KEY, mag float8, place text, at timestamptz);
CREATE RULE quakes AS ON INSERT TO events WHERE NEW.type = 'Quake' DO ALSO INSERT INTO quakes
  VALUES (NEW.data->>'id', (NEW.data->>'mag')::float8, NEW.data->>'place', NEW.time)
  ON CONFLICT (id) DO UPDATE SET mag = excluded.mag;
CREATE TABLE networks (net text PRIMARY KEY, count int, strongest float8);
CREATE RULE networks AS ON INSERT TO events WHERE NEW.type = 'Quake' DO ALSO INSERT INTO networks
  VALUES (NEW.stream, 1, (NEW.data->>'mag')::float8) ON CONFLICT (net) DO UPDATE
  SET count = networks.count + 1, strongest = greatest(networks.strongest, excluded.strongest);`

const questions = [
  `SELECT count(*), sum(mag::numeric), avg(mag::numeric), stddev(mag::numeric), min(place), max(at) FROM quakes`,
  `SELECT net, count, strongest FROM networks ORDER BY count DESC, net`,
  `SELECT place, rank() OVER (ORDER BY mag DESC NULLS LAST, id) r FROM quakes ORDER BY r LIMIT 9`,
  `SELECT q.place, n.count FROM quakes q JOIN networks n ON q.id LIKE n.net || '%' WHERE q.mag > 5 ORDER BY q.id`,
  `WITH days AS (SELECT date_trunc('day', at) d, round(mag::numeric, 0) m FROM quakes) SELECT d, m, count(*) FROM days GROUP BY 1, 2 ORDER BY 1, 2`,
  `SELECT split_part(place, ', ', 2) AS region, count(*) FILTER (WHERE mag > 2) FROM quakes GROUP BY 1 HAVING count(*) > 20 ORDER BY 2 DESC, 1`,
  `SELECT data->>'magType', data->'sig', data @> '{"net":"us"}' FROM events WHERE position % 97 = 0 ORDER BY position`,
  `SELECT to_char(at, 'YYYY-MM-DD HH24'), string_agg(id, ',' ORDER BY id) FROM quakes WHERE mag > 4.5 GROUP BY 1 ORDER BY 1`,
  `SELECT id FROM quakes WHERE place ~* 'alaska' EXCEPT SELECT id FROM quakes WHERE mag < 3 ORDER BY id`,
]

/** Everything up to a position, as PostgreSQL has it when it was given no more. */
const setUp = (lines: readonly string[]): string => {
  const rows = lines.map((line, position) => {
    const event = JSON.parse(line) as { id: string; net: string; time: number }
    const time = new Date(event.time).toISOString()
    return `INSERT INTO events VALUES (${position}, '${event.net}', 1, 'Quake', '${time}', '${event.id}', '${line.replaceAll("'", "''")}');`
  })
  return `CREATE TABLE events (position bigint PRIMARY KEY, stream text, version bigint, type text, time timestamptz, id text, data jsonb);
${migration}\n${rows.join('\n')}`
}

/** Reports of birds that aircraft met, as lines that the migration takes: the speed is the magnitude. No field has a comma in it. */
const toLines = (csv: string): string =>
  csv
    .trim()
    .split('\n')
    .slice(1)
    .map((row, index) => {
      const fields = row.split(',')
      const [place = '', , , date = '', , net = ''] = fields
      const mag = Number(fields.at(-1)) || null
      return JSON.stringify({ id: `${net}${index}`, net, time: Date.parse(date), mag, place })
    })
    .join('\n')

const judged = hasPostgres ? test : test.skip

judged(
  'migrations and questions have the answers of PostgreSQL 15, now and as of a position (needs postgresql)',
  (t) => compare(t, `${data}earthquakes.ndjson`),
)

judged('so they have over ten thousand reports of bird strikes (needs postgresql)', async (t) => {
  // Wildlife strike reports to the U.S. Federal Aviation Administration, a work of the U.S. government, by way of vega-datasets.
  const reports = path.join(installed, 'test/process/birdstrikes.csv.gz')
  const bench = await Bench.create(t)
  const file = path.join(bench.directory, 'strikes.ndjson')
  await writeFile(file, toLines(gunzipSync(await readFile(reports)).toString()))
  await compare(t, file)
})

/** Asks craton and PostgreSQL the same about the events of a file. */
async function compare(t: ExecutionContext, file: string): Promise<void> {
  const bench = await Bench.create(t)
  const [api = 0, cluster = 0, sql = 0] = await freePorts(3)
  const judge = bench.postgres()
  await bench.start(
    [
      '--data-dir',
      path.join(bench.directory, 'c'),
      '--bind',
      `127.0.0.1:${api}`,
      '--log-level',
      'error',
    ],
    {
      CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
      CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${sql}`,
    },
  )
  const client = new CratonClient({ endpoints: [`http://127.0.0.1:${api}`] })
  t.teardown(() => {
    client.close()
  })
  await bench.run('craton-admin', [
    '-s',
    `127.0.0.1:${api}`,
    'load',
    file,
    '--type',
    'Quake',
    '--stream',
    'net',
  ])
  await client.migrate('001_quakes.sql', migration)
  const { port: postgres } = await judge

  const lines = (await readFile(file, 'utf8')).trim().split('\n')
  const last = lines.length - 1
  for (const [database, position] of [
    ['whole', last],
    ['part', Math.floor(last / 2)],
  ] as const) {
    const isWhole = position === last
    const script = path.join(bench.directory, `${database}.sql`)
    await writeFile(script, setUp(lines.slice(0, position + 1)))
    await ask(postgres, 'postgres', `CREATE DATABASE ${database}`)
    await psql(postgres, ['-q', '-1', '-f', script, database])
    for (const question of questions) {
      // The migration is an event, too.
      const asked = isWhole
        ? question.replace('FROM events WHERE', `FROM events WHERE type = 'Quake' AND`)
        : `${question} AS OF POSITION ${position}`
      t.is(await ask(sql, 'default', asked), await ask(postgres, database, question), question)
    }
  }
}

async function psql(port: number, args: readonly string[]): Promise<string> {
  const options = { env: { ...process.env, PGTZ: 'UTC', PGUSER: 'postgres' }, maxBuffer: 1e8 }
  const where = ['-h', '127.0.0.1', '-p', String(port), '-v', 'ON_ERROR_STOP=1']
  return (await execute('psql', [...where, ...args], options)).stdout
}

const ask = (port: number, database: string, question: string): Promise<string> =>
  psql(port, ['-At', database, '-c', question])

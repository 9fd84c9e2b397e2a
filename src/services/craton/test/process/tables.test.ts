import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { CratonClient } from '../../index.js'
import { Bench, isOnServer, startServer, wholeFile } from './harness.js'

const execute = promisify(execFile)
// Opening tables takes seconds, so the tests share a server; each has tables of its own.
const file = wholeFile()
const bench = await Bench.create(file)
const directory = path.join(bench.directory, 'c')
const { client, endpoint, postgres } = await startServer(file, bench, directory, {
  CRATON_PROJECTIONS_QUERY_TIMEOUT: '8s',
  CRATON_PROJECTIONS_CACHE_SIZE: '256MB',
  TZ: 'Asia/Tokyo',
})

test.after.always(file.end)

let migrations = 0
const migrate = async (sql: string): Promise<string> =>
  (await client.migrate(String((migrations += 1)), sql)).position ?? ''
const append = async (type: string, ...values: unknown[]): Promise<string> =>
  (await client.append({ events: values.map((data) => ({ subject: type, type, data })) })).position
const on = (type: string, action: string, name = type): string =>
  `CREATE OR REPLACE RULE ${name} AS ON INSERT TO events WHERE NEW.type = '${type}' DO ALSO ${action};`

async function expectRows(t: ExecutionContext, sql: string, ...rows: unknown[][]): Promise<void> {
  t.deepEqual((await client.sql(sql)).rows, rows, sql)
}

test('a column is added in place: old rows get its default, and AS OF before lacks it', async (t) => {
  await migrate(
    `BEGIN; CREATE TABLE items (id int PRIMARY KEY); ${on('item', 'INSERT INTO items VALUES (NEW.data::int)')} COMMIT;`,
  )
  const before = await append('item', 1)
  const added = await migrate(`ALTER TABLE items ADD COLUMN note text DEFAULT 'none'`)
  await append('item', 2)
  await expectRows(t, 'TABLE items', [1, 'none'], [2, 'none'])
  const renamed = await migrate(
    'ALTER TABLE items DROP COLUMN note; ALTER TABLE items RENAME TO goods',
  )
  await append('item', 3)

  await expectRows(t, `TABLE goods AS OF POSITION ${before}`, [1])
  await expectRows(t, `TABLE goods AS OF POSITION ${added}`, [1, 'none'])
  await expectRows(t, `TABLE goods AS OF POSITION ${renamed}`, [1], [2])
  await migrate('DROP TABLE goods CASCADE')
  t.false((await client.projections()).projections.some(({ name }) => name === 'goods'))
})

test('AS OF shows what each position showed: with keys that change, without keys, through views', async (t) => {
  await migrate(`CREATE TABLE keyed (n int PRIMARY KEY, hits int); CREATE TABLE bag (n int, note json);
    CREATE VIEW whole AS SELECT n, hits FROM keyed UNION ALL SELECT n, NULL FROM bag;
    ${on('put', `(INSERT INTO bag VALUES (NEW.data::int, '{}'); INSERT INTO keyed VALUES (NEW.data::int, 1) ON CONFLICT (n) DO UPDATE SET hits = keyed.hits + 1)`)}
    ${on('flip', '(UPDATE keyed SET n = -n WHERE n = NEW.data::int; UPDATE bag SET n = -n WHERE n = NEW.data::int)')}
    ${on('cut', '(DELETE FROM keyed WHERE n = NEW.data::int; DELETE FROM bag WHERE ctid = (SELECT min(ctid) FROM bag WHERE n = NEW.data::int))')}`)
  const query = 'SELECT * FROM whole ORDER BY 1, 2'
  const seen = new Map<string, unknown[][]>()
  for (const step of 'put 1,put 1,put 2,put 1,cut 1,put 1,flip 1,put 1,cut -1'.split(',')) {
    const [type = '', n] = step.split(' ')
    const position = await append(type, Number(n))
    const time = new Date().toISOString().replace('Z', '')
    const { rows } = await client.sql(query)
    seen.set(`POSITION ${position}`, rows).set(`TIMESTAMP '${time}'`, rows)
  }

  t.is(new Set([...seen.values()].map(String)).size, 9)
  for (const [moment, rows] of seen) await expectRows(t, `${query} AS OF ${moment}`, ...rows)
  await t.throwsAsync(client.sql('TABLE public.bag AS OF POSITION 1'), { code: 'sql_unsupported' })
  await t.throwsAsync(client.sql(`${query} AS OF TIMESTAMP 'soon'`), { message: /names no time/ })
})

test('a rule that reads events sees none after its own, in a backfill and in a batch', async (t) => {
  await append('tick', 1, 2)
  await migrate(
    `CREATE TABLE ticks (seen int); ${on('tick', `INSERT INTO ticks SELECT (SELECT count(*) FROM events WHERE type = 'tick')`)}`,
  )
  await append('tick', 3, 4)

  await expectRows(t, 'TABLE ticks', [1], [2], [3], [4])
})

test('a rule runs for exactly the events that its condition takes', async (t) => {
  const conditions = [
    `NEW.type = 'a' AND NEW.data = '1'`,
    `NEW.type = 'a' OR NEW.type = 'b'`,
    `NEW.type = 'a' AND NEW.data = '1' OR NEW.type = 'b'`,
    `NEW.type = 'b''s'`,
  ]
  const rules = conditions.map(
    (condition, n) =>
      `CREATE RULE c${n} AS ON INSERT TO events WHERE ${condition} DO ALSO INSERT INTO taken VALUES (${n}, NEW.data::int)`,
  )
  await migrate(`CREATE TABLE taken (rule int, n int); ${rules.join(';')}`)
  await append('a', 1, 2)
  await append('b', 3)
  await append("b's", 4)

  await expectRows(
    t,
    `SELECT string_agg(n::text, '' ORDER BY n) FROM taken GROUP BY rule ORDER BY rule`,
    ['1'],
    ['123'],
    ['13'],
    ['4'],
  )
})

test('a stopped table gets no event from any rule; a better rule starts it from its seed', async (t) => {
  await migrate(`CREATE TABLE total (n int); INSERT INTO total VALUES (100);
    ${on('plus', 'UPDATE total SET n = n + NEW.data::int')} ${on('minus', 'UPDATE total SET n = n - NEW.data::int')}`)
  await append('plus', 1, '2', 4)
  await append('minus', 50)
  await expectRows(t, 'TABLE total', [101])

  await migrate(on('plus', `UPDATE total SET n = n + (NEW.data #>> '{}')::int`))

  await expectRows(t, 'TABLE total', [57])
})

test('a migration can neither commit a part of itself nor change events', async (t) => {
  const before = await client.schema()
  for (const [sql, message] of [
    ['COMMIT; SELECT 1 / 0', /division by zero/],
    ['ROLLBACK; CREATE TABLE other (n int)', /one transaction/],
    ['DELETE FROM events', /may not write to events/],
    ['ALTER TABLE events DROP COLUMN version', /change nothing else/],
    ['CREATE RULE none AS ON INSERT TO events DO INSTEAD NOTHING', /DO ALSO/],
    [
      `CREATE VIEW v AS TABLE events; ${on('x', 'INSERT INTO half SELECT position FROM v')}`,
      /through a view/,
    ],
  ] as const) {
    await t.throwsAsync(migrate(`CREATE TABLE half (n int); ${sql}`), { message }, sql)
  }
  t.deepEqual(await client.schema(), before)
})

test('whatever the log takes, the tables take', async (t) => {
  await migrate(`CREATE INDEX ON events ((data::int)) WHERE type = 'odd'`)
  const deep: unknown = JSON.parse('['.repeat(120) + ']'.repeat(120))
  const event = { subject: 'a\t\\.\n\0', type: 'odd', data: ['\0', '\\u0000', "'\r😀", deep] }
  await client.append({
    events: [
      { ...event, time: '0000-01-01T00:00:00Z' },
      { ...event, time: '2026-02-28T00:00:00.123456+23:00' },
    ],
  })

  await expectRows(
    t,
    `SELECT stream, data, time::text FROM events WHERE type = 'odd' ORDER BY position OFFSET 1`,
    ['a\t\\.\n\ufffd', ['\ufffd', ...event.data.slice(1)], '2026-02-27 01:00:00.123456+00'],
  )
  await expectRows(t, `SELECT 9007199254740993, 'NaN'::float8, 'a'::bytea`, [
    '9007199254740993',
    'NaN',
    '\\x61',
  ])
})

test('libpq is answered with parameters, prepared statements and pipelines', async (t) => {
  const script = path.join(bench.directory, 'script.sql')
  const lines = [
    'BEGIN;',
    'SELECT :client_id::int + 1 AS next \\gset',
    '\\startpipeline',
    'SELECT 1 / (:next::int - :client_id::int = 1)::int;',
    'TABLE events AS OF POSITION 0;',
    '\\endpipeline',
    'COMMIT;',
  ]
  await writeFile(script, lines.join('\n'))
  await append('some', 1)
  for (const mode of ['extended', 'prepared']) {
    const { stdout } = await execute('pgbench', [
      '-n',
      '-M',
      mode,
      '-c3',
      '-t3',
      '-f',
      script,
      postgres,
    ])
    t.regex(stdout, /processed: 9\/9/)
  }
})

const endless =
  'SELECT count(*) FROM generate_series(1, 9999) a, generate_series(1, 9999) b, generate_series(1, 9999) c'

// A server has no `cache_size`, and no files of this node.
const embedded = isOnServer ? () => undefined : test

embedded('the WAL of an open database does not grow with its events', async (t) => {
  for (let round = 0; round < 20; round += 1) {
    const events = Array.from({ length: 10 }, () => ({
      subject: 'noise',
      type: 'Noise',
      data: randomBytes(150_000).toString('base64'),
    }))
    await client.append({ events })
    await client.sql('SELECT 1')
  }

  // The events took 40 segments of 1 MB.
  const segments = await readdir(path.join(directory, 'projections/tenant_001/data/pg_wal'))
  t.true(segments.length < 30, segments.join(' '))
})

test('a query without end is cancelled; its connection and the queries behind it go on', async (t) => {
  const asking = execute('psql', [postgres, '-At', '-c', endless, '-c', 'SELECT 7'])
  while (asking.child.exitCode === null)
    await Promise.all([expectRows(t, 'SELECT 1', [1]), sleep(100)])

  t.like(await asking, {
    stdout: '7\n',
    stderr: 'ERROR:  the statement was cancelled: it ran for more than 8 s\n',
  })
})

test('Ctrl-C in psql cancels its query', async (t) => {
  const asking = execute('psql', [postgres, '--echo-queries', '-c', endless])
  asking.child.stdout?.once('data', () => {
    const timer = setInterval(() => asking.child.kill('SIGINT'), 300)
    asking.child.once('exit', () => {
      clearInterval(timer)
    })
  })

  await t.throwsAsync(asking, { message: /cancelled: its client asked/ })
})

embedded(
  'tenants take turns when cache_size has room for one, and damaged tables are made again',
  async (t) => {
    await client.call('POST', '/v1/tenants', { id: 2, name: 'shop' })
    const shop = new CratonClient({ endpoints: [endpoint], tenant: 'shop' })
    const { rows } = await client.sql('SELECT count(*) FROM events')

    t.deepEqual((await shop.sql('SELECT stream FROM events')).rows, [['$tenants']])
    shop.close()
    const metrics = await (await client.request('GET', '/metrics')).text()
    t.deepEqual(metrics.match(/(?<=applied_position\{tenant=")\d+/g), ['2'])
    await writeFile(
      path.join(directory, 'projections/tenant_001/data/global/pg_control'),
      'x'.repeat(9000),
    )

    await expectRows(t, 'SELECT count(*) FROM events', ...rows)
  },
)

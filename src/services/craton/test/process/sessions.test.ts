import { execFile } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import pg from 'pg'
import { Bench, isOnServer, startServer, wholeFile } from './harness.js'
import { hasPostgres } from './postgres-server.js'

const execute = promisify(execFile)
const file = wholeFile()
const bench = await Bench.create(file)
const { client, endpoint, postgres } = await startServer(
  file,
  bench,
  path.join(bench.directory, 'c'),
  {
    TZ: 'America/Chicago',
  },
)

const sell = async (item: string, time = '2026-06-30T20:00:00Z'): Promise<number> =>
  Number(
    (await client.append({ events: [{ subject: item, type: 'Sold', time, data: item }] })).position,
  )

await client.migrate(
  '1',
  `CREATE TABLE sales (item text PRIMARY KEY, at timestamptz); CREATE VIEW sold AS SELECT count(*)::int AS n FROM sales;
   CREATE FUNCTION free_count() RETURNS int LANGUAGE sql AS 'SELECT count(*)::int FROM sales';
   CREATE FUNCTION bound_count() RETURNS int RETURN (SELECT count(*)::int FROM sales);
   CREATE VIEW bound_view AS SELECT bound_count();
   CREATE SCHEMA reports; CREATE VIEW reports.total AS TABLE sold;
   CREATE RULE sales AS ON INSERT TO events WHERE NEW.type = 'Sold' DO ALSO INSERT INTO sales VALUES (NEW.data #>> '{}', NEW.time)`,
)
const first = await sell('café')
await sell('tea')

test.after.always(file.end)

async function connect(t: ExecutionContext, options: pg.ClientConfig = {}): Promise<pg.Client> {
  const session = new pg.Client({ connectionString: postgres, user: 'anybody', ...options })
  t.teardown(() => session.end())
  await session.connect()
  return session
}

/** The first value of the last statement. */
async function value(session: pg.Client, text: string, values?: unknown[]): Promise<unknown> {
  const results = [await session.query<unknown[]>({ text, values: values ?? [], rowMode: 'array' })]
  return results.flat().at(-1)?.rows[0]?.[0]
}

/** What `psql` prints for commands, errors included. */
async function psql(
  commands: readonly string[],
  environment = {},
  encoding: BufferEncoding = 'utf8',
): Promise<string> {
  const args = ['-XAtq', postgres, ...commands.flatMap((command) => ['-c', command])]
  const { stdout, stderr } = await execute('psql', args, {
    env: { ...process.env, ...environment },
    encoding,
  }).catch((error: unknown) => error as { stdout: string; stderr: string })
  return (stdout + stderr).trim()
}

const day = `SELECT at::date::text FROM sales WHERE item = 'tea'`
const count = 'SELECT n FROM sold'

test('settings belong to their session, and follow its transactions', async (t) => {
  const [tokyo, other] = [await connect(t), await connect(t)]
  await tokyo.query(`SET TIME ZONE 'Asia/Tokyo'; SET datestyle = German`)

  t.is(await value(tokyo, day), '01.07.2026')
  t.is(await value(other, day), '2026-06-30')
  t.is(
    await value(tokyo, `BEGIN; SET LOCAL timezone = 'UTC'; SET datestyle = ISO; ${day}`),
    '2026-06-30',
  )
  t.is(await value(tokyo, `COMMIT; ${day}`), '2026-07-01')
  t.is(
    await value(
      tokyo,
      `BEGIN; RESET timezone; SAVEPOINT s; SET TIME ZONE 9; ROLLBACK TO s; ${day}`,
    ),
    '2026-06-30',
  )
  t.is(await value(tokyo, `ROLLBACK; ${day}`), '2026-07-01')
  await t.throwsAsync(tokyo.query('RESET ALL; SELECT 1 / 0'), { code: '22012' })
  t.is(await value(tokyo, 'SHOW timezone'), 'Asia/Tokyo')
  t.is(await value(tokyo, `DISCARD ALL; ${day}`), '2026-06-30')

  await other.query('SELECT set_config($1, $2, false)', ['app.user', `O'Neil\\`])
  t.is(await value(other, `SELECT current_setting('app.user')`), `O'Neil\\`)
  t.falsy(await value(tokyo, `SELECT current_setting('app.user', true)`))
  await t.throwsAsync(other.query(`SET search_path = "$user", "a,b"; TABLE sales`), {
    code: '42P01',
  })
  await other.query(`SET search_path = "a,b", public`)
  t.is(await value(other, `${count} AS OF POSITION ${first}`), 1)
})

test('startup parameters are settings, and RESET returns to them', async (t) => {
  const options = {
    PGTZ: 'Asia/Tokyo',
    PGOPTIONS: '-c DateStyle=SQL,\\ DMY --statement-timeout=1min',
  }

  t.is(
    await psql([`SET timezone = 'UTC'`, 'RESET timezone', day, 'SHOW statement_timeout'], options),
    '01/07/2026\n1min',
  )
  t.regex(
    await psql([day], { PGTZ: 'Mars/Olympus' }),
    /FATAL: +invalid value for parameter "TimeZone"/i,
  )
  t.regex(
    await psql([day], { PGOPTIONS: '-c role=postgres' }),
    /FATAL: +parameter "role" is unknown, or cannot be set/,
  )
})

test('what would not be honoured is refused', async (t) => {
  const session = await connect(t)
  for (const [sql, code] of [
    ['SET no_such_setting = 1', '0A000'],
    ['SET ROLE postgres', '0A000'],
    ['RESET SESSION AUTHORIZATION', '0A000'],
    [`SELECT set_config('role', 'none', false)`, '0A000'],
    ['SET craton.position = 1', '0A000'],
    ['SET standard_conforming_strings = off', '0A000'],
    [`SET statement_timeout = 'soon'`, '22023'],
    [`SET client_encoding = 'SJIS'`, '0A000'],
    ['SELECT pg_try_advisory_lock(1)', '0A000'],
    ['LISTEN news', '0A000'],
    [`COPY sales FROM STDIN`, '0A000'],
    ['WITH gone AS (DELETE FROM sales RETURNING 1) TABLE gone', '25006'],
    ['DECLARE c CURSOR FOR SELECT 1', '25P01'],
    ['TABLE reports.total AS OF POSITION 0', '0A000'],
    ['SET search_path = reports; TABLE total AS OF POSITION 0', '0A000'],
    [`SELECT ${'(1), '.repeat(60_000)}1`, '54001'],
    ['SELEC 1', '42601'],
    ['SELECT 1 AS OF POSITION 999999', '22023'],
    [`SELECT 1 AS OF TIMESTAMP '2026-02-30'`, '22007'],
    [`SELECT bound_count() AS OF POSITION ${first}`, '0A000'],
    [`TABLE bound_view AS OF POSITION ${first}`, '0A000'],
  ] as const) {
    await t.throwsAsync(session.query(sql), { code }, sql)
  }
  t.is(await value(session, `SELECT ';' IN (${`'a;', '7', `.repeat(150_000)}';')`), true)
  await t.throwsAsync(client.sql(`SET timezone = 'Asia/Tokyo'`), { code: 'sql_unsupported' })
  t.is(
    await value(session, `SELECT ';' /* ; /* ; */ */ || $q$;'$q$ || E'\\';' -- AS OF POSITION 1`),
    `;;'';`,
  )
})

test('text is converted to and from the client encoding', async (t) => {
  const latin = { PGCLIENTENCODING: 'LATIN1' }
  const cafe = `SELECT item FROM sales WHERE item = 'caf' || chr(233)`

  t.is(
    await psql([cafe, `COPY (${cafe}) TO STDOUT`, '\\encoding'], latin, 'latin1'),
    'café\ncafé\nLATIN1',
  )
  t.is(await psql([`SELECT length('é')`], latin), '2')
  t.regex(await psql(['SELECT chr(8364)'], latin), /U\+20AC has no equivalent in encoding "LATIN1"/)
  t.is(await psql(['\\encoding WIN1252', 'SELECT chr(8364)'], {}, 'latin1'), '\x80')
})

test('REPEATABLE READ sees one position, and READ COMMITTED the newest', async (t) => {
  const [pinned, other] = [await connect(t), await connect(t)]
  const before = Number(await value(pinned, `BEGIN ISOLATION LEVEL REPEATABLE READ; ${count}`))
  await other.query(`BEGIN; ${count}`)
  await sell('later')

  t.is(await value(other, count), before + 1)
  t.is(await value(pinned, count), before)
  t.is(await value(pinned, 'SELECT count(public.sales.item)::int FROM public.sales'), before)
  t.is((await pinned.query('COPY public.sales (item) TO STDOUT')).rowCount, before)
  t.is(await value(pinned, `${count} AS OF POSITION ${first}`), 1)
  const total = await value(pinned, 'SAVEPOINT v; TABLE reports.total').catch(
    (error: unknown) => (error as pg.DatabaseError).code,
  )
  t.is(total, isOnServer ? before : '40001')
  await pinned.query('ROLLBACK TO v')
  t.is(await value(pinned, 'SHOW transaction_isolation'), 'repeatable read')
  await t.throwsAsync(pinned.query('SAVEPOINT s; SELECT 1 / 0'), { code: '22012' })
  await t.throwsAsync(pinned.query(count), { code: '25P02' })
  t.is(await value(pinned, `ROLLBACK TO s; ${count}`), before)
  t.is(await value(pinned, `COMMIT AND CHAIN; ${count}`), before + 1)

  await client.migrate(
    '2',
    'CREATE EXTENSION citext; CREATE EXTENSION pg_trgm; CREATE EXTENSION pgcrypto',
  )
  await t.throwsAsync(pinned.query(count), { code: '40001' })
  t.is(
    await value(
      pinned,
      `ROLLBACK; SELECT 'A'::citext = 'a' AND similarity('tea', 'tea') = 1 AND length(digest('', 'sha1')) = 20`,
    ),
    true,
  )
})

test('cursors and prepared statements belong to their session', async (t) => {
  const [one, two] = [await connect(t), await connect(t)]
  await one.query(
    'BEGIN; DECLARE c SCROLL CURSOR FOR SELECT generate_series(1, 9); PREPARE p (int) AS SELECT $1 + 1',
  )
  await two.query(
    `BEGIN ISOLATION LEVEL SERIALIZABLE; DECLARE c CURSOR WITH HOLD FOR SELECT position::int FROM events ORDER BY 1 DESC AS OF POSITION ${first}`,
  )

  t.is(await value(one, 'MOVE 3 IN c; FETCH 2 FROM c'), 4)
  t.is(await value(two, 'FETCH c'), first)
  t.is(await value(one, 'FETCH PRIOR FROM c'), 4)
  await t.throwsAsync(one.query('COMMIT; FETCH c'), { code: '34000' })
  t.is(await value(one, 'EXECUTE p(41)'), 42)
  await t.throwsAsync(two.query('ROLLBACK; EXECUTE p(41)'), { code: '26000' })
  await two.query('DECLARE held CURSOR WITH HOLD FOR VALUES (1), (2)')
  t.is(await value(two, 'MOVE held; FETCH ALL FROM held'), 2)
  await t.throwsAsync(one.query('DEALLOCATE p; EXECUTE p(1)'), { code: '26000' })
})

test('a cursor in REPEATABLE READ keeps its time zone and its position', async (t) => {
  const printed = await psql([
    `SET TIME ZONE 'Asia/Tokyo'`,
    'BEGIN ISOLATION LEVEL REPEATABLE READ',
    `DECLARE held CURSOR WITH HOLD FOR ${day}`,
    `DECLARE past CURSOR FOR SELECT free_count() AS OF POSITION ${first}`,
    'FETCH past',
    'COMMIT',
    'FETCH held',
    'BEGIN ISOLATION LEVEL REPEATABLE READ',
    `DECLARE past CURSOR WITH HOLD FOR SELECT n, free_count() FROM sold AS OF POSITION ${first}`,
    'COMMIT',
    'FETCH past',
  ])

  t.is(printed, '1\n2026-07-01\n1|1')
})

test('AS OF takes a parameter', async (t) => {
  const session = await connect(t)
  const text = 'SELECT count(*)::int FROM sales WHERE item <> $2 AS OF POSITION $1'

  t.is(await value(session, text, [first, 'x']), 1)
  t.deepEqual((await session.query({ name: 'past', text, values: [first - 1, 'x'] })).rows, [
    { count: 0 },
  ])
  t.is(await value(session, `PREPARE p AS ${text}; EXECUTE p(${first}, 'x')`), 1)
  t.is(await value(session, `${count} AS OF TIMESTAMP $1`, [new Date(0)]), 0)
  t.deepEqual((await client.sql(text, [first, 'x'])).rows, [[1]])
  await t.throwsAsync(session.query(text, [null, 'x']), { code: '22004' })
  await t.throwsAsync(session.query(text, ['-1', 'x']), { code: '22023' })
})

test('a timeout or a crash in one session leaves the others their answers', async (t) => {
  const [one, other] = [await connect(t), await connect(t)]
  await other.query(`SET TIME ZONE 'Asia/Tokyo'; BEGIN ISOLATION LEVEL REPEATABLE READ`)
  const before = await value(other, count)
  await sell('meanwhile')
  await one.query(`SET statement_timeout = '500ms'`)

  await t.throwsAsync(one.query('SELECT pg_sleep(60)'), { code: '57014' })
  const converted = await psql([`SELECT convert_to('é', 'LATIN1')`])
  t.regex(converted, /^\\xe9$|^ERROR/)
  t.deepEqual([await value(other, count), await value(other, day)], [before, '2026-07-01'])

  const ended = once(one, 'error')
  one.on('error', () => undefined)
  await one.query('RESET ALL; SET idle_in_transaction_session_timeout = 50; BEGIN')
  t.like((await ended)[0], { code: '25P03' })
})

test('HTTP returns the values of PostgreSQL', async (t) => {
  const sql = `SELECT '2026-01-01 12:00'::timestamp, '0044-03-15'::date, '2026-01-01 12:00:00.123456+00'::timestamptz,
    '2026-01-01 12:00+00'::timestamptz, 'infinity'::timestamptz, jsonb_build_object('n', 9007199254740993), 0.10::numeric,
    ARRAY[[1, NULL], [3, 9007199254740993]], $1::text[], $2::jsonb, $3::bool`
  const params = [['a"b', 'NULL', null, '\\'], [1, { a: 2 }], true]
  const answer = await fetch(`${endpoint}/v1/tenants/1/sql`, {
    method: 'POST',
    body: JSON.stringify({ sql, params }),
  })

  t.is(
    (await answer.text()).split('"rows":')[1],
    '[["2026-01-01 12:00:00","0044-03-15","2026-01-01T12:00:00.123456Z","2026-01-01T12:00:00.000Z","infinity",{"n": 9007199254740993},' +
      String.raw`"0.10",[[1,null],[3,"9007199254740993"]],["a\"b","NULL",null,"\\"],[1, {"a": 2}],true]]}`,
  )
})

test('tools find the database, its tables and their keys', async (t) => {
  const name = await psql(['SELECT current_database()'])
  const key = `SELECT c.column_name FROM information_schema.table_constraints t
    JOIN information_schema.constraint_column_usage c USING (constraint_schema, constraint_name)
    WHERE t.table_name = 'sales' AND constraint_type = 'PRIMARY KEY' AND t.table_catalog = current_database()`

  t.regex(name, isOnServer ? /^craton_\w+_1_/ : /^default$/)
  t.regex(await psql(['\\l']), new RegExp(`^${name}\\|`, 'm'))
  t.regex(await psql(['\\d sales']), /^item\|text/)
  t.is(await psql([key]), 'item')
  t.is(await psql([`\\copy (SELECT item, 1 FROM sales WHERE item = 'tea') TO STDOUT CSV`]), 'tea,1')
})

const dumped = hasPostgres ? test : test.skip

dumped(
  'pg_dump, while events arrive, restores to one consistent state (needs postgresql)',
  async (t) => {
    const [target, archive] = [await bench.postgres(), path.join(bench.directory, 'dump')]
    const dumping = execute('pg_dump', ['--format=custom', '--file', archive, postgres])
    dumping.catch(() => undefined)
    for (let n = 0; dumping.child.exitCode === null; n += 1)
      await Promise.all([sell(`item ${n}`), sleep(200)])
    t.is((await dumping).stderr, '')
    await target.ask('CREATE DATABASE restored')
    await execute('pg_restore', [
      '--no-owner',
      '--no-acl',
      '--exit-on-error',
      '-d',
      target.urlOf('restored'),
      archive,
    ])

    const items = `SELECT string_agg(item, ',' ORDER BY item) FROM sales`
    const position = await target.ask('SELECT max(position) FROM events', 'restored')
    t.is(await target.ask(items, 'restored'), await psql([`${items} AS OF POSITION ${position}`]))
  },
)

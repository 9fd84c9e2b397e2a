import { cp } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import pg from 'pg'
import { TestProcess, until } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { Bench, startServer, wholeFile } from './harness.js'
import { hasPostgres } from './postgres-server.js'

const engineCommand = fileURLToPath(
  new URL('../../../../../../dist/src/cli/main.js', import.meta.url),
)
const file = wholeFile()
const bench = await Bench.create(file)
const server = hasPostgres ? await bench.postgres() : null
const settings = { CRATON_PROJECTIONS_POSTGRES_URL: server?.url ?? '' }
const directory = path.join(bench.directory, 'c')
const { client, endpoint, postgres } = await startServer(file, bench, directory, settings)
const served = hasPostgres ? test : test.skip

test.after.always(file.end)

const ask = async (sql: string, database?: string): Promise<string> =>
  (await server?.ask(sql, database)) ?? ''
const append = (subject: string): Promise<unknown> =>
  client.append({ events: [{ subject, type: 'Came' }] })
const guests = `SELECT string_agg(name, ',' ORDER BY name) AS names FROM guests`
const first = async (sql: string, of = client): Promise<string> =>
  String((await of.sql(sql)).rows[0]?.[0])
const database = (of = client): Promise<string> => first('SELECT current_database()', of)
const shows = (names: string): Promise<true> => until(async () => (await first(guests)) === names)
const text = async (route: string): Promise<string> => (await fetch(endpoint + route)).text()

async function connect(): Promise<pg.Client> {
  const session = new pg.Client({ connectionString: postgres, user: 'anybody' })
  file.teardown(() => session.end())
  await session.connect()
  return session
}

served('each tenant has a database that no other can enter (needs postgresql)', async (t) => {
  await client.migrate(
    '1',
    `CREATE TABLE guests (name text PRIMARY KEY);
     CREATE RULE guests AS ON INSERT TO events WHERE NEW.type = 'Came' DO ALSO INSERT INTO guests VALUES (NEW.stream)`,
  )
  await append('ann')
  await client.call('POST', '/v1/tenants', { id: 2, name: 'shop' })
  const shop = new CratonClient({ endpoints: [endpoint], tenant: 'shop' })
  t.teardown(() => {
    shop.close()
  })
  const own = await database()

  t.not(await database(shop), own)
  await t.throwsAsync(shop.sql(guests), { message: /"guests" does not exist/ })
  const entering = `SELECT count(*) FROM pg_roles WHERE rolname ~ '_2_' AND has_database_privilege(oid, '${own}', 'CONNECT')`
  t.is(await first(entering, shop), '0')
  t.is(
    await first(`SELECT DISTINCT query FROM pg_stat_activity WHERE datname = '${own}'`, shop),
    '<insufficient privilege>',
  )
  await t.throwsAsync(shop.migrate('1', `SET ROLE ${own.replace(/[^_]+$/, 'owner')}`), {
    message: /permission denied/,
  })
  t.is(await first('SHOW jit'), 'off')
  t.regex(await text('/v1/configuration'), /craton:REDACTED@/)
})

served('a long query holds up no other session (needs postgresql)', async (t) => {
  const slow = (await connect()).query('SELECT pg_sleep(25)')
  const sleeping = `FROM pg_stat_activity WHERE wait_event = 'PgSleep'`
  await until(async () => (await ask(`SELECT count(*) ${sleeping}`)) === '1')
  await append('bob')

  t.is(await first(guests), 'ann,bob')
  const cancelled = t.throwsAsync(slow, { code: '57014' })
  t.is(await ask(`SELECT pg_cancel_backend(pid) ${sleeping}`), 't')
  await cancelled
})

served(
  'idle sessions hold no connection, and a tenant that uses its share leaves the rest to others (needs postgresql)',
  async (t) => {
    const share = 24
    const sessions = await Promise.all(Array.from({ length: share + 2 }, connect))
    const [hasty, patient, first] = sessions as [pg.Client, pg.Client, pg.Client]
    for (const session of sessions) await session.query('SELECT 1')
    await hasty.query('SET statement_timeout = 500')
    for (const session of sessions.slice(2))
      await session.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1')

    await t.throwsAsync(hasty.query('SELECT 1'), {
      code: '53300',
      message: /share of connections, 24 of/,
    })
    t.like(await client.call('POST', '/v1/tenants/2/sql', { sql: 'SELECT 1' }), { rows: [[1]] })
    const why = [process.execPath, engineCommand, 'why', '--data-dir', path.join(directory, 'wal')]
    t.regex((await TestProcess.run(why)).stdout, /tenant 1 uses its whole share/)
    const waiting = patient.query('SELECT 1')
    await first.query('COMMIT')
    t.is((await waiting).rowCount, 1)
    await Promise.all(sessions.slice(3).map((session) => session.query('COMMIT')))
  },
)

served(
  'an erasure drops the old database, and sessions go on in the new one (needs postgresql)',
  async (t) => {
    const [session, before] = [await connect(), await database()]
    await session.query(`SET app.kept = 'yes'`)

    const erased = await bench.run('craton-admin', ['-s', endpoint, 'erase', 'ann', '--yes'])

    t.is(erased.code, 0, erased.stderr)
    await until(
      async () =>
        (await ask(`SELECT count(*) FROM pg_database WHERE datname = '${before}'`)) === '0',
    )
    t.deepEqual((await session.query(`${guests} WHERE current_setting('app.kept') = 'yes'`)).rows, [
      { names: 'bob' },
    ])
  },
)

served(
  'without the server appends go on, and queries and /ready say why (needs postgresql)',
  async (t) => {
    const session = await connect()
    await session.query(guests)
    await server?.stop()
    await append('cy')

    const message = /PostgreSQL server of projections.postgres_url \(127.0.0.1:\d+\) cannot be used/
    await t.throwsAsync(session.query(guests), { code: '57P03', message })
    await until(async () => message.test(await text('/ready')))
    await server?.start()
    await shows('bob,cy')
    t.deepEqual((await session.query(guests)).rows, [{ names: 'bob,cy' }])
    await until(async () => !message.test(await text('/ready')))
  },
)

served(
  'tables are rebuilt after a dropped schema, a dropped database and a lost disk (needs postgresql)',
  async (t) => {
    await ask('DROP SCHEMA public CASCADE', await database())
    t.is(await first(guests), 'bob,cy')
    await ask(`DROP DATABASE ${await database()} WITH (FORCE)`)
    t.is(await first(guests), 'bob,cy')
    await server?.stop()
    await append('di')
    await server?.startEmpty()

    await shows('bob,cy,di')
  },
)

served(
  'another node gets its own databases, and a copy of this one gets none (needs postgresql)',
  async (t) => {
    const other = await startServer(t, bench, path.join(bench.directory, 'other'), settings)
    t.not((await database(other.client)).split('_')[1], (await database()).split('_')[1])
    t.is(await first('SELECT count(*) FROM events', other.client), '0')

    const copied = path.join(bench.directory, 'copy')
    await cp(directory, copied, {
      recursive: true,
      filter: (name) => !/\.(sock|pid|lock)$/.test(name),
    })
    const copy = await startServer(t, bench, copied, settings)
    await until(async () =>
      (await (await fetch(`${copy.endpoint}/ready`)).text()).includes(
        'another node with the same cluster and id',
      ),
    )
  },
)

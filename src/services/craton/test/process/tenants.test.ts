import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import pg from 'pg'
import { Bench, startServer, wholeFile } from './harness.js'

// Opening tables takes seconds, so the tests share a server. It has room for two of its three tenants.
const file = wholeFile()
const bench = await Bench.create(file)
const { client, postgres } = await startServer(file, bench, `${bench.directory}/c`, {
  CRATON_PROJECTIONS_CACHE_SIZE: '280MB',
  CRATON_PROJECTIONS_POSTGRES_URL: '',
})
for (const id of [2, 3]) await client.call('POST', '/v1/tenants', { id, name: `shop${id}` })

test.after.always(file.end)

const ask = (tenant: number, sql = 'SELECT 1'): Promise<unknown> =>
  client.call('POST', `/v1/tenants/${tenant}/sql`, { sql })

async function openTenants(): Promise<number[]> {
  const metrics = await (await client.request('GET', '/metrics')).text()
  return (metrics.match(/(?<=applied_position\{tenant=")\d+/g) ?? []).map(Number).toSorted()
}

async function connect(t: ExecutionContext, name: string): Promise<pg.Client> {
  const session = new pg.Client(postgres.replace(/default$/, name))
  await session.connect()
  t.teardown(() => session.end())
  return session
}

/** Declares a cursor over 1, 2, 3 and so on. @returns what fetches its next number. */
async function countIn(session: pg.Client): Promise<() => Promise<number | undefined>> {
  await session.query('DECLARE numbers CURSOR WITH HOLD FOR SELECT generate_series(1, 10000) AS n')
  return async () => (await session.query<{ n: number }>('FETCH numbers')).rows[0]?.n
}

test.serial('a database with a cursor stays open while others take turns', async (t) => {
  const session = await connect(t, 'default')
  const next = await countIn(session)

  for (const tenant of [2, 3]) await ask(tenant)
  t.is(await next(), 1)
  await session.query('CLOSE numbers')
  for (const tenant of [3, 2]) await ask(tenant)

  t.deepEqual(await openTenants(), [2, 3])
})

test.serial('a slow, cancelled or crashed statement harms no other tenant', async (t) => {
  const next = await countIn(await connect(t, 'shop2'))
  const other = await connect(t, 'shop3')
  await other.query(`SET statement_timeout = '1s'`)
  const seen: unknown[] = []

  const slow = t.throwsAsync(other.query('SELECT pg_sleep(1000)'), { code: '57014' })
  do seen.push(await next())
  while (await Promise.race([slow.then(() => false), sleep(100, true)]))
  await t.throwsAsync(ask(3, `SELECT convert_to('é', 'LATIN1')`), { message: /crashed/ })
  seen.push(await next())

  t.deepEqual(
    seen,
    seen.map((_, at) => at + 1),
  )
})

test.serial(
  'if every database has a cursor, the oldest goes, and its error says why',
  async (t) => {
    const oldest = await countIn(await connect(t, 'shop2'))
    const newest = await countIn(await connect(t, 'shop3'))

    await ask(1)

    t.is(await newest(), 1)
    await t.throwsAsync(oldest(), { code: '34000', message: /projections\.cache_size/ })
  },
)

test.serial('a database that a statement has enlarged gives its memory back', async (t) => {
  await ask(3)
  await ask(2, `SELECT octet_length(repeat(repeat('x', 10000), 13000))`)

  await ask(3)

  t.deepEqual(await openTenants(), [3])
})

import { spawnSync } from 'node:child_process'
import { appendFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import { CratonClient, CratonError } from '../../index.js'
import { verifyLog } from '../../store/verify.js'
import { testAsRoot } from '../store/as-root.js'
import { Bench, startServer } from './harness.js'

const event = (subject: string, bytes = 0): { subject: string; type: string; data: string } => ({
  subject,
  type: 'Added',
  data: 'x'.repeat(bytes),
})

test('what passes a limit is refused by the name of the limit, and nothing of it is written', async (t) => {
  const bench = await Bench.create(t)
  const { client, endpoint } = await startServer(t, bench, path.join(bench.directory, 'c'), {
    CRATON_LIMITS_MAX_RECORD_SIZE: '2KB',
    CRATON_LIMITS_MAX_BATCH_SIZE: '5KB',
    CRATON_LIMITS_MAX_STREAMS_PER_TENANT: '3',
    CRATON_LIMITS_MAX_TENANTS: '1',
  })
  const refused = async (work: Promise<unknown>, code: string, name: RegExp): Promise<void> => {
    await t.throwsAsync(work, { code, message: name })
  }
  await client.append({ events: [event('a'), event('b')] })

  const large = client.append({ events: [event('a'), event('a', 3000)] })
  await refused(large, 'limit_exceeded', /event 2 is larger than limits\.max_record_size/)
  const many = client.append({ events: [1, 2, 3, 4].map(() => event('a', 1500)) })
  await refused(many, 'limit_exceeded', /the append is larger than limits\.max_batch_size/)
  const streams = client.append({ events: [event('c'), event('d')] })
  await refused(streams, 'limit_exceeded', /max_streams_per_tenant is 3/)
  const tenant = client.call('POST', '/v1/tenants', { id: 2, name: 'shop' })
  await refused(tenant, 'limit_exceeded', /max_tenants is 1/)
  const twice = { ...event('a'), id: 'same' }
  await refused(
    client.append({ events: [twice, twice] }),
    'id_conflict',
    /event 2 has the source and id/,
  )
  await refused(
    client.call('POST', '/v1/tenants/1/events', event('a')),
    'invalid_request',
    /but no subject/,
  )
  const stranger = new CratonClient({ endpoints: [endpoint], apiKey: 'wrong' })
  await refused(stranger.read(), 'unauthenticated', /this API key is not known/)
  stranger.close()

  t.deepEqual(
    (await client.read()).map(({ subject }) => subject),
    ['a', 'b'],
  )
  // At its limit a tenant can still erase, and go on with the streams that it has.
  await client.append({ events: [event('c')] })
  await client.erase('a')
  await client.append({ events: [event('b')] })
})

test('an append of 10 MB is written whole', async (t) => {
  const bench = await Bench.create(t)
  const { client } = await startServer(t, bench, path.join(bench.directory, 'c'))
  await client.append({ events: Array.from({ length: 10 }, () => event('a', 1_048_000)) })
  t.is((await client.read()).map(({ data }) => data).join('').length, 10_480_000)
})

test('the key of one tenant reaches neither another one nor the keys of the cluster', async (t) => {
  const bench = await Bench.create(t)
  const file = path.join(bench.directory, 'keys')
  const made = await bench.run('craton-admin', [
    'keys',
    'api',
    '--file',
    file,
    '--name',
    'shop',
    '--access',
    'admin',
    '--tenants',
    '1',
  ])
  const settings = {
    CRATON_AUTH_MODE: 'api-key',
    CRATON_AUTH_API_KEYS_FILE: file,
    CRATON_TELEMETRY_METRICS_PLAIN: 'false',
  }
  const { client, endpoint } = await startServer(
    t,
    bench,
    path.join(bench.directory, 'c'),
    settings,
  )
  const shop = new CratonClient({ endpoints: [endpoint], apiKey: made.stdout.trim() })

  t.deepEqual(await shop.read(), [])
  await t.throwsAsync(client.read(), { code: 'unauthenticated' })
  await t.throwsAsync(shop.eraseTenant(1), { code: 'forbidden' })
  for (const route of ['/v1/master-key', '/v1/backup/state', '/v1/tenants/2/events', '/metrics']) {
    await t.throwsAsync(shop.call('GET', route), { code: 'forbidden' }, route)
  }
  shop.close()
})

test('load takes a byte order mark, CRLF, a nested stream field and a file that has grown, and names a bad line', async (t) => {
  const bench = await Bench.create(t)
  const { endpoint } = await startServer(t, bench, path.join(bench.directory, 'c'))
  const file = path.join(bench.directory, 'lines')
  const load = async (more: string): Promise<string> => {
    await appendFile(file, more)
    const { stdout, stderr } = await bench.run('craton-admin', [
      '-s',
      endpoint,
      'load',
      file,
      '--type',
      'T',
      '--stream-name',
      's',
      '--no-time',
    ])
    return stdout + stderr
  }
  t.is(await load('\ufeff{"id":1}\r\n{"id":2}\r\n'), '2 events\n')
  t.is(await load('{"id":3}\n'), '1 events, 2 were there already\n')
  t.regex(await load('null\n'), /lines:4: each record must be a JSON object/)

  const nested = path.join(bench.directory, 'nested')
  await appendFile(nested, '{"repo":{"name":"a/b"}}\n{"repo.name":"flat","repo":{"name":"c"}}\n')
  const admin = (...words: string[]) => bench.run('craton-admin', ['-s', endpoint, ...words])
  const loadBy = (field: string) => admin('load', nested, '--type', 'Push', '--stream', field)
  t.like([await loadBy('repo.nmae'), await loadBy('repo.name')], [{ code: 1 }, { code: 0 }])
  t.deepEqual((await admin('read', '--type', 'Push')).stdout.match(/(?<="subject":")[^"]+/g), [
    'a/b',
    'flat',
  ])
})

test('a client that asks too often is told when to come back', async (t) => {
  const bench = await Bench.create(t)
  const { client } = await startServer(t, bench, path.join(bench.directory, 'c'), {
    CRATON_SERVER_RATE_LIMIT_RPS: '5',
  })
  const startMs = performance.now()
  const answers = await Promise.allSettled(Array.from({ length: 100 }, () => client.read()))
  const allowed = 5 + (5 * (performance.now() - startMs)) / 1_000
  const refusals = answers.flatMap((answer) =>
    answer.status === 'rejected' ? [answer.reason as CratonError] : [],
  )
  t.true(refusals.length >= Math.max(10, answers.length - allowed), `${refusals.length} refused`)
  const metrics = await (await client.request('GET', '/metrics')).text()
  t.true(metrics.includes(`vdb_rate_limited_total ${refusals.length}\n`))
  for (const { code, fields } of refusals) {
    t.is(code, 'rate_limited')
    t.is(fields['retry_after_ms'], 200)
  }
})

test('a broken migration changes nothing, and a table that an event poisons stops alone', async (t) => {
  const bench = await Bench.create(t)
  const { client } = await startServer(t, bench, path.join(bench.directory, 'c'))
  const broken = `CREATE TABLE half (id text PRIMARY KEY); ALTER TABLE missing ADD COLUMN x int;`
  await t.throwsAsync(client.migrate('001', broken), {
    code: 'sql_failed',
    message: /relation "missing" does not exist/,
  })
  t.deepEqual((await client.schema()).tables, [])

  const rule = (table: string, value: string): string => `
    CREATE TABLE ${table} (id text PRIMARY KEY, value int);
    CREATE RULE ${table} AS ON INSERT TO events WHERE NEW.type = 'Sold'
      DO ALSO INSERT INTO ${table} VALUES (NEW.id, ${value});`
  await client.migrate('002', rule('shares', `100 / (NEW.data->>'of')::int`))
  await client.migrate('003', rule('sold', `(NEW.data->>'of')::int`))
  const sell = (of: number): Promise<unknown> =>
    client.append({ events: [{ subject: 'shop', type: 'Sold', data: { of } }] })
  for (const of of [4, 0, 5]) await sell(of)

  t.deepEqual((await client.sql('SELECT sum(value)::int, count(*)::int FROM sold')).rows, [[9, 3]])
  const { projections } = await client.projections()
  const states = projections.map(({ name, state, error }) => [name, state, error])
  t.deepEqual(states, [
    ['shares', 'failed', 'division by zero'],
    ['sold', 'live', null],
  ])
})

testAsRoot(
  'a full disk refuses appends by name; what was acknowledged stays, and writing goes on when there is space',
  async (t) => {
    const bench = await Bench.create(t)
    const disk = path.join(bench.directory, 'disk')
    t.true(mountSmallDisk(disk))
    t.teardown(() => {
      spawnSync('umount', ['--lazy', disk])
    })
    const { client } = await startServer(t, bench, path.join(disk, 'c'))
    await client.append({ events: [event('before')] })
    const filler = path.join(disk, 'filler')
    spawnSync('dd', ['if=/dev/zero', `of=${filler}`, 'bs=64k'])

    let written = 0
    const fill = async (): Promise<void> => {
      for (; written < 100; written += 1) await client.append({ events: [event('a', 200_000)] })
    }
    await t.throwsAsync(fill(), { code: 'disk_full' })
    const kept = await client.read({ stream: 'a', limit: 1000 })
    t.true(kept.length >= written, `${kept.length} of ${written}`)

    await rm(filler)
    await untilWritten(client, event('later'))
    t.is((await client.read({ stream: 'later' })).length, 1)
    t.true(verifyLog(path.join(disk, 'c')).ok)
  },
)

/** @returns whether this process may do that. */
function mountSmallDisk(directory: string): boolean {
  const image = `${directory}.img`
  const steps = [
    ['mkdir', directory],
    ['truncate', '--size=100M', image],
    ['mkfs.ext4', '-q', image],
    ['mount', '-o', 'loop', image, directory],
  ]
  return steps.every(([program = '', ...args]) => spawnSync(program, args).status === 0)
}

async function untilWritten(client: CratonClient, wanted: ReturnType<typeof event>): Promise<void> {
  for (;;) {
    try {
      await client.append({ events: [wanted] })
      return
    } catch (error) {
      if (!(error instanceof CratonError) || error.code !== 'disk_full') throw error
      await setTimeout(200)
    }
  }
}

import { execFile } from 'node:child_process'
import { readdir } from 'node:fs/promises'
import path from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import { until } from 'clustor/testing'
import type { ErasureJob, NewEvent } from '../../index.js'
import { verifyReceipt } from '../../index.js'
import { verifyLog } from '../../store/verify.js'
import { Bench, installed, startServer, wholeFile } from './harness.js'

const execute = promisify(execFile)
const file = wholeFile()
const bench = await Bench.create(file)
const directory = path.join(bench.directory, 'c')
const { client, endpoint, postgres } = await startServer(file, bench, directory)

test.after.always(file.end)

const rule = (type: string, action: string): string =>
  `CREATE RULE ${type} AS ON INSERT TO events WHERE NEW.type = '${type}' DO ALSO ${action};`
const append = (...events: NewEvent[]) => client.append({ events })
const rows = async (sql: string): Promise<unknown[][]> => (await client.sql(sql)).rows
const admin = (...words: string[]) => bench.run('craton-admin', ['-s', endpoint, ...words])

async function done(job: string): Promise<ErasureJob> {
  await until(async () => (await client.job(job)).state === 'done')
  return client.job(job)
}

const bank = `CREATE TABLE accounts (name text PRIMARY KEY, number serial, balance int DEFAULT 0, opened timestamptz DEFAULT now());
   CREATE TABLE orders (id text PRIMARY KEY, customer text REFERENCES accounts); CREATE TABLE visits (note text);
   ${rule('opened', `(INSERT INTO accounts (name) VALUES (NEW.stream); INSERT INTO visits VALUES ('first'))`)}
   ${rule('sent', `UPDATE accounts SET balance = balance + (NEW.data->>'sum')::int WHERE name = NEW.data->>'to'`)}
   ${rule('ordered', `INSERT INTO orders VALUES (NEW.stream, NEW.data->>'by')`)}
   CREATE TABLE stock (sku text PRIMARY KEY, n int); ${rule('stocked', `INSERT INTO stock VALUES (NEW.stream, (NEW.data->>'n')::int)`)}`

test.before(() => client.migrate('bank', bank))

test.serial(
  'an erasure reports what it changes for others, before and after, and stops no table',
  async (t) => {
    await append(
      ...['ann', 'bob', 'cy'].map((subject) => ({ subject, type: 'opened' })),
      { subject: 'ann', type: 'sent', data: { to: 'cy', sum: 5 } },
      { subject: 'order-1', type: 'ordered', data: { by: 'ann' } },
      { subject: 'order-2', type: 'ordered', data: { by: 'cy' } },
    )
    const bob = await rows(`SELECT * FROM accounts WHERE name = 'bob'`)
    t.like(await admin('erase', 'ann'), { code: 1, stdout: '' })

    const { stdout } = await admin('erase', 'ann', '--dry-run')

    t.regex(stdout, /changed \{"name":"cy"\}: balance "5" -> "0"/)
    t.regex(stdout, /removed \{"id":"order-1","customer":"ann"\}/)
    t.regex(stdout, /visits: other streams' rows: 0 changed, 0 removed, 0 added; .* 1 erased/)
    t.regex(stdout, /position 5 in orders: .*foreign key/)
    t.deepEqual(await rows('SELECT count(*)::int FROM orders'), [[2]])

    const { changes } = await done((await client.erase('ann')).job)

    t.like(changes, {
      parked_count: 1,
      tables: [
        { table: 'accounts', changed: 1, removed: 0, added: 0, erased: 1 },
        { table: 'orders', removed: 1, rows: [{ change: 'removed', position: '5' }] },
        { table: 'visits', erased: 1 },
      ],
    })
    t.notRegex(JSON.stringify(changes), /\bann\b|before/)
    await append({ subject: 'order-3', type: 'ordered', data: { by: 'bob' } })
    t.deepEqual(await rows(`SELECT * FROM accounts WHERE name = 'bob'`), bob)
    t.deepEqual(await rows('SELECT id FROM orders ORDER BY 1'), [['order-2'], ['order-3']])
    t.deepEqual(await rows('SELECT stream, reason FROM craton.parked_events'), [
      ['order-1', 'erasure'],
    ])
    t.regex(String((await client.sql('TABLE orders')).warnings), /orders is incomplete/)
  },
)

test.serial(
  'a stopped table says so, stays stopped through an erasure, and goes on when its event is parked',
  async (t) => {
    const stocked = (n: number): NewEvent => ({ subject: `sku-${n}`, type: 'stocked', data: { n } })
    const { position } = await append(stocked(1), stocked(2.5))
    await append(stocked(3))
    await done((await client.erase('sku-1')).job)

    const count = 'SELECT count(*)::int FROM stock'
    t.regex((await execute('psql', [postgres, '-c', count])).stderr, /WARNING: .*stock is stopped/)
    t.regex((await admin('sql', count)).stderr, /warning: .*stock is stopped/)
    await t.throwsAsync(client.park('stock', 1), {
      message: new RegExp(`at position ${position}, not 1`),
    })

    t.like(await admin('projection', 'park', '--projection', 'stock', '--position', position), {
      code: 0,
    })

    t.deepEqual(await rows('TABLE stock'), [['sku-3', 3]])
    await t.throwsAsync(client.park('stock', position), { message: /not stopped/ })
  },
)

test.serial(
  'retained data outlives erasures that share a rebuild, while queries go on',
  async (t) => {
    const data = { to: 'bob', sum: 60, note: 'from Dee' }
    const sent = { id: 'dee-1', subject: 'dee', type: 'sent', data }
    await t.throwsAsync(append({ ...sent, cratonretain: 'to,amount' }), {
      message: /no data.amount/,
    })
    await append({ subject: 'dee', type: 'opened' }, { subject: 'eve', type: 'opened' })
    const { position, receipt = '' } = await append({ ...sent, cratonretain: 'to,sum' })
    const balance = `SELECT balance FROM accounts WHERE name = 'bob'`

    const jobs = await Promise.all(['dee', 'eve'].map((stream) => client.erase(stream)))
    const last = String(Math.max(...jobs.map(({ job }) => Number(job))))
    while ((await client.job(last)).state !== 'done') t.deepEqual(await rows(balance), [[60]])

    for (const { job } of jobs)
      t.like((await client.job(job)).changes?.tables, [
        { table: 'accounts', changed: 0, erased: 2 },
      ])
    t.deepEqual(await rows(`${balance} AS OF POSITION ${position}`), [[60]])
    t.deepEqual(
      await rows(
        `SELECT e FROM events e WHERE e::text ~* 'dee\\M' AND id !~ '^.{36}$' OR stream = 'dee'`,
      ),
      [],
    )
    const [retained] = await client.read({ streamPrefix: '$erased/' })
    t.like(retained, { position, version: 2, type: 'sent', source: '/erased' })
    t.deepEqual(retained?.data, { to: 'bob', sum: 60 })
    t.deepEqual(await client.read({ stream: retained?.subject ?? '' }), [retained])
    await t.throwsAsync(client.read({ stream: 'dee' }), { code: 'erased' })
    const key = (await (await client.request('GET', '/v1/log/key')).text()).trim()
    t.notThrows(() => verifyReceipt(receipt, key))
    t.like(verifyLog(directory), { ok: true })
    t.like((await client.projections()).projections.at(2), {
      name: 'stock',
      state: 'live',
      parked: 1,
    })
  },
)

test.serial('at a terminal, erase shows the report and asks first', async (t) => {
  const command = `"${process.execPath}" "${installed}bin/craton-admin.mjs" -s ${endpoint} erase cy`
  const asking = execute('script', ['-qec', command, '/dev/null'])
  asking.child.stdout?.on('data', (text: string) => {
    if (text.includes('[y/N]')) asking.child.stdin?.write('n\n')
  })

  await t.throwsAsync(asking, { code: 1, message: /script/ })

  const { stdout } = (await asking.catch((error: unknown) => error)) as { stdout: string }
  t.regex(stdout, /removed \{"id":"order-2".*Erase cy\?.*nothing was erased/s)
  t.is((await client.read({ stream: 'cy' })).length, 1)
})

test.serial("erasing a tenant deletes its database, and leaves the others'", async (t) => {
  const remains = async (): Promise<unknown[]> => [
    ...(await readdir(path.join(directory, 'projections'))).filter((name) => name.includes('007')),
    ...(await rows(
      `SELECT datname FROM pg_database WHERE datname ~ '_7_' UNION SELECT rolname FROM pg_roles WHERE rolname ~ '_7_'`,
    )),
  ]
  await client.call('POST', '/v1/tenants', { id: 7, name: 'shop' })
  await client.call('POST', '/v1/tenants/7/sql', { sql: 'TABLE events' })
  t.regex((await admin('tenant', 'erase', '--id', '7')).stderr, /confirm with --yes/)
  t.notDeepEqual(await remains(), [])

  t.regex((await admin('tenant', 'erase', '--id', '7', '--yes')).stdout, /erased on every node/)

  t.deepEqual(await remains(), [])
  t.deepEqual(await rows('TABLE stock'), [['sku-3', 3]])
})

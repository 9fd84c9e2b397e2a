import { copyFile, readFile, writeFile } from 'node:fs/promises'

import { until } from '../../../src/testing.js'
import type { Scenario, Site, Source } from '../scenario.js'

const urlOf = ({ host }: Site): string => `http://${host}:7420`
const admin = (site: Site, words: string): Promise<string> =>
  site.run(`craton-admin -s ${urlOf(site)} ${words}`)
/** The fixtures have no tables. On a busy machine, building them takes longer than one query waits. */
const query = (site: Site, sql: string): Promise<unknown> =>
  until(() => call(site, '/v1/tenants/1/sql', { sql }), {
    timeoutMs: 300_000,
    retryIf: (error) => /HTTP 503: .*; try again/.test(String(error)),
  })
const migration = `CREATE TABLE carts (id text PRIMARY KEY, total int);
CREATE RULE carts AS ON INSERT TO events WHERE NEW.type = 'Added' DO ALSO INSERT INTO carts
  VALUES (NEW.data->>'cart', (NEW.data->>'total')::int) ON CONFLICT (id) DO UPDATE SET total = excluded.total;`
const ledgerMigration = `CREATE TABLE payments (number serial, id uuid DEFAULT gen_random_uuid(), at timestamptz DEFAULT now(), sum int CHECK (sum > 0));
CREATE RULE payments AS ON INSERT TO events WHERE NEW.type = 'Paid' DO ALSO INSERT INTO payments (sum) VALUES ((NEW.data->>'sum')::int);`
const hasRetention = (site: Site): boolean => site.isSince('f03d8f4b')
const hasOrigins = (site: Site): boolean => site.isSince('20e631eb')
const hasTenantErasure = (site: Site): boolean => site.isSince('b498c75f')
const streamBackup = 'craton-backup stream --source data/log --destination backup --once'

/** One craton node: sealed and open segments, migrations, erasures with retained data, a parked event, rewrapped keys,
 *  a second origin, erased tenants, indexes, a snapshot of its Raft log, an archive, and a continuous backup with increments. */
export const cratonScenario: Scenario = {
  name: 'craton',
  // A tenant's SQL database takes 40 MB, and is rebuilt from the log.
  omitted: ['data/projections', 'receipt'],
  isIn: (build) => build.has('src/services/craton'),

  async create(site) {
    await this.start(site, 'data')
    await append(site, 'early')
    if (hasOrigins(site)) {
      await writeFile(site.path('first-origin'), await originOf(site))
      await writeFile(site.path('first-receipt'), await admin(site, 'receipt 5'))
      await site.stopServers()
      await site.run('clustor recover force data/wal --yes')
      await this.start(site, 'data')
    }
    await writeFile(site.path('001_carts.sql'), migration)
    await admin(site, 'migrate --migration-file 001_carts.sql')
    if (hasRetention(site)) {
      await writeFile(site.path('002_payments.sql'), ledgerMigration)
      await admin(site, 'migrate --migration-file 002_payments.sql')
      await payAndErase(site, 'ann')
    }
    if (hasTenantErasure(site)) {
      await fillAndEraseTenant(site, 7)
      await site.run(streamBackup)
    }
    await site.run('clustor snapshot create --data-dir=data/wal --partition=craton')
    if (hasRetention(site)) {
      await payAndErase(site, 'bob')
      await parkPayment(site)
      await admin(site, 'keys rewrap')
    }
    if (hasTenantErasure(site)) await fillAndEraseTenant(site, 8)
    await append(site, 'late')
    await site.run(streamBackup)
    await site.run('craton-backup snapshot --data-dir data --output snapshot.tar.gz')
  },

  async restore(site) {
    await site.run('craton-restore --source backup --data-dir restored')
    await copyFile(site.path('data/meta/master.key'), site.path('restored/meta/master.key'))
    await site.run('craton-restore --source snapshot.tar.gz --data-dir from-snapshot')
    const verify = (name: string): Promise<string> =>
      site.run(`craton-admin log verify --data-dir ${name} --json`)
    const [streamed, archived] = [await verify('restored'), await verify('from-snapshot')]
    if (streamed !== archived) throw new Error(`the backups differ: ${streamed}${archived}`)
  },

  async start(site, source) {
    const { host } = site
    const server = site.serve(`craton-server --data-dir ${source} --bind ${host}:7420`, {
      CRATON_SERVER_CLUSTER_ADDRESS: `${host}:7421`,
      CRATON_SERVER_HTTP_ADDRESS: `${host}:7422`,
      CRATON_TELEMETRY_METRICS_ADDRESS: `${host}:7423`,
      CRATON_STORAGE_SEGMENT_SIZE: '100KB',
    })
    await server.printed()
    await until(() => call(site, '/v1/tenants/1/events?limit=1'))
  },

  async read(site, source) {
    const page = (await call(site, '/v1/tenants/1/events?limit=1000')) as {
      events: { type: string }[]
    }
    // A restore appends this event, with the time at which it ran.
    const events = page.events.filter(({ type }) => type !== 'craton.recovery')
    const table = await query(site, 'SELECT * FROM carts ORDER BY id')
    await writeFile(site.path('receipt'), await admin(site, 'receipt 5'))
    await site.run('craton-admin verify --receipt receipt')
    if (!hasRetention(site)) return { events, table }
    const payments = await query(site, 'SELECT * FROM payments ORDER BY number')
    const parked = await query(site, 'SELECT position, stream, reason FROM craton.parked_events')
    if (!hasOrigins(site)) return { events, table, payments, parked }
    const origins = await readOrigins(site, source)
    const tenants = hasTenantErasure(site) && (await readTenants(site))
    return { events, table, payments, parked, origins, ...tenants }
  },

  /** Early releases had no `_control`: finalizing adopts it. */
  async write(site) {
    await admin(site, 'cluster finalize')
    await append(site, 'new')
  },
}

async function fillAndEraseTenant(site: Site, id: number): Promise<void> {
  await admin(site, `tenant create --id ${id} --name tenant-${id}`)
  await call(site, `/v1/tenants/${id}/events`, {
    events: [{ subject: 'dee', type: 'Paid', data: { sum: id } }],
  })
  await admin(site, `tenant erase --id ${id} --yes`)
}

/** What the erased tenants answer, and what the index by type finds for the first tenant. */
async function readTenants(site: Site): Promise<object> {
  const erasedStatuses: number[] = []
  for (const id of [7, 8]) {
    erasedStatuses.push((await fetch(`${urlOf(site)}/v1/tenants/${id}/events`)).status)
  }
  const { events } = (await call(site, '/v1/tenants/1/events?type=Paid')) as { events: unknown }
  return { erasedStatuses, paid: events }
}

async function originOf(site: Site): Promise<string> {
  return ((await call(site, '/v1/tenants/1/events?limit=1')) as { origin: string }).origin
}

/** What a consumer of the first history gets when it resumes before and after the forced recovery. */
async function readOrigins(site: Site, source: Source): Promise<object> {
  await site.run(`craton-admin verify --receipt first-receipt --data-dir ${source}`)
  const origin = await readFile(site.path('first-origin'), 'utf8')
  const statuses: number[] = []
  for (const after of ['5', '150']) {
    const parameters = new URLSearchParams({ origin, after, limit: '1' }).toString()
    statuses.push((await fetch(`${urlOf(site)}/v1/tenants/1/events?${parameters}`)).status)
  }
  // A restore draws a new origin each time.
  return { statuses, current: source === 'data' ? await originOf(site) : null }
}

async function append(site: Site, label: string): Promise<void> {
  const events = Array.from({ length: 100 }, (_, at) => ({
    subject: `cart-${at % 5}`,
    type: 'Added',
    data: { cart: `${label}-${at % 5}`, total: at },
  }))
  await call(site, '/v1/tenants/1/events', { events })
}

/** The sum outlives the erasure, and the note does not. */
async function payAndErase(site: Site, subject: string): Promise<void> {
  const data = { sum: 60, note: `from ${subject}` }
  await call(site, '/v1/tenants/1/events', {
    events: [{ subject, type: 'Paid', data, cratonretain: 'sum' }],
  })
  const url = `${urlOf(site)}/v1/tenants/1/streams/${subject}`
  const { job } = (await (await fetch(url, { method: 'DELETE' })).json()) as { job: string }
  await until(
    async () => ((await call(site, `/v1/jobs/${job}`)) as { state: string }).state === 'done',
  )
}

/** The first payment breaks the table's constraint; the second is applied once the first is parked. */
async function parkPayment(site: Site): Promise<void> {
  const events = [-1, 5].map((sum) => ({ subject: 'cy', type: 'Paid', data: { sum } }))
  await call(site, '/v1/tenants/1/events', { events })
  const page = await call(site, '/v1/tenants/1/events?stream=cy')
  const [first] = (page as { events: { position: string }[] }).events
  await until(() =>
    admin(site, `projection park --projection payments --position ${String(first?.position)}`),
  )
}

async function call(site: Site, route: string, body?: object): Promise<unknown> {
  const post = { method: 'POST', body: JSON.stringify(body) }
  const response = await fetch(urlOf(site) + route, body === undefined ? {} : post)
  if (!response.ok) throw new Error(`${route}: HTTP ${response.status}: ${await response.text()}`)
  return response.json()
}

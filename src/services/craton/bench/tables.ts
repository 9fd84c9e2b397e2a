// What tables cost: `node dist/bench/tables.js [PART…] [--tenants 1000] [--events 200000]`, where a part is throughput, embedded-tenants,
// server-tenants or size. It needs Debian's postgresql-15, and 10 GB of disk for 1,000 tenants.
import { execFileSync } from 'node:child_process'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { CratonStore } from './craton.js'
import type { Sample, Store } from './load.js'
import { median, withStore } from './load.js'
import { PostgresStore } from './postgres.js'

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    tenants: { type: 'string', default: '1000' },
    events: { type: 'string', default: '200000' },
  },
})

const spent = `CREATE TABLE spent (customer text PRIMARY KEY, cents bigint);
CREATE RULE spent AS ON INSERT TO events WHERE NEW.type = 'Ordered' DO ALSO INSERT INTO spent VALUES (NEW.stream, (NEW.data->>'cents')::int)
  ON CONFLICT (customer) DO UPDATE SET cents = spent.cents + excluded.cents`
const byKey = `SELECT cents FROM spent WHERE customer = 'customer-7'`

const embedded = (directory: string): Promise<CratonStore> => CratonStore.start(directory, null)
const parts = new Map<string, () => Promise<void>>([
  ['throughput', throughput],
  ['embedded-tenants', () => withStore(embedded, (store) => askInTurn(store, 20, 3))],
  [
    'server-tenants',
    () =>
      withStore(
        // Nothing that is measured waits for the disk, and creating the databases would.
        (directory) => CratonStore.start(directory, '-c fsync=off'),
        (store) => askInTurn(store, Number(values.tenants), 1),
      ),
  ],
  ['size', () => withStore(embedded, size)],
])

for (const name of positionals.length > 0 ? positionals : parts.keys()) {
  const part = parts.get(name)
  if (part === undefined)
    throw new Error(`there is no part ${name}; there are ${[...parts.keys()].join(', ')}`)
  await part()
}

function print(what: string, result: string): void {
  console.log(`| ${what} | ${result} |`)
}

async function throughput(): Promise<void> {
  const measure = async (store: Store): Promise<{ rate: number; cpu: number }> => {
    const runs: Sample[] = []
    for (let round = 0; round < 4; round += 1)
      runs.push(await store.run({ clients: 8, batch: 100, seconds: 3 }))
    // The first round warms up.
    return {
      rate: median(runs.slice(1).map((run) => run.events / run.caughtUpSeconds)),
      cpu: median(runs.slice(1).map((run) => (run.cpuSeconds * 1e6) / run.events)),
    }
  }
  const own = await withStore((directory) => CratonStore.start(directory, ''), measure)
  const peer = await withStore(
    (directory) => PostgresStore.start(directory, { isOneCategory: false }),
    measure,
  )
  const compare = (key: 'rate' | 'cpu'): string =>
    `${(own[key] / peer[key]).toFixed(2)} × (${own[key].toFixed(0)} against ${peer[key].toFixed(0)})`
  print('events/s until they are in the table, with a server, against Message DB', compare('rate'))
  print('µs of CPU per event, with a server, against Message DB', compare('cpu'))
}

async function askInTurn(store: CratonStore, tenants: number, rounds: number): Promise<void> {
  const { client } = store
  const ask = (id: number): Promise<unknown> =>
    client.call('POST', `/v1/tenants/${id}/sql`, { sql: 'SELECT max(position) FROM events' })
  const ids = Array.from({ length: tenants }, (_, at) => at + 1)
  for (const id of ids.slice(1)) await client.call('POST', '/v1/tenants', { id, name: `shop${id}` })
  const unopened = ids.values()
  const open = async (): Promise<void> => {
    for (const id of unopened) await ask(id)
  }
  await Promise.all([open(), open()])
  for (const id of ids.slice(0, 50)) await ask(id)
  const before = store.cpuSeconds
  for (let round = 0; round < rounds; round += 1) for (const id of ids) await ask(id)
  const ms = ((store.cpuSeconds - before) * 1000) / tenants / rounds
  print(
    `CPU of a query when ${tenants} tenants are asked in turn (${store.name})`,
    `${ms.toFixed(0)} ms`,
  )
  print('memory of the node meanwhile', `${(store.residentBytes / 1e9).toFixed(2)} GB`)
}

async function size(store: CratonStore, directory: string): Promise<void> {
  const { client } = store
  const count = Number(values.events)
  await client.migrate('002_spent.sql', spent)
  let bytes = 0
  for (let from = 0; from < count; from += 1000) {
    const orders = Array.from({ length: 1000 }, (_, at) => orderOf(from + at, count / 10))
    for (const order of orders) bytes += JSON.stringify(order).length + 1
    await client.append({
      events: orders.map((data) => ({ subject: data.customer, type: 'Ordered', data })),
    })
  }
  await client.sql(byKey)
  const used = (part: string): number =>
    Number.parseInt(
      execFileSync('du', ['-sk', path.join(directory, 'craton', part)], { encoding: 'utf8' }),
    ) / 1024
  const shares = ['log', 'wal', 'meta', 'projections'].map(
    (part) => `${part} ${used(part).toFixed(0)}`,
  )
  const input = bytes / 2 ** 20
  print(
    `disk for ${input.toFixed(0)} MB of events, embedded`,
    `${(used('.') / input).toFixed(1)} × (${shares.join(', ')} MB)`,
  )

  const { job } = await client.erase('customer-9')
  let slowestMs = 0
  for (let state = ''; state !== 'done';) {
    await sleep(100)
    ;({ state } = await client.call<{ state: string }>('GET', `/v1/jobs/${job}`))
    const startMs = performance.now()
    await client.sql(byKey)
    slowestMs = Math.max(slowestMs, performance.now() - startMs)
  }
  print(
    `slowest read by key during an erasure among ${count} events, embedded`,
    `${(slowestMs / 1000).toFixed(2)} s`,
  )
}

function orderOf(order: number, customers: number): { customer: string } & Record<string, unknown> {
  return {
    customer: `customer-${order % customers}`,
    order,
    cents: (order * 37) % 9999,
    sku: `SKU-${order % 700}`,
    city: 'Rotterdam',
    note: 'leave at the front desk',
  }
}

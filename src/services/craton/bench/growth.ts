// Whether cost follows the request: `node dist/bench/growth.js [PART…]`, where a part is ids, feeds, reads, appends or operations.
// `appends` compares with the built checkout in RELEASE_CHECKOUT, and `operations` needs Debian's postgresql-15.
import { execFile } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { dayOf, keys } from '../core/state.js'
import { StateStore } from '../store/state-store.js'
import { binDirectory, CratonStore } from './craton.js'
import { withStore } from './load.js'

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { events: { type: 'string', default: '1000000' } },
})
const usageHook = `data:text/javascript,process.on('exit', () => console.error(JSON.stringify(process.resourceUsage())))`
const spent = `CREATE TABLE spent (customer text PRIMARY KEY, cents bigint);
CREATE RULE spent AS ON INSERT TO events WHERE NEW.type = 'Ordered' DO ALSO INSERT INTO spent VALUES (NEW.stream, (NEW.data->>'cents')::int)
  ON CONFLICT (customer) DO UPDATE SET cents = spent.cents + excluded.cents`

const bare = (directory: string): Promise<CratonStore> => CratonStore.startBare(directory)
const parts = new Map<string, () => Promise<void>>([
  ['ids', ids],
  ['feeds', () => withStore(bare, feeds)],
  ['reads', () => withStore(bare, reads)],
  ['appends', () => withStore(bare, appends)],
  ['operations', () => withStore((directory) => CratonStore.startBare(directory, ''), operations)],
])

for (const name of positionals.length > 0 ? positionals : parts.keys()) {
  const part = parts.get(name)
  if (part === undefined)
    throw new Error(`unknown part ${name}; use ${[...parts.keys()].join(', ')}`)
  await part()
}

function print(what: string, result: string): void {
  console.log(`| ${what} | ${result} |`)
}

/** The ids are written straight into the state, since appending ten million events takes half an hour. */
async function ids(): Promise<void> {
  for (const count of [1e6, 1e7]) {
    const start = async (directory: string): Promise<CratonStore> => {
      const store = await bare(directory)
      await fill(store, 0, 100).finally(() => store.stop())
      const state = await StateStore.open(path.join(directory, 'craton/meta/state'))
      const day = dayOf(new Date().toISOString())
      for (let id = 0; id < count; id += 1) {
        state.put(
          keys.event(day, 1, String(id).padStart(22, '0')),
          `{"position":${id % 100},"version":1}`,
        )
        if (id % 10_000 === 0) await state.flush()
      }
      await state.flush()
      await state.close()
      return bare(directory)
    }
    await withStore(start, async (_store, directory) => {
      print(
        `backup of ${count} ids`,
        await run(directory, 'craton-backup snapshot --data-dir craton --output all.tar.gz'),
      )
      print(
        `restore of ${count} ids`,
        await run(directory, 'craton-restore --source all.tar.gz --data-dir restored'),
      )
    })
  }
}

async function feeds(store: CratonStore): Promise<void> {
  const { client } = store
  const append = () => client.append({ events: [{ subject: 'cart', type: 'Added' }] })
  await client.call('POST', '/v1/tenants', { id: 2, name: 'other' })
  await cpuMs(store, 1000, append)
  const alone = await cpuMs(store, 1000, append)
  for (let order = 0; order < 250; order += 1) {
    for (const filter of [
      '2/events?stream',
      '1/events?stream',
      '1/events?type',
      '1/events?stream_prefix',
    ]) {
      const { body } = await client.request(
        'GET',
        `/v1/tenants/${filter}=user-${order}&after=2000`,
        undefined,
        { follow: true },
      )
      body.resume()
    }
  }
  print(
    'ms of CPU for an append beside 1,000 idle feeds, against none',
    ratio(await cpuMs(store, 1000, append), alone),
  )
}

async function reads(store: CratonStore): Promise<void> {
  const { client } = store
  const measure = async (): Promise<[number, number]> => {
    const quiet = () => client.call('GET', '/v1/tenants/2/events')
    const rare = () => client.read({ type: 'Refunded' })
    await cpuMs(store, 500, () => Promise.all([quiet(), rare()]))
    return [await cpuMs(store, 500, quiet), await cpuMs(store, 500, rare)]
  }
  await client.call('POST', '/v1/tenants', { id: 2, name: 'quiet' })
  await client.append({ events: [{ subject: 'cart', type: 'Refunded' }] })
  await fill(store, 0, 20_000)
  const small = await measure()
  await fill(store, 20_000, 200_000)
  const large = await measure()
  print(
    'ms of CPU to read a quiet tenant, 200,000 events against 20,000',
    ratio(large[0], small[0]),
  )
  print('… a rare type', ratio(large[1], small[1]))
}

async function appends(store: CratonStore): Promise<void> {
  const checkout = process.env['RELEASE_CHECKOUT']
  if (checkout === undefined) {
    print('CPU of an append against an earlier release', 'skipped: RELEASE_CHECKOUT is not set')
    return
  }
  const bin = path.join(checkout, 'src/services/craton/bin')
  const count = 60_000
  const measure = async (each: CratonStore): Promise<number> =>
    ((await cpuMs(each, 1, () => fill(each, 0, count))) * 1000) / count
  await withStore(
    (directory) => CratonStore.startBare(directory, null, bin),
    async (earlier) => {
      const costs = await Promise.all([measure(store), measure(earlier)])
      print('µs of CPU per appended event, against the earlier release', ratio(...costs))
    },
  )
}

async function operations(store: CratonStore, directory: string): Promise<void> {
  const admin = `craton-admin -s ${store.endpoint}`
  const ship = 'craton-backup stream --source craton/log --destination shipped --once'
  const step = async (command: string): Promise<void> => {
    const before = store.cpuSeconds
    const usage = await run(directory, command)
    print(
      command,
      `${usage}; servers ${(store.cpuSeconds - before).toFixed(1)} s, node's peak ${store.peakMegabytes} MB`,
    )
  }
  await store.client.migrate('spent', spent)
  await fill(store, 0, Number(values.events))
  await store.client.sql('SELECT 1')
  await step(`${admin} cluster status`)
  await step(ship)
  const sinceMs = Date.now()
  await step(`${admin} append newcomer Joined`)
  await step(ship)
  print(
    'bytes that stream ships for one event',
    String(bytesWritten(path.join(directory, 'shipped'), sinceMs)),
  )
  for (const command of [
    'craton-backup snapshot --data-dir craton --output all.tar.gz',
    `${admin} erase customer-9 --yes`,
    'craton-backup forget --data-dir craton all.keys shipped',
    'craton-restore --source shipped --data-dir restored',
    'craton-admin log verify --data-dir restored',
    ...[
      'log repair',
      'metrics',
      'projection status',
      'keys rewrap',
      'cluster finalize',
      'diagnostics export --output report.tar.gz',
      'projection rebuild --projection spent',
    ].map((words) => `${admin} ${words}`),
  ])
    await step(command)
}

/** Appends orders in batches of 100, twenty for each customer. */
async function fill({ client }: CratonStore, from: number, to: number): Promise<void> {
  let next = from
  const order = () => {
    const number = next++
    const data = { order: number, cents: (number * 37) % 9999, note: 'leave at the front desk' }
    return { subject: `customer-${number % Math.ceil(to / 20)}`, type: 'Ordered', data }
  }
  const write = async (): Promise<void> => {
    while (next < to) await client.append({ events: Array.from({ length: 100 }, order) })
  }
  await Promise.all(Array.from({ length: 8 }, write))
}

async function cpuMs(
  store: CratonStore,
  count: number,
  call: () => Promise<unknown>,
): Promise<number> {
  const before = store.cpuSeconds
  for (let round = 0; round < count; round += 1) await call()
  return ((store.cpuSeconds - before) * 1000) / count
}

/** @returns the command's CPU time and peak memory. */
async function run(directory: string, command: string): Promise<string> {
  const [name = '', ...words] = command.split(' ')
  const args = ['--import', usageHook, path.join(binDirectory, `${name}.mjs`), ...words]
  const { stderr } = await promisify(execFile)(process.execPath, args, { cwd: directory })
  const usage = JSON.parse(stderr.trim().split('\n').at(-1) ?? '') as NodeJS.ResourceUsage
  return `${((usage.userCPUTime + usage.systemCPUTime) / 1e6).toFixed(1)} s, ${Math.round(usage.maxRSS / 1024)} MB`
}

function bytesWritten(folder: string, sinceMs: number): number {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map((name) => statSync(path.join(folder, name)))
    .reduce((sum, file) => sum + (file.isFile() && file.mtimeMs >= sinceMs ? file.size : 0), 0)
}

function ratio(value: number, base: number): string {
  return `${(value / base).toFixed(2)} × (${value.toFixed(2)} against ${base.toFixed(2)})`
}

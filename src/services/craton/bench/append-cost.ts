// The CPU time that a server spends on an event, without tables: `node dist/bench/append-cost.js [ROUNDS]`. It compares craton with
// inserts into Debian's postgresql-15, and with the built checkout in RELEASE_CHECKOUT if that is set.
import { randomUUID } from 'node:crypto'
import path from 'node:path'
import pg from 'pg'
import { binDirectory, CratonStore } from './craton.js'
import { median, withStore } from './load.js'
import { pidOf, startPostgres, stopPostgres } from './postgres.js'
import { cpuSecondsOf } from './processes.js'

type Event = Readonly<{ id: string; subject: string; type: string; data: object }>

interface Server {
  append(events: Event[]): Promise<unknown>
  cpuSeconds(): number
  stop(): Promise<void>
}

const rounds = Number(process.argv[2] ?? 3)
const batchEvents = 100
/** The systems take turns, so that a change in the machine's speed affects all alike. */
const sliceEvents = 10_000
const streamCount = 1000
const clientCount = 4
/** The first phase includes the compiler's work, and creates the streams with their keys. */
const phases = [
  { name: 'first 20,000', eventCount: 20_000 },
  { name: 'next 100,000', eventCount: 100_000 },
]

/** Like craton, the table refuses a repeated id, and can be read by position and by stream. */
const schema = `CREATE TABLE events (position bigserial PRIMARY KEY, id text UNIQUE, subject text, type text, data jsonb);
CREATE INDEX ON events (subject, position)`
const insert = `INSERT INTO events (id, subject, type, data)
SELECT * FROM jsonb_to_recordset($1) AS given (id text, subject text, type text, data jsonb)`

const systems = new Map<string, (directory: string) => Promise<Server>>([
  ['craton', (directory) => startCraton(directory, binDirectory)],
  ['PostgreSQL', startTable],
])
const checkout = process.env['RELEASE_CHECKOUT']
if (checkout !== undefined) {
  const bin = path.join(checkout, 'src/services/craton/bin')
  systems.set('earlier craton', (directory) => startCraton(directory, bin))
}

const costs = new Map<string, number[]>()
for (let round = 0; round < rounds; round++) await runRound(new Map())
console.log(`µs of CPU per event, in batches of ${batchEvents}: median (range) of ${rounds} rounds`)
for (const [key, values] of costs) {
  const range = [Math.min(...values), Math.max(...values)].map((value) => value.toFixed(1))
  console.log(`${key}  ${median(values).toFixed(1)} (${range.join('–')})`)
}

/** Starts the systems that are not running yet, and measures all of them. */
async function runRound(running: ReadonlyMap<string, Server>): Promise<void> {
  const next = [...systems][running.size]
  if (next !== undefined) {
    const [system, start] = next
    return withStore(start, (server) => runRound(new Map(running).set(system, server)))
  }
  for (const { name, eventCount } of phases) {
    const starts = Array.from(running, ([system, server]) => ({
      key: `${system.padEnd(16)}${name}`,
      server,
      cpuSeconds: server.cpuSeconds(),
    }))
    for (let first = 0; first < eventCount; first += sliceEvents)
      for (const server of running.values()) await sendSlice(server, first)
    for (const { key, server, cpuSeconds } of starts) {
      const microseconds = ((server.cpuSeconds() - cpuSeconds) * 1e6) / eventCount
      costs.set(key, [...(costs.get(key) ?? []), microseconds])
    }
  }
}

async function sendSlice(server: Server, first: number): Promise<void> {
  let next = first
  const client = async (): Promise<void> => {
    while (next < first + sliceEvents)
      await server.append(Array.from({ length: batchEvents }, () => eventOf(next++)))
  }
  await Promise.all(Array.from({ length: clientCount }, client))
}

/** About 190 bytes as JSON. */
function eventOf(number: number): Event {
  return {
    id: randomUUID(),
    subject: `customer-${number % streamCount}`,
    type: 'OrderPlaced',
    data: {
      order: number,
      cents: number % 9973,
      currency: 'EUR',
      note: 'leave it with the neighbours, please',
    },
  }
}

async function startCraton(directory: string, bin: string): Promise<Server> {
  const store = await CratonStore.startBare(directory, null, bin)
  return {
    append: (events) => store.client.append({ events }),
    cpuSeconds: () => store.cpuSeconds,
    stop: () => store.stop(),
  }
}

async function startTable(directory: string): Promise<Server> {
  const folder = await startPostgres(directory)
  const pid = await pidOf(folder)
  const pool = new pg.Pool({ host: folder, user: 'postgres', max: clientCount })
  await pool.query(schema)
  return {
    append: (events) =>
      pool.query({ name: 'insert', text: insert, values: [JSON.stringify(events)] }),
    cpuSeconds: () => cpuSecondsOf(pid),
    stop: async () => {
      await pool.end()
      await stopPostgres(folder)
    },
  }
}

// What an event costs, in processor time of all threads: `npm run bench:ceptra -- [engine] [log] [http] [backtest] [lanes] [series] [rules]`.
import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import { diskTmpdir } from 'clustor/service'
import { CeptraClient } from '../client.js'
import { currentFlags } from '../engine/installed.js'
import type { EventsAnswer } from '../engine/partition.js'
import { Partition } from '../engine/partition.js'
import { resultOf, send } from '../http-request.js'
import { Ceptra } from '../node/ceptra.js'
import type { Services } from '../node/services.js'
import { SystemLog } from '../telemetry/system-log.js'
import { compareBacktest } from './backtest.js'
import { compareRuleCounts } from './rules.js'
import { compareSizes } from './scaling.js'
import { bundle, makeLine } from './workload.js'

/** Sends the lines of one request. */
type Append = (lines: string, position: number) => EventsAnswer | Promise<EventsAnswer>

const events = 300_000
const perRequest = 500
const senderCount = 8

const parts: Readonly<Record<string, () => Promise<string>>> = {
  engine: () => measure(engineAlone(), makeBodies()),
  log: () =>
    withNode(
      ({ partitions }) =>
        async (lines) =>
          (await partitions.get('p0').propose<EventsAnswer>('events', `\n${lines}`)).answer,
    ),
  http: () =>
    withNode(({ url }) => async (body) => {
      const headers = { 'content-type': 'application/x-ndjson' }
      return resultOf(
        await send(`${url}/append`, { method: 'POST', headers, body }),
      ) as EventsAnswer
    }),
  lanes: () => Promise.resolve(compareSizes('lanes')),
  series: () => Promise.resolve(compareSizes('series')),
  rules: () => Promise.resolve(compareRuleCounts()),
  backtest: async () => {
    const { ceptra, prometheus } = await compareBacktest()
    return `${ceptra.toFixed(2)} s beside ${prometheus.toFixed(2)} s of Prometheus' query_range: ${(ceptra / prometheus).toFixed(2)} of it`
  },
}

const named = process.argv.slice(2)
for (const name of named.length > 0 ? named : Object.keys(parts)) {
  const part = parts[name]
  if (part === undefined) throw new Error(`${name} is not one of ${Object.keys(parts).join(', ')}`)
  console.log(`${name}: ${await part()}`)
}

function makeBodies(): string[] {
  return Array.from({ length: events / perRequest }, (_, request) =>
    Array.from({ length: perRequest }, (__, line) => makeLine(request * perRequest + line)).join(
      '\n',
    ),
  )
}

async function measure(append: Append, bodies: readonly string[]): Promise<string> {
  const requests = bodies.entries()
  const sender = async (): Promise<void> => {
    for (const [position, lines] of requests) {
      const { accepted, late } = await append(lines, position)
      if (accepted - late.length !== perRequest) throw new Error('events were not counted')
    }
  }
  const before = process.cpuUsage()
  await Promise.all(Array.from({ length: senderCount }, sender))
  const { user, system } = process.cpuUsage(before)
  const microseconds = (user + system) / events
  return `${Math.round(1e6 / microseconds).toLocaleString('en')} events/s a core (${microseconds.toFixed(2)} µs an event)`
}

function engineAlone(): Append {
  const partition = new Partition('p0')
  partition.apply(
    {
      kind: 'define',
      leaderMs: 1,
      body: JSON.stringify({ text: bundle, from: 2, ...currentFlags }),
    },
    1,
  )
  partition.apply({ kind: 'activate', leaderMs: 1, body: 'bench' }, 2)
  return (lines, position) => {
    const leaderMs = 1_700_000_000_000 + Math.floor((position * perRequest) / 100)
    return partition.apply(
      { kind: 'events', leaderMs, body: `\n${lines}` },
      position + 3,
    ) as EventsAnswer
  }
}

/** One node with strict durability. */
async function withNode(appendTo: (services: Services) => Append): Promise<string> {
  // This can block the thread for seconds, after which the node would close the idle connection that the first request reuses.
  const bodies = makeBodies()
  const dataDir = await mkdtemp(path.join(diskTmpdir(), 'ceptra-bench-'))
  const addresses = { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' }
  const ceptra = await Ceptra.open({
    node: { cluster: 'bench', nodeId: 'n1', dataDir, ...addresses },
    ...{ partitionCount: 1, adminBind: '127.0.0.1:0', feeds: null },
    systemLog: new SystemLog(console.error),
  })
  try {
    await ceptra.started()
    await new CeptraClient([ceptra.services.url]).define(bundle)
    return await measure(appendTo(ceptra.services), bodies)
  } finally {
    await ceptra.close()
    await rm(dataDir, { recursive: true, force: true })
  }
}

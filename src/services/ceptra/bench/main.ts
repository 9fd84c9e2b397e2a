// What an event costs, in processor time: `node dist/bench/main.js [events]`.
import { existsSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { CeptraClient } from '../client.js'
import { Partition } from '../engine/partition.js'
import { Ceptra } from '../node/ceptra.js'
import { SystemLog } from '../telemetry/system-log.js'
import { compareBacktest } from './backtest.js'
import { bundle, makeLine } from './workload.js'

Error.stackTraceLimit = 0

const events = Number(process.argv[2] ?? 300_000)
const perRequest = 500

const requests = Array.from({ length: events / perRequest }, (_, request) =>
  Array.from({ length: perRequest }, (__, line) => makeLine(request * perRequest + line)),
)

report('the engine alone', engineAlone())
report('with the log: one node, strict durability, HTTP and its client', await withLog())
if (existsSync('/usr/bin/prometheus')) {
  const { ceptra, prometheus } = await compareBacktest()
  console.log(
    `backtest of a day, 200,000 events and ten rules: ${ceptra.toFixed(1)} s of processor time; query_range of Prometheus for the same queries: ${prometheus.toFixed(1)} s`,
  )
} else console.log('backtest: not compared, install prometheus')

function report(name: string, processorMs: number): void {
  const perSecond = Math.round((events / processorMs) * 1000)
  const microseconds = ((processorMs * 1000) / events).toFixed(2)
  console.log(
    `${name}: ${perSecond.toLocaleString('en')} events/s a core (${microseconds} µs an event)`,
  )
}

function engineAlone(): number {
  const bodies = requests.map((lines) => `\n${lines.join('\n')}`)
  const partition = new Partition('p0')
  const define = {
    kind: 'define',
    leaderMs: 1,
    body: JSON.stringify({ text: bundle, from: 2 }),
  } as const
  partition.apply(define, 1)
  partition.apply({ kind: 'activate', leaderMs: 1, body: 'bench' }, 2)
  return processorMs(() => {
    for (const [position, body] of bodies.entries()) {
      const leaderMs = 1_700_000_000_000 + Math.floor((position * perRequest) / 100)
      partition.apply({ kind: 'events', leaderMs, body }, position + 3)
    }
  })
}

async function withLog(): Promise<number> {
  const dataDir = await mkdtemp(path.join(tmpdir(), 'ceptra-bench-'))
  const addresses = { listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' }
  const ceptra = await Ceptra.open({
    node: { cluster: 'bench', nodeId: 'n1', dataDir, ...addresses },
    ...{ partitionCount: 1, adminBind: '127.0.0.1:0', feeds: null },
    systemLog: new SystemLog(console.error),
  })
  try {
    await ceptra.started()
    const client = new CeptraClient([ceptra.services.url])
    await client.define(bundle)
    const before = process.cpuUsage()
    let next = 0
    const worker = async (): Promise<void> => {
      for (let lines = requests[next++]; lines !== undefined; lines = requests[next++]) {
        const { accepted, late } = await client.append(lines)
        if (accepted - late.length !== lines.length) throw new Error('events were not counted')
      }
    }
    await Promise.all(Array.from({ length: 8 }, worker))
    const { user, system } = process.cpuUsage(before)
    return (user + system) / 1000
  } finally {
    await ceptra.close()
    await rm(dataDir, { recursive: true, force: true })
  }
}

function processorMs(run: () => void): number {
  const before = process.cpuUsage()
  run()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000
}

/** One node of `clustor bench sql`, with default options. It answers each message of its parent with a `Reading`. */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { KeyRing, Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { banks } from './bank.js'
import type { BankName } from './bank.js'

export interface Reading {
  readonly cpuUs: number
  /** Since the previous reading. */
  readonly stallMs: number
  readonly residentBytes: number
  readonly term: number
}

const resolutionMs = 10

process.on('disconnect', () => process.exit())
const [name, options = '{}', key = ''] = process.argv.slice(2)
const bank = banks[name as BankName]
const epochs = { 1: Buffer.from(key, 'hex') }
const node = await Node.open({
  ...(JSON.parse(options) as NodeOptions),
  ...(key !== '' && {
    keys: KeyRing.fromBytes({ dek: epochs, mac: epochs, activeDek: 1, activeMac: 1 }),
  }),
  machines: { bank },
})
await node.replicate('default', bank, { timeoutMs: 120_000 })
const delay = monitorEventLoopDelay({ resolution: resolutionMs })
delay.enable()

function report(): void {
  const { user, system } = process.cpuUsage()
  process.send?.({
    cpuUs: user + system,
    stallMs: delay.max / 1e6,
    residentBytes: process.memoryUsage.rss(),
    term: node.partition('default')?.status().term ?? 0,
  } satisfies Reading)
  delay.reset()
}

process.on('message', report)
report()

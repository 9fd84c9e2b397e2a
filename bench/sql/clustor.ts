/** The callers of three nodes, in this process. */
import { randomBytes } from 'node:crypto'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { Client } from '../../src/client.js'
import type { MachineHandle } from '../../src/client.js'
import { libsql, sqlClient } from '../../src/sqlite.js'
import { deviceWrittenBytes } from '../append/counters.js'
import { runClosedLoop } from '../cluster/closed-loop.js'
import { sumOf } from './applications.js'
import type { ShopResult } from './applications.js'
import { banks, connect, drawPayment } from './bank.js'
import type { BankName, Rows } from './bank.js'
import { whileEvicting } from './eviction.js'
import { payThroughLibsql } from './libraries.js'
import type { Reading } from './member.js'
import { BankNodes } from './nodes.js'
import { shopSchema } from './shop.js'
import { accountsPerBranch, isLibraryLoad, isShopLoad, tellersPerBranch } from './system.js'
import type { Load, Sample, SqlSystem, SystemSettings } from './system.js'

type Bank = MachineHandle<(typeof banks)[BankName]>

type Figure = Exclude<keyof Reading, 'leads'>

/** `encrypted` is `database` on nodes with keys. */
export type Definition = BankName | 'encrypted'

const fillCount = 5_000
/** Long enough for an idle database to write its checkpoint. */
export const idleMs = 4_000

/** The program of a node in another checkout. */
export const memberIn = (checkout: string): URL =>
  pathToFileURL(path.resolve(checkout, 'dist/bench/sql/member.js'))

const programOf = (checkout: string | undefined): string | undefined =>
  checkout === undefined ? undefined : memberIn(checkout).href

export async function startClustor(kind: Definition, settings: SystemSettings): Promise<SqlSystem> {
  const name = kind === 'encrypted' ? 'database' : kind
  const key = kind === 'encrypted' ? randomBytes(32).toString('hex') : ''
  const version = name === 'memory' ? 'in memory' : sqliteVersion()
  const nodes = await BankNodes.prepare(name, key, settings.directory)
  let client: Client | undefined
  const stop = async (): Promise<void> => {
    await client?.close()
    await nodes.kill()
  }
  try {
    await nodes.start(programOf(settings.checkout))
    client = await Client.connect({ endpoints: nodes.endpoints })
    const bank = await client.machine('default', banks[name])
    await fill(bank, settings)
    if (settings.hasShop) await sqlClient(bank).executeMultiple(shopSchema('sqlite'))
    return {
      version,
      measure: (load) => measure(bank, nodes, { ...settings, ...load }),
      measureRestart: (load) => measureRestart(bank, nodes, { ...settings, ...load }),
      [Symbol.asyncDispose]: stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}

function sqliteVersion(): string {
  const connection = connect(':memory:')
  const { version } = connection.prepare('SELECT sqlite_version() AS version').get() as {
    version: string
  }
  connection.close()
  return `SQLite ${version} in ${'pragma' in connection ? 'better-sqlite3' : 'node:sqlite'}`
}

async function fill({ commands }: Bank, { scale, signal }: SystemSettings): Promise<void> {
  const perBranch = { accounts: accountsPerBranch, tellers: tellersPerBranch, branches: 1 }
  for (const table of Object.keys(perBranch) as Rows['table'][]) {
    const total = scale * perBranch[table]
    for (let from = 0; from < total; from += fillCount) {
      await commands.fill(
        { table, from, count: Math.min(fillCount, total - from) },
        { signal, timeoutMs: 60_000 },
      )
    }
  }
}

function runClients(
  bank: Bank,
  nodes: BankNodes,
  settings: Load & SystemSettings,
): Promise<ShopResult[]> {
  const { load, clients, seconds, scale, signal } = settings
  if (isShopLoad(load)) return nodes.runShop({ load, clients, seconds, warmUpSeconds: 0 })
  const pay = isLibraryLoad(load) ? payThroughLibsql(load, libsql(bank)) : bank.commands.pay
  const request = (): Promise<unknown> => {
    const payment = drawPayment(scale, load !== 'update')
    return load === 'select' ? bank.queries.balance(payment.aid) : pay(payment)
  }
  const loop = { clients, warmUpMs: 0, measuredMs: 1000 * seconds, request, signal }
  return Promise.all([runClosedLoop({ ...loop, onMeasured: () => undefined })])
}

async function measure(
  bank: Bank,
  bankNodes: BankNodes,
  settings: Load & SystemSettings,
): Promise<Sample> {
  // A process's own counter includes the whole page-cache folio of each small write.
  const diskBytes = (): number => deviceWrittenBytes(settings.directory) ?? NaN
  const [bytesBefore, callsBefore] = [diskBytes(), bankNodes.countWriteCalls()]
  const before = await bankNodes.read()
  const waitsBefore = bankNodes.countWaits()
  const run = (): Promise<ShopResult[]> => runClients(bank, bankNodes, settings)
  const isUncached = settings.load === 'uncached'
  const result = sumOf(await (isUncached ? whileEvicting(settings.directory, run) : run()))
  const after = await bankNodes.read()
  const leader = after.findIndex(({ leads }) => leads)
  const waits = (bankNodes.countWaits()[leader] ?? NaN) - (waitsBefore[leader] ?? NaN)
  const most = (readings: Reading[], field: Figure): number =>
    Math.max(...readings.map((reading) => reading[field]))
  const perTransaction = (field: Figure): number =>
    after.reduce((sum, reading, at) => sum + reading[field] - (before[at]?.[field] ?? 0), 0) /
    result.operations
  const nodes = {
    p99Ms: result.p99Us / 1000,
    cpuUs: perTransaction('cpuUs'),
    writtenBytes: (diskBytes() - bytesBefore) / result.operations,
    writeCalls: (bankNodes.countWriteCalls() - callsBefore) / result.operations,
    leaderWaits: waits / result.operations,
    stallMs: most(after, 'stallMs'),
    residentBytes: most(after, 'residentBytes'),
    elections: most(after, 'term') - most(before, 'term'),
  }
  return { perSecond: result.perSecond, nodes }
}

/** The load begins after a checkpoint, so the nodes have to replay all of it, up to the ten seconds after which the next one begins. */
async function measureRestart(
  bank: Bank,
  nodes: BankNodes,
  { clients, seconds, scale, signal, checkout }: Omit<Load, 'load'> & SystemSettings,
): Promise<number> {
  const pay = (): Promise<unknown> => bank.commands.pay(drawPayment(scale), { timeoutMs: 120_000 })
  const restart = async (): Promise<number> => {
    await pause(1000 * seconds, undefined, { signal })
    const startMs = performance.now()
    await nodes.kill()
    await Promise.all([nodes.start(programOf(checkout)), pay()])
    return (performance.now() - startMs) / 1000
  }
  await pause(idleMs, undefined, { signal })
  const loop = { clients, warmUpMs: 0, measuredMs: 1000 * seconds, signal }
  const [restartSeconds] = await Promise.all([
    restart(),
    runClosedLoop({ ...loop, request: pay, onMeasured: () => undefined }),
  ])
  return restartSeconds
}

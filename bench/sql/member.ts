/** One node of `clustor bench sql`, with default options. It answers each message of its parent with a `Reading`, or a `ShopOrder`
 *  with a `ShopResult`. */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { KeyRing, Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { libsql, prismaAdapter, sqlClient } from '../../src/sqlite.js'
import { answerShopOrder } from './applications.js'
import type { ShopOrder, ShopRequest } from './applications.js'
import { banks } from './bank.js'
import type { BankName } from './bank.js'
import { loadPackage } from './libraries.js'
import { prismaPurchase } from './prisma.js'
import { shopRequests } from './shop.js'
import type { ShopDatabase } from './shop.js'
import type { DrizzleLoad, ShopLoad } from './system.js'

export interface Reading {
  readonly cpuUs: number
  /** Since the previous reading. */
  readonly stallMs: number
  readonly residentBytes: number
  readonly term: number
  readonly leads: boolean
}

const resolutionMs = 10
const staleMs = 100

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
const handle = await node.replicate('default', bank, { timeoutMs: 120_000 })
const delay = monitorEventLoopDelay({ resolution: resolutionMs })
delay.enable()

function report(): void {
  const { user, system } = process.cpuUsage()
  const { term = 0, role } = node.partition('default')?.status() ?? {}
  process.send?.({
    cpuUs: user + system,
    stallMs: delay.max / 1e6,
    residentBytes: process.memoryUsage.rss(),
    term,
    leads: role === 'leader',
  } satisfies Reading)
  delay.reset()
}

function clientFor(load: DrizzleLoad): object {
  if (load !== 'orm-libsql' && load !== 'orm-leader')
    return sqlClient(handle, load === 'orm-stale' ? { staleMs } : {})
  const config = libsql(handle, load === 'orm-leader' ? { localTransactions: false } : {})
  return loadPackage('@libsql/client/http').createClient(config)
}

function prepare(load: ShopLoad): ShopRequest {
  if (load === 'prisma') return prismaPurchase('sqlite', prismaAdapter(handle))
  const db = loadPackage('drizzle-orm/libsql/http').drizzle({ client: clientFor(load) })
  return shopRequests('sqlite', db as unknown as ShopDatabase)[load]
}

process.on('message', (order: ShopOrder | 'read') => {
  if (order === 'read') report()
  else answerShopOrder(prepare, order)
})
report()

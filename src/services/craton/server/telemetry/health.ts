import { access, constants, statfs } from 'node:fs/promises'
import { totalmem } from 'node:os'
import type { Health } from 'clustor/admin'
import type { Config } from '../config/config.js'
import type { Databases } from '../tables/databases.js'

const connectionsMany = 900
/** The share of the memory that this process may take. */
const memoryHigh = 0.9
const diskLow = 0.1
const diskFull = 0.02

/** What must be well for this node, beside what the engine looks at. */
export function healthChecks(
  { storage }: Config,
  connections: () => Promise<number>,
  databases: Databases,
): Readonly<Record<string, () => Health | Promise<Health>>> {
  return {
    disk: async () => {
      const { bavail, blocks } = await statfs(storage.data_dir)
      const free = bavail / blocks
      const message = `${Math.round(free * 100)} % of the disk of ${storage.data_dir} are free`
      if (free < diskFull) return { status: 'unhealthy', message }
      return free < diskLow ? { status: 'degraded', message } : { status: 'ok' }
    },
    memory: () => {
      const share =
        process.memoryUsage.rss() / Math.min(process.constrainedMemory() || Infinity, totalmem())
      const message = `${Math.round(share * 100)} % of the memory are used by the server`
      return share > memoryHigh ? { status: 'degraded', message } : { status: 'ok' }
    },
    connections: async () => {
      const open = await connections()
      return open > connectionsMany
        ? { status: 'degraded', message: `${open} connections are open` }
        : { status: 'ok' }
    },
    data_dir: async () => {
      await access(storage.data_dir, constants.W_OK)
      return { status: 'ok' }
    },
    migrations: () => {
      const failed = databases
        .failedMigrations()
        .flatMap(({ tenant, names }) => names.map((name) => `${name} of tenant ${tenant}`))
      return failed.length === 0
        ? { status: 'ok' }
        : { status: 'degraded', message: `failed on this node: ${failed.join(', ')}` }
    },
    projections: () => {
      const { fault } = databases.backend
      if (fault !== null) return { status: 'degraded', message: fault }
      const failed = databases
        .opened()
        .flatMap(({ tenant, failed: tables }) =>
          tables.map((table) => `${table} of tenant ${tenant}`),
        )
      return failed.length === 0
        ? { status: 'ok' }
        : { status: 'degraded', message: `stopped at an event: ${failed.join(', ')}` }
    },
  }
}

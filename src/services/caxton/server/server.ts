import { rename } from 'node:fs/promises'
import path from 'node:path'
import { runNode } from 'clustor'
import { DiskRecovery } from 'clustor/service'
import { apiRoutes } from '../api/routes.js'
import type { Config } from '../config/config.js'
import { readDiscovery } from '../config/discovery.js'
import { assertTrust } from '../config/trust.js'
import { Host } from '../host/host.js'
import { createMetrics } from '../observe/metrics.js'
import { beginDuties } from './duties.js'
import { standbyOf } from './standby.js'

/** Runs a node until `stopped`. It opens again after a standby, a rebuild, a disk error, or a forced recovery of the others. */
export async function runServer(
  config: Config,
  { bootstrap, stopped }: { readonly bootstrap: boolean; readonly stopped: Promise<'drain'> },
): Promise<void> {
  const { values } = config
  assertTrust(values)
  const directory = path.resolve(values['node.data_dir'])
  const dataDir = path.join(directory, 'raft')
  let isFirst = true
  const recovery = new DiskRecovery({
    onRestart: ({ code, message }, delayMs) => {
      console.error(`${code}: ${message}; the node opens again in ${Math.round(delayMs)} ms`)
    },
  })
  const options = recovery.supervise({
    dataDir,
    stopped,
    onRejoin: ({ code, message }, aside) => {
      console.error(`${code}: ${message}; rejoining the cluster, the old log is in ${aside}`)
    },
    open: async (run) => {
      // A node that has set its log aside must never found a second cluster.
      const discovery = await readDiscovery(values, bootstrap && isFirst)
      isFirst = false
      const host: Host = new Host(config, discovery, {
        standBy: () => run.restart(standbyOf(host)),
        rebuild: () =>
          run.restart(() => rename(dataDir, path.join(directory, `damaged-${Date.now()}`))),
        watch: (node, partition) => recovery.watch(node, partition),
      })
      await host.open([apiRoutes(host)], createMetrics(host))
      let endDuties: (() => void) | undefined
      return {
        node: host.node,
        start: async () => {
          await host.start()
          endDuties = beginDuties(host)
          console.log(`${host.id} is listening on http://${host.listening}`)
        },
        close: () => {
          endDuties?.()
          return host.close()
        },
      }
    },
  })
  await runNode(options)
}

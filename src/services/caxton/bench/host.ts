import path from 'node:path'
import type { AdminRoutes } from 'clustor/admin'
import { Registry } from 'prom-client'
import { resolveConfig } from '../config/config.js'
import { Host } from '../host/host.js'

export const anyPort = '127.0.0.1:0'

/** A cluster of one in this process, with the default settings. */
export async function openHost(
  folder: string,
  routesOf: (host: Host) => readonly AdminRoutes[] = () => [],
): Promise<Host> {
  const config = resolveConfig(null, {
    'node.id': 'bench',
    'node.data_dir': path.join(folder, 'caxton'),
    'api.listen': anyPort,
    'metrics.listen': anyPort,
    'coordination.cluster.bind_addr': anyPort,
  })
  const life = { standBy: () => undefined, rebuild: () => undefined, watch: () => undefined }
  const host = new Host(config, { founders: {}, hasGrown: false, options: {} }, life)
  // A new cluster of one cannot have missed an emergency stop.
  host.emergencyCheck = 'current'
  await host.open(routesOf(host), new Registry())
  try {
    await host.start()
    return host
  } catch (error) {
    await host.close()
    throw error
  }
}

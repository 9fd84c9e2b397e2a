import { portOf } from '../address.js'
import type { CeptraOptions } from '../node/ceptra.js'
import { SystemLog } from '../telemetry/system-log.js'
import { clientAddressOf, readSettings } from './environment.js'
import { checkPorts, preflight } from './preflight.js'

/** How to open the node that an environment describes. Variables, files, directories and ports are looked at, in this order.
 *  @throws ERR_SETTING that names the variable. */
export async function optionsOf(
  environment: NodeJS.ProcessEnv,
  { standalone }: { standalone: boolean },
): Promise<CeptraOptions> {
  const settings = readSettings(environment, { standalone })
  const { cluster, nodeId } = await preflight(settings)
  await checkPorts(settings)
  const { adminBind, raftBind, advertiseHost, raftClient, feeds, partitionCount } = settings
  const { dataDir, walDir, snapshotDir, tls, backupTo, secretsDir } = settings
  const addresses = { ...settings.peers, [nodeId]: `${advertiseHost}:${portOf(raftBind)}` }
  const members = Object.entries(addresses).map(
    ([name, listen]) => [name, { listen, clientListen: clientAddressOf(listen) }] as const,
  )
  const node = {
    ...{ cluster, nodeId, dataDir, walDir, snapshotDir, tls },
    members: Object.fromEntries(members),
    listen: raftBind,
    clientListen: clientAddressOf(raftBind),
    ...settings.elections,
    connectTimeoutMs: raftClient.timeoutMs,
    unreachableFailures: raftClient.attempts,
    reconnectMsMin: raftClient.backoffMs,
    reconnectMsMax: Math.max(1_000, raftClient.backoffMs),
    ...(backupTo === null ? {} : { backupTo }),
  }
  const systemLog = new SystemLog((line) => process.stderr.write(`${line}\n`))
  return { node, partitionCount, adminBind, advertiseHost, secretsDir, feeds, systemLog }
}

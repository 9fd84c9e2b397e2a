import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { LocalCluster, probePorts } from 'clustor/service'
import type { LocalNode } from 'clustor/service'
import { parse, stringify } from 'yaml'
import { CaxtonError } from '../base/errors.js'
import { settings } from '../config/settings.js'

interface DevNode extends LocalNode {
  /** The URL of the node's API. */
  readonly api: string
}

export type DevCluster = LocalCluster<DevNode>

interface NodeAddresses {
  readonly name: string
  readonly api: string
  readonly cluster: string
  readonly metrics: string
}

interface PlanOptions {
  /** The script that each node runs. */
  readonly program?: string | undefined
  readonly electionTimeoutMs?: number | undefined
}

const defaultElectionMs = settings['coordination.cluster.election_timeout'].fallback
const defaultDetectionMs = settings['coordination.partition.detection_timeout'].fallback
const host = '127.0.0.1'
const commandPath = fileURLToPath(new URL('./main.js', import.meta.url))

/** Writes the configuration of three nodes on loopback, and starts none. The ports follow the usual ones if those are free. */
export async function planCluster(
  directory: string,
  apiPort: number,
  { program = commandPath, electionTimeoutMs = defaultElectionMs }: PlanOptions = {},
): Promise<DevCluster> {
  const addresses: NodeAddresses[] = []
  const taken = new Set<number>()
  for (const at of [0, 1, 2]) addresses.push(await addressesOf(directory, apiPort, at, taken))
  const members = Object.fromEntries(
    addresses.map(({ name, api, cluster }) => [name, { api, cluster }]),
  )
  const planned = addresses.map(async ({ name, api, cluster, metrics }) => {
    const dataDir = path.join(directory, name)
    const config = path.join(dataDir, 'config.yaml')
    await mkdir(dataDir, { recursive: true })
    const text = stringify({
      node: { id: name, data_dir: dataDir },
      api: { listen: api },
      metrics: { listen: metrics },
      coordination: {
        cluster: { name: 'dev', bind_addr: cluster, members, election_timeout: electionTimeoutMs },
        // An election must not look like a network partition.
        partition: {
          detection_timeout: Math.max(defaultDetectionMs, 2 * electionTimeoutMs + 2_000),
        },
      },
      hooks: { restart: 'kill -TERM {pid}' },
    })
    await writeFile(config, text)
    const args = [program, 'server', 'start', '--config', config, '--end-with-stdin']
    return { name, args, api: `http://${api}`, readyUrl: `http://${api}/readyz` }
  })
  const cluster: DevCluster = new LocalCluster({
    nodes: await Promise.all(planned),
    onLine: (name, line) => console.error(`${name}: ${line}`),
    // A node that ends in order is started again, as a service manager would do.
    onExit: (name, code) => {
      if (code === 0) cluster.start(name)
    },
  })
  return cluster
}

/** Starts the nodes that do not run, and resolves when all have a leader. @throws ERR_NOT_STARTED when one ends before. */
export async function startNodes(cluster: DevCluster): Promise<void> {
  cluster.startAll()
  await cluster.ready().catch((error: unknown) => {
    const { message } = error as Error
    throw new CaxtonError('ERR_NOT_STARTED', 500, message, { help: 'see its message above' })
  })
}

async function addressesOf(
  directory: string,
  apiPort: number,
  position: number,
  taken: Set<number>,
): Promise<NodeAddresses> {
  const name = `node-${position + 1}`
  const address = async (first: number, earlier?: number): Promise<string> =>
    `${host}:${await freePort(earlier ?? (apiPort === 0 ? 0 : first + position), taken)}`
  const peerPort = await earlierPeerPort(path.join(directory, name, 'config.yaml'))
  const api = await address(apiPort)
  const cluster = await address(7946, peerPort)
  const metrics = await address(9090)
  return { name, api, cluster, metrics }
}

/** Nodes that have data look for each other at the addresses of their last run. */
async function earlierPeerPort(config: string): Promise<number | undefined> {
  try {
    const { coordination } = parse(await readFile(config, 'utf8')) as {
      coordination: { cluster: { bind_addr: string } }
    }
    return Number(new URL(`tcp://${coordination.cluster.bind_addr}`).port)
  } catch {
    return undefined
  }
}

/** The wanted port when it is free, else any. Nothing listens on the `taken` ones yet, so a probe may find them free. */
async function freePort(wanted: number, taken: Set<number>): Promise<number> {
  const [port = 0] = await probePorts([wanted]).catch(() => probePorts([0]))
  if (taken.has(port)) return freePort(0, taken)
  taken.add(port)
  return port
}

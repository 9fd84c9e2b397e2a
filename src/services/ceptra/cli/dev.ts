import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { spawnNode, stopNode } from 'clustor/service'
import { Command } from 'commander'
import { whyTaken } from '../address.js'
import { clientAddressOf, partitionsMax, readElections } from '../boot/environment.js'
import { send } from '../http-request.js'
import type { CeptraOptions } from '../node/ceptra.js'
import { SystemLog } from '../telemetry/system-log.js'
import { until } from '../waiting.js'
import { countUpTo } from './arguments.js'
import { inputEnded, signalled } from './start.js'

interface DevOptions {
  readonly nodes: number
  readonly partitions: number
  readonly port: number
  readonly dataDir?: string
}

/** What a node of `dev` is told, as JSON. */
export type DevNodePlan = Pick<
  CeptraOptions,
  'node' | 'adminBind' | 'partitionCount' | 'secretsDir'
>

const main = fileURLToPath(new URL('main.js', import.meta.url))

/** `dev`: a cluster of real processes on this machine, until Ctrl-C. */
export function devCommand(): Command {
  return new Command('dev')
    .description('run a local cluster until Ctrl-C; killed nodes are restarted')
    .option('--nodes <count>', 'number of nodes', countUpTo(9), 3)
    .option(
      '--partitions <count>',
      'number of partitions; each uses one thread per node',
      countUpTo(partitionsMax),
      1,
    )
    .option('--port <port>', 'HTTP port of the first node', countUpTo(64_000), 26_020)
    .option('--data-dir <folder>', 'keep the data here; default: a temporary directory')
    .action(async (options: DevOptions) => {
      const stop = signalled()
      const folder = options.dataDir ?? (await mkdtemp(path.join(tmpdir(), 'ceptra-dev-')))
      const cluster = new DevCluster()
      try {
        await Promise.race([cluster.run(await plan(options, folder)), stop])
      } finally {
        await cluster.end()
        if (options.dataDir === undefined)
          await rm(folder, { recursive: true, force: true, maxRetries: 5 })
      }
    })
}

/** A node of `dev`: without certificates, and so on loopback only. It ends with the process that started it. */
export function devNodeCommand(): Command {
  return new Command('dev-node').argument('<plan>').action(async (text: string) => {
    const stopped = Promise.race([signalled(), inputEnded()]).then(() => 'halt' as const)
    const systemLog = new SystemLog((line) => process.stderr.write(`${line}\n`))
    const { runCeptra } = await import('../boot/run.js')
    await runCeptra(
      { ...(JSON.parse(text) as DevNodePlan), feeds: null, systemLog },
      stopped,
    ).finally(() => process.stdin.destroy())
  })
}

/** Each node has three ports: HTTP, the one above for the others, and that for clients of the log. @throws when one is taken. */
async function plan(
  { nodes, port, partitions }: DevOptions,
  folder: string,
): Promise<DevNodePlan[]> {
  const places = Array.from({ length: nodes }, (_, at) => {
    const listen = `127.0.0.1:${port + 100 * at + 1}`
    const member = { listen, clientListen: clientAddressOf(listen) }
    return { nodeId: `n${at + 1}`, adminBind: `127.0.0.1:${port + 100 * at}`, member }
  })
  for (const address of places.flatMap(({ adminBind, member }) => [
    adminBind,
    ...Object.values(member),
  ])) {
    if ((await whyTaken(address)) !== null)
      throw new Error(`${address} is taken: is another cluster running? --port chooses others`)
  }
  const members = Object.fromEntries(places.map(({ nodeId, member }) => [nodeId, member]))
  const common = { cluster: 'ceptra-dev', members, ...readElections(process.env) }
  return places.map(({ nodeId, adminBind }) => ({
    node: { ...common, nodeId, dataDir: path.join(folder, nodeId) },
    adminBind,
    partitionCount: partitions,
    secretsDir: process.env['CEPTRA_SECRETS_DIR']?.trim() || 'secrets',
  }))
}

class DevCluster {
  readonly #children = new Set<ChildProcess>()
  /** Nodes that start or end miss each other for a moment; that is told only when the start fails. */
  #phase: 'starting' | 'running' | 'ending' = 'starting'
  readonly #held: string[] = []

  /** @throws when a node ends by itself. */
  async run(plans: readonly DevNodePlan[]): Promise<void> {
    console.error(`ceptra: starting ${plans.map(({ node }) => node.nodeId).join(', ')}`)
    await Promise.all([...plans.map((each) => this.#keep(each)), this.#greet(plans)])
  }

  async end(): Promise<void> {
    this.#phase = 'ending'
    await Promise.all([...this.#children].map((child) => stopNode(child, 'stdin')))
  }

  async #keep(plan: DevNodePlan): Promise<void> {
    const { nodeId } = plan.node
    while (this.#phase !== 'ending') {
      const child = spawnNode([main, 'dev-node', JSON.stringify(plan)], (line) =>
        this.#tell(`${nodeId}: ${line}`),
      )
      this.#children.add(child)
      await once(child, 'close')
      this.#children.delete(child)
      if (child.exitCode !== 0 && child.signalCode !== 'SIGKILL') {
        throw new Error([`${nodeId} has failed, so the cluster ends`, ...this.#held].join('\n'))
      }
      this.#tell(`ceptra: ${nodeId} exited; restarting`)
    }
  }

  async #greet(plans: readonly DevNodePlan[]): Promise<void> {
    const urls = plans.map(({ adminBind }) => `http://${adminBind}`)
    for (const url of urls) {
      const isReady = (): Promise<boolean> =>
        send(`${url}/readyz`).then(
          ({ status }) => status === 200,
          () => false,
        )
      await until(() => this.#phase === 'ending' || isReady(), Infinity, 100)
    }
    if (this.#phase === 'ending') return
    this.#phase = 'running'
    this.#held.length = 0
    const [server = ''] = urls
    const flag = server.endsWith(':26020') ? '' : ` --server ${server}`
    console.log(`ceptra answers at ${server}; press Ctrl-C to stop it. In another terminal:`)
    console.log(`  npx ceptra define examples/quakes.yaml${flag}`)
    console.log(`  npx ceptra load data/earthquakes.ndjson${flag}`)
    console.log(`The console: ${server}/console#/ceptra`)
  }

  #tell(line: string): void {
    if (this.#phase === 'starting') this.#held.push(line)
    if (this.#phase === 'running') console.error(line)
  }
}

import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { diskTmpdir, LocalCluster } from 'clustor/service'
import { Command } from 'commander'
import { whyTaken } from '../address.js'
import { clientAddressOf, partitionsMax, readElections } from '../boot/environment.js'
import type { CeptraOptions } from '../node/ceptra.js'
import { SystemLog } from '../telemetry/system-log.js'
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
      const folder =
        options.dataDir ?? (await mkdtemp(path.join(diskTmpdir({ required: true }), 'ceptra-dev-')))
      try {
        await runCluster(await plan(options, folder), stop)
      } finally {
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

/** Runs the nodes until `stop`, and restarts those that were killed or ended in order. @throws when a node fails. */
async function runCluster(plans: readonly DevNodePlan[], stop: Promise<unknown>): Promise<void> {
  // Nodes that start miss each other for a moment; their lines are shown only if the start fails.
  let held: string[] | null = []
  const tell = (line: string): void => {
    if (held === null) console.error(line)
    else held.push(line)
  }
  let fail: (error: Error) => void
  const failed = new Promise<never>((_, reject) => (fail = reject))
  const cluster: LocalCluster = new LocalCluster({
    nodes: plans.map((each) => ({
      name: each.node.nodeId,
      args: [main, 'dev-node', JSON.stringify(each)],
      readyUrl: `http://${each.adminBind}/readyz`,
    })),
    onLine: (name, line) => tell(`${name}: ${line}`),
    onExit: (name, code, signal) => {
      if (code === 0 || signal === 'SIGKILL') {
        tell(`ceptra: ${name} exited; restarting`)
        cluster.start(name)
      } else {
        fail(new Error([`${name} has failed, so the cluster ends`, ...(held ?? [])].join('\n')))
      }
    },
  })
  console.error(`ceptra: starting ${plans.map(({ node }) => node.nodeId).join(', ')}`)
  const ended = Promise.race([stop, failed]).then(() => false)
  try {
    cluster.startAll()
    if (!(await Promise.race([cluster.ready().then(() => true), ended]))) return
    held = null
    printHints(`http://${plans[0]?.adminBind}`)
    await ended
  } finally {
    await cluster.stopAll()
  }
}

function printHints(server: string): void {
  const flag = server.endsWith(':26020') ? '' : ` --server ${server}`
  console.log(`ceptra answers at ${server}; press Ctrl-C to stop it. In another terminal:`)
  console.log(`  npx ceptra define examples/quakes.yaml${flag}`)
  console.log(`  npx ceptra load data/earthquakes.ndjson${flag}`)
  console.log(`The console: ${server}/console#/ceptra`)
}

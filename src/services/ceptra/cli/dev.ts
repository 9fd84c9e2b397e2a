import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Command } from 'commander'
import { CeptraClient } from '../client.js'
import type { NodeState } from '../node/ceptra.js'
import { Ceptra } from '../node/ceptra.js'
import { SystemLog } from '../telemetry/system-log.js'
import { serve, stopped } from './start.js'

interface DevOptions {
  readonly nodes: string
  readonly port: string
  readonly dataDir?: string
}

const host = '127.0.0.1'
const main = fileURLToPath(new URL('main.js', import.meta.url))

/** `dev`: a cluster of real processes on this machine, until Ctrl-C. */
export function devCommand(): Command {
  return new Command('dev')
    .description('three processes on this machine, until Ctrl-C')
    .option('--nodes <count>', 'how many', '3')
    .option('--port <port>', 'the first address of HTTP', '26020')
    .option('--data-dir <folder>', 'keep the data there; without it, it goes with the cluster')
    .action(run)
}

async function run({ nodes, port, dataDir }: DevOptions): Promise<void> {
  const plans = plan(readNumber('nodes', nodes, 9), readNumber('port', port, 60_000))
  for (const { ports } of plans) await Promise.all(ports.map(assertFree))
  const folder = dataDir ?? (await mkdtemp(path.join(tmpdir(), 'ceptra-dev-')))
  const members = plans.map(({ name, raft, clients }) => `${name}=${raft}/${clients}`).join(',')
  const children = plans.map((node) => start(node, members, path.join(folder, node.name)))
  const ending = new AbortController()
  try {
    const ended = Promise.race(children.map(failure))
    const stop = stopped(false).then(() => {
      ending.abort()
    })
    process.stderr.write(`ceptra: ${plans.length} nodes start\n`)
    await Promise.race([ready(plans, ending.signal).then(() => stop), stop, ended])
  } finally {
    ending.abort()
    // Nodes that end one after the other miss each other for a moment.
    for (const child of children) child.stderr?.removeAllListeners('data').resume()
    await Promise.all(children.map(end))
    if (dataDir === undefined) await rm(folder, { recursive: true, force: true, maxRetries: 5 })
  }
}

function readNumber(name: string, text: string, most: number): number {
  const value = Number(text)
  if (Number.isInteger(value) && value >= 1 && value <= most) return value
  throw new Error(`--${name} is a whole number from 1 to ${most}; it is "${text}"`)
}

interface NodePlan {
  readonly name: string
  readonly admin: string
  readonly raft: string
  readonly clients: string
  readonly ports: readonly number[]
}

/** Each node has three ports: HTTP, the one above for the others, and the tenth after that for clients of the log. */
function plan(count: number, first: number): NodePlan[] {
  return Array.from({ length: count }, (_, position) => {
    const port = first + 100 * position
    const ports = [port, port + 1, port + 11]
    const [admin = '', raft = '', clients = ''] = ports.map((each) => `${host}:${each}`)
    return { name: `n${position + 1}`, admin, raft, clients, ports }
  })
}

async function assertFree(port: number): Promise<void> {
  const server = createServer()
  server.listen({ port, host, exclusive: true })
  await once(server, 'listening').catch((cause: unknown) => {
    const message = `port ${port} is taken: is another cluster running? --port chooses others`
    throw new Error(message, { cause })
  })
  await new Promise((resolve) => server.close(resolve))
}

function start({ name, admin }: NodePlan, members: string, dataDir: string): ChildProcess {
  const flags = { node: name, members, 'data-dir': dataDir, 'admin-bind': admin }
  const texts = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  // A process group of its own: Ctrl-C reaches this process only, which then ends the nodes in order.
  const child = spawn(process.execPath, [main, 'dev-node', ...texts], {
    stdio: ['pipe', 'ignore', 'pipe'],
    detached: true,
  })
  createInterface({ input: child.stderr }).on('line', tell)
  return child
}

async function ready([first]: readonly NodePlan[], signal: AbortSignal): Promise<void> {
  const server = `http://${first?.admin ?? ''}`
  const client = new CeptraClient([server])
  while (!(await client.state().then(hasLeader, () => false))) {
    if (signal.aborted) return
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  held = null
  console.log(`ceptra answers at ${server}; Ctrl-C ends it. In another terminal:`)
  const flag = server.endsWith(':26020') ? '' : ` --server ${server}`
  console.log(`  npx ceptra define examples/quakes.yaml${flag}`)
  console.log(`  npx ceptra load data/earthquakes.ndjson${flag}`)
  console.log(`The console: ${server}/console#/ceptra`)
}

/** While the nodes start, each finds others that do not listen yet; that is told only when the start fails. Null while they run. */
let held: string[] | null = []

function tell(line: string): void {
  if (held !== null) held.push(line)
  else process.stderr.write(`${line}\n`)
}

const hasLeader = ({ partitions }: NodeState): boolean =>
  partitions.every(({ leaderUrl }) => leaderUrl !== null)

async function failure(child: ChildProcess): Promise<never> {
  await once(child, 'exit')
  for (const line of held ?? []) process.stderr.write(`${line}\n`)
  throw new Error('a node has ended, so the cluster ends too')
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exited = once(child, 'exit')
  child.kill('SIGTERM')
  const forced = setTimeout(() => child.kill('SIGKILL'), 5_000)
  await exited
  clearTimeout(forced)
}

interface DevNodeOptions {
  readonly node: string
  readonly members: string
  readonly dataDir: string
  readonly adminBind: string
}

/** A node of `dev`: without certificates, and so on loopback only. It ends with the process that started it. */
export function devNodeCommand(): Command {
  return new Command('dev-node')
    .requiredOption('--node <name>')
    .requiredOption('--members <list>')
    .requiredOption('--data-dir <folder>')
    .requiredOption('--admin-bind <address>')
    .action(async ({ node, members, dataDir, adminBind }: DevNodeOptions) => {
      const ceptra = await Ceptra.open({
        node: {
          cluster: 'ceptra-dev',
          nodeId: node,
          dataDir,
          members: Object.fromEntries(members.split(',').map(readMember)),
        },
        adminBind,
        feeds: null,
        certificateExpiresAtMs: null,
        systemLog: new SystemLog((line) => process.stderr.write(`${node}: ${line}\n`)),
      })
      await serve(ceptra, true)
    })
}

function readMember(text: string): [string, { listen: string; clientListen: string }] {
  const [, name, listen, clientListen] = /^(.+)=(.+)\/(.+)$/.exec(text) ?? []
  if (name === undefined || listen === undefined || clientListen === undefined) {
    throw new Error(`"${text}" is no member: write name=host:port/host:port`)
  }
  return [name, { listen, clientListen }]
}

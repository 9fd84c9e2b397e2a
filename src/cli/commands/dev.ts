import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { basename, join, relative } from 'node:path'
import type { Command } from 'commander'
import { Option } from 'commander'
import { ClustorError } from '../../base/errors.js'
import { diskTmpdir, fileSystemKindOf } from '../../os/disk-tmpdir.js'
import { waitForLeader } from '../cluster-view.js'
import type { CommandContext } from '../context.js'
import type { EncryptionFlags } from '../encryption-flags.js'
import { addEncryptionFlags, nodeFlagsOf, withKeys } from '../encryption-flags.js'
import { exitCodes } from '../exit-codes.js'
import { defaultEndpoints, readPositive } from '../flags.js'
import { addressesFrom, freeAddresses, wellKnownOrFreeAddresses } from '../dev/free-ports.js'
import { DevCluster } from '../dev/dev-cluster.js'
import type { NodeAddresses } from '../dev/dev-cluster.js'
import type { Output } from '../output.js'
import { hostedDatabases, hostedMachine } from '../sql/hosted-database.js'
import { runTour, sampleFile, tourFile } from '../dev/tour.js'

interface DevFlags extends EncryptionFlags {
  readonly nodes: number
  readonly port?: number
  readonly once?: true
  readonly data?: string
  readonly keep?: true
  readonly file?: string
  readonly durability: string
  readonly json?: true
}

const partition = 'default'
const readyTimeoutMs = 60_000
const unsafePlaces = {
  memory: 'in memory: fast, and lost with the machine',
  network: 'on a network file system, where a sync may not be durable',
  fuse: 'on a FUSE file system, where a sync may not be durable',
}

/** `clustor dev`: a cluster of real processes on loopback. */
export function addDev(program: Command, context: CommandContext): void {
  const command = program
    .command('dev')
    .description('run a local cluster until Ctrl-C')
    .option('--nodes <count>', 'number of nodes', readPositive, 3)
    .option(
      '--port <port>',
      'first of the ports to use (default: 26021, else free ones)',
      readPositive,
    )
    .option(
      '--once',
      'run a demo and exit: load data, kill the leader, verify that nothing is lost',
    )
    .option(
      '--data <directory>',
      'where the nodes keep their data (default: a temporary directory)',
    )
    .option('--keep', 'keep the temporary directory on exit')
    .option('--file <path>', 'NDJSON file that the tour loads (default: earthquakes.ndjson)')
    .addOption(
      new Option('--durability <mode>', 'sync per append call, or per group of them')
        .choices(['strict', 'group'])
        .default('group'),
    )
    .option('--json', 'print JSON')
  addEncryptionFlags(command).action(async (flags: DevFlags) => {
    if (flags.aead && flags.data !== undefined) {
      const message = '--aead discards its keys on exit; persistent data needs --keys FILE'
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    await withKeys(flags, (keysFile) => dev({ ...flags, keysFile }, context))
  })
}

/** Flags, and the key file that they lead to. */
interface DevSettings extends DevFlags {
  readonly keysFile: string | null
}

async function dev(flags: DevSettings, context: CommandContext): Promise<void> {
  if (flags.once && flags.nodes < 3) {
    const message = 'the tour kills the leader and needs --nodes 3 or more'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const file = flags.once ? await tourFile(flags.file) : null
  const keep = flags.keep === true || flags.data !== undefined
  const directory = await makeDirectory(flags.data)
  const failure = new AbortController()
  const remarks = new NodeRemarks(context.output)
  const cluster = await createCluster(directory, keep, flags, context, failure, remarks)
  try {
    cluster.startAll()
    const timeout = AbortSignal.timeout(readyTimeoutMs)
    const signal = AbortSignal.any([context.signal, failure.signal, timeout])
    await waitForLeader(cluster.endpoints, partition, signal)
    remarks.show(file === null)
    if (file === null) await stay(cluster, directory, flags, context, failure)
    else {
      const tour = { cluster, partition, file, json: flags.json === true, context }
      await runTour({ ...tour, signal: AbortSignal.any([context.signal, failure.signal]) })
    }
  } catch (error) {
    if (!context.signal.aborted) {
      remarks.showLast()
      throw explained(failure.signal.reason ?? error)
    }
    context.exitCode = flags.once ? exitCodes.interrupted : exitCodes.ok
  } finally {
    remarks.show(false)
    await cluster.stopAll()
    if (!keep) await rm(directory, { recursive: true, force: true })
  }
}

function chooseAddresses({ port, once, nodes }: DevFlags): Promise<NodeAddresses[]> {
  if (port !== undefined) return addressesFrom(port, nodes)
  // The tour needs no fixed ports, and must not stumble over a cluster that runs already.
  return once ? freeAddresses(nodes) : wellKnownOrFreeAddresses(nodes)
}

async function createCluster(
  directory: string,
  keep: boolean,
  flags: DevSettings,
  { output }: CommandContext,
  failure: AbortController,
  remarks: NodeRemarks,
): Promise<DevCluster> {
  const addresses = await chooseAddresses(flags)
  const { missingAdminPackage } = await import('../../admin.js')
  const missing = await missingAdminPackage()
  if (missing !== null) output.note(`no admin listeners: ${missing.message}`)
  const cluster = new DevCluster({
    cluster: 'dev',
    directory,
    addresses: missing === null ? addresses : addresses.map(withoutAdmin),
    nodeFlags: [
      `--durability=${flags.durability}`,
      ...nodeFlagsOf(flags, flags.keysFile),
      ...placeFlags(flags, directory, output),
    ],
    ephemeral: !keep,
    onLine: (name, line) => remarks.add(`${name}: ${line}`),
    onExit: (name, how) => {
      output.note(`node ${name} ended: ${how}`)
      if (cluster.pids.length <= flags.nodes / 2) {
        const message = 'too few nodes are left for a quorum'
        failure.abort(new ClustorError('ERR_UNAVAILABLE', message))
      } else if (flags.once) {
        failure.abort(new ClustorError('ERR_UNAVAILABLE', `the tour cannot go on without ${name}`))
      } else {
        output.note(`start it again: ${cluster.commandLine(name)}`)
      }
    },
  })
  return cluster
}

/** Says where everything is and stays until Ctrl-C. */
async function stay(
  cluster: DevCluster,
  directory: string,
  flags: DevFlags,
  context: CommandContext,
  failure: AbortController,
): Promise<void> {
  if (flags.json) {
    const address = consoleOf(cluster.addresses[0]?.adminListen ?? null)
    context.output.json({ event: 'ready', directory, console: address, nodes: readyNodes(cluster) })
  } else {
    describe(cluster, directory, context)
  }
  await Promise.race([context.stopped(), rejected(failure.signal)])
  context.output.note('stopping')
}

const withoutAdmin = (addresses: NodeAddresses): NodeAddresses => ({
  ...addresses,
  adminListen: null,
})

/** What scripts learn of each node. */
const readyNodes = (cluster: DevCluster): readonly object[] =>
  cluster.addresses.map(({ name, listen, clientListen, adminListen }) => ({
    name,
    pid: cluster.pidOf(name),
    peer: listen,
    client: clientListen,
    admin: adminListen,
    console: consoleOf(adminListen),
  }))

const consoleOf = (adminListen: string | null): string | null =>
  adminListen === null ? null : `http://${adminListen}/console`

function describe(cluster: DevCluster, directory: string, { output }: CommandContext): void {
  const count = String(cluster.addresses.length)
  output.line(output.bold(`${count} nodes are running, and partition ${partition} has a leader.`))
  for (const { name, listen, clientListen, adminListen } of cluster.addresses) {
    const admin = adminListen === null ? '' : `  admin http://${adminListen}`
    output.line(`  ${name}  clients ${clientListen}  nodes ${listen}${admin}`)
  }
  const [first] = cluster.addresses.map(({ adminListen }) => consoleOf(adminListen))
  if (typeof first === 'string') output.line(`Console: ${output.bold(first)}`)
  output.line(`Data: ${directory}`)
  const clustor = commandName()
  const usual = cluster.endpoints.every((endpoint) => defaultEndpoints.includes(endpoint))
  const endpoints = usual ? '' : ` --endpoints ${cluster.endpoints.join(',')}`
  output.line()
  output.line('Try, in another terminal:')
  for (const words of suggestedCommands()) output.line(`  ${clustor} ${words}${endpoints}`)
  output.line()
  output.line('Then kill the node that leads, and read again:')
  for (const { name } of cluster.addresses) {
    output.line(`  kill -9 ${cluster.pidOf(name)}    # ${name}`)
  }
  output.line()
  output.line('Ctrl-C stops the cluster.')
}

/** Without a SQLite driver, the nodes have only the key-value store. */
function suggestedCommands(): readonly string[] {
  if (hostedMachine in hostedDatabases()) {
    return [
      'sql create shop',
      `sql shop "CREATE TABLE orders (item TEXT); INSERT INTO orders VALUES ('tea')" --write`,
      'sql shop "SELECT * FROM orders"',
      'status --partition shop',
    ]
  }
  const load = `load ${shortest(sampleFile())} --prefix quakes/`
  return ['put greeting hello', 'get greeting', load, 'status']
}

/** How the reader would type this command from here. */
function commandName(): string {
  const script = process.argv[1] ?? ''
  if (basename(script) === 'clustor') return 'clustor'
  const path = shortest(script)
  // In a checkout npx finds the command that package.json names.
  return path === join('dist', 'src', 'cli', 'main.js') ? 'npx clustor' : `node ${path}`
}

function shortest(file: string): string {
  const path = relative(process.cwd(), file)
  return path.startsWith('..') ? file : path
}

async function rejected(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const fail = (): void => {
      // The reason is the ClustorError that aborted it.
      reject(signal.reason as Error)
    }
    if (signal.aborted) fail()
    else signal.addEventListener('abort', fail, { once: true })
  })
}

async function makeDirectory(given: string | undefined): Promise<string> {
  if (given === undefined) return mkdtemp(join(diskTmpdir(), 'clustor-dev-'))
  await mkdir(given, { recursive: true })
  return given
}

/** Flags that a temporary directory needs: its data is to be thrown away, so it may be on any file system. */
function placeFlags(flags: DevFlags, directory: string, output: Output): readonly string[] {
  const kind = fileSystemKindOf(directory)
  if (kind === 'local') return []
  const place = unsafePlaces[kind]
  if (flags.data !== undefined || (flags.keep && kind !== 'memory')) {
    // The nodes refuse it, and name an option that this command does not have.
    const remedy = 'give --data a directory on a local disk, or leave out --data and --keep'
    output.note(`${directory} is ${place}; ${remedy}`)
    return []
  }
  output.note(`${directory} is ${place}; --data DIR uses a disk`)
  return ['--unsafe-file-system=true']
}

function explained(error: unknown): unknown {
  if (!(error instanceof DOMException) || error.name !== 'TimeoutError') return error
  const message = `no leader within ${readyTimeoutMs / 1000} s`
  return new ClustorError('ERR_UNAVAILABLE', message, { cause: error })
}

/** What the nodes say on standard error. While they start, and while the tour kills one, they miss each other, which is
 *  only worth showing when something fails. */
class NodeRemarks {
  readonly #output: Output
  readonly #last: string[] = []
  #shown = false

  constructor(output: Output) {
    this.#output = output
  }

  show(shown: boolean): void {
    this.#shown = shown
  }

  add(line: string): void {
    if (this.#shown) this.#output.note(line)
    this.#last.push(line)
    if (this.#last.length > remarksMax) this.#last.shift()
  }

  showLast(): void {
    for (const line of this.#last) this.#output.note(line)
  }
}

/** Lines kept for the case of a failure. */
const remarksMax = 20

import type { Command } from 'commander'
import { standbyTimeoutMs, waitUntil } from '../control/job.js'
import type { JobRow } from '../control/job.js'
import type { RollingStatus } from '../control/rolling.js'
import { ApiClient, ApiError, bodyOf } from './api-client.js'
import { duration, print, printSilent, printTable } from './output.js'
import type { Silent } from './output.js'

/** What changes the cluster, step by step. */
export function clusterChanges(cluster: Command): void {
  const job = (name: string, description: string): Command =>
    cluster.command(name).description(description)

  job('add-node', 'add a node that was started without --bootstrap or --join')
    .argument('<address>', 'host:7946')
    .action((address: string, _flags: unknown, command: Command) =>
      runJob(command, 'add-node', { address }),
    )
  for (const [name, description, option] of nodeJobs) {
    const nodeJob = job(name, description).requiredOption(
      '--node <node>',
      'the node, as `cluster members` lists it',
    )
    if (option !== undefined) nodeJob.option(option[0], option[1])
    nodeJob.action((flags: { node: string; force?: boolean }, command: Command) =>
      runJob(command, name, { node: flags.node, force: flags.force }),
    )
  }
  job('stop', 'put all nodes on standby until `cluster start`')
    .option('--all', 'confirm that every node is to stop (required)')
    .action(async ({ all }: { all?: boolean }, command: Command) => {
      if (all !== true) command.error('error: this stops every node; confirm with --all')
      await stopAll(command)
    })
  job('start', 'start the nodes that are on standby')
    .option('--verify', 'then check that all nodes have the same state')
    .action(startAll)
  balancing(cluster)
  restarts(cluster)
}

const nodeJobs = [
  [
    'remove',
    'remove a node permanently',
    ['--force', 'remove it even if it is unreachable; messages queued on it are lost'],
  ],
  ['isolate', 'fence a node, so that it neither runs agents nor votes'],
  [
    'rebuild',
    'replace the data of an isolated node with a copy from the others',
    ['--from-peers', 'copy from the other nodes (the default)'],
  ],
  ['rejoin', 'readmit an isolated node, if its state matches the others'],
] as const

/** The node that takes the request waits for the others, and closes after its response. */
export async function stopAll(command: Command): Promise<void> {
  const api = ApiClient.of(command)
  await runJob(command, 'stop', {}, api)
  api.keepToLastServer()
  const isOnStandby = (): Promise<boolean> =>
    api.post('/v1/peer/ping').then(
      () => false,
      (error: unknown) => (error as ApiError).code === 'ERR_STANDBY',
    )
  if (!(await waitUntil(isOnStandby, standbyTimeoutMs)))
    throw new ApiError(
      'ERR_UNREACHABLE',
      0,
      'the last node has not reached its standby',
      'see its log',
    )
}

/** Prints each step when it is done. */
async function runJob(
  command: Command,
  name: string,
  body: unknown,
  api = ApiClient.of(command),
): Promise<void> {
  const isJson = command.optsWithGlobals<{ json?: boolean }>().json === true
  if (!isJson) console.log(jobLine('NODE', 'STEP', 'RESULT'))
  for await (const line of api.lines(`/v1/cluster/${name}`, body)) {
    if (line === '') continue
    const row = JSON.parse(line) as JobRow & { error?: string; code?: string; help?: string }
    if (row.error !== undefined) {
      throw new ApiError(row.code ?? 'ERR_JOB', 500, row.error, row.help ?? null)
    }
    if (row.failed === true) process.exitCode = 1
    console.log(isJson ? line : jobLine(row.node, row.step, row.result))
  }
}

const jobLine = (node: string, step: string, result: string): string =>
  `${node.padEnd(12)}${step.padEnd(20)}${result}`

async function startAll({ verify }: { verify?: boolean }, command: Command): Promise<void> {
  const api = ApiClient.of(command)
  const answer = await api.post<{ rows: JobRow[] }>('/v1/cluster/start')
  print(command, answer, ({ rows }) => {
    console.log(jobLine('NODE', 'STEP', 'RESULT'))
    for (const { node, step, result } of rows) console.log(jobLine(node, step, result))
  })
  if (answer.rows.some(({ failed }) => failed === true)) {
    process.exitCode = 1
    return
  }
  if (verify !== true) return
  const end = Date.now() + 60_000
  for (;;) {
    const found = await api
      .post<{ sound: boolean; rows: { node: string; status: string }[] }>('/v1/cluster/verify')
      .catch(() => null)
    if (found?.sound === true && found.rows.length >= answer.rows.length) {
      console.log(`verified: ${found.rows.length} nodes have the same state`)
      return
    }
    if (Date.now() > end)
      throw new ApiError(
        'ERR_NOT_SOUND',
        409,
        'the nodes did not converge within a minute',
        'caxton cluster compare-state',
      )
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
}

function balancing(cluster: Command): void {
  cluster
    .command('rebalance')
    .description('move agents from the most loaded nodes to the least loaded')
    .option('--strategy <strategy>', 'only least-loaded is supported', 'least-loaded')
    .option('--dry-run', 'list the moves without making them')
    .action(async (flags: { strategy: string; dryRun?: boolean }, command: Command) => {
      if (flags.strategy !== 'least-loaded') {
        command.error(`error: there is no strategy ${flags.strategy}; use least-loaded`)
      }
      const answer = await ApiClient.of(command).post<{ rows: Record<string, string>[] }>(
        '/v1/cluster/rebalance',
        { dry_run: flags.dryRun === true },
      )
      print(command, answer, ({ rows }) => {
        const cells = rows.map(({ agent, from, to, result }) => [agent, from, to, result])
        printTable(['AGENT', 'FROM', 'TO', 'RESULT'], cells)
        if (rows.length === 0) console.log('nothing to move: the agents are evenly distributed')
      })
    })
  cluster
    .command('shed-load')
    .description('temporarily reject a percentage of conversations')
    .requiredOption('--percentage <share>', '0 to 100; 0 stops shedding', Number)
    .option('--duration <duration>', 'how long to shed load', '10m')
    .action(async (flags: { percentage: number; duration: string }, command: Command) => {
      const answer = await ApiClient.of(command).post<{ percentage: number; until: string | null }>(
        '/v1/cluster/shed-load',
        bodyOf(flags),
      )
      print(command, answer, ({ percentage, until }) => {
        if (until === null) console.log('no load is shed')
        else console.log(`${percentage}% of the conversations are refused until ${until}`)
      })
    })
  cluster
    .command('resolve-partition')
    .description('replay the messages that were queued during a network partition')
    .option('--prefer <side>', 'the side whose log wins; only majority is supported', 'majority')
    .action(async ({ prefer }: { prefer: string }, command: Command) => {
      const answer = await ApiClient.of(command).post<{
        rows: { node: string; replayed: number; refused: number }[]
        silent: Silent[]
      }>('/v1/partition/resolve', { prefer })
      print(command, answer, ({ rows, silent }) => {
        const cells = rows.map(({ node, replayed, refused }) => [node, replayed, refused])
        printTable(['NODE', 'REPLAYED', 'REFUSED'], cells)
        printSilent(silent)
      })
    })
}

function restarts(cluster: Command): void {
  cluster
    .command('rolling-restart')
    .description('restart the nodes one at a time')
    .option('--reason <text>', 'a note that is stored with the restart')
    .action(async (flags: { reason?: string }, command: Command) => {
      const api = ApiClient.of(command)
      await api.post('/v1/cluster/rolling-restart', bodyOf(flags))
      await follow(api)
    })
  const upgrade = cluster
    .command('upgrade')
    .enablePositionalOptions()
    .description('roll out a version to all nodes, starting with a canary')
    .option('--version <version>', 'same as `upgrade start --version`')
    .action(async (flags: { version?: string }, command: Command) => {
      if (flags.version === undefined) await showUpgrade(flags, command)
      else await startUpgrade({ version: flags.version }, command)
    })
  upgrade
    .command('start')
    .description('check every node, then upgrade the canary and the rest')
    .requiredOption('--version <version>', 'the version to install, such as v1.2.0')
    .option('--canary-duration <duration>', 'how long the first node is observed', '24h')
    .action(startUpgrade)
  upgrade
    .command('status')
    .description('show the phase, the progress and the health of the canary')
    .action(showUpgrade)
  upgrade
    .command('finalize')
    .description('switch on the formats of this version; no rollback is possible afterwards')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).post<{ gates: string[] }>('/v1/upgrade/finalize')
      print(command, answer, ({ gates }) => {
        console.log(gates.length === 0 ? 'nothing to finalize' : `finalized: ${gates.join(', ')}`)
      })
    })
  const orders = { rollback: 'return to the previous version', resume: 'continue a paused upgrade' }
  for (const [name, description] of Object.entries(orders)) {
    upgrade
      .command(name)
      .description(description)
      .action(async (_flags: unknown, command: Command) => {
        print(
          command,
          await ApiClient.of(command).post<RollingStatus>(`/v1/upgrade/${name}`),
          printUpgrade,
        )
      })
  }
}

/** Prints the steps of a rolling change until it has ended; nodes restart under way, so refusals are waited out. */
async function follow(api: ApiClient): Promise<void> {
  console.log(jobLine('NODE', 'STEP', 'RESULT'))
  let shown = 0
  for (;;) {
    const status = await api.get<RollingStatus>('/v1/upgrade').catch(() => null)
    for (const { node, step, result } of status?.steps.slice(shown) ?? []) {
      console.log(jobLine(node, step, result))
      shown += 1
    }
    if (status?.state === 'completed') return
    if (status?.state === 'paused')
      throw new ApiError(
        'ERR_ROLLING',
        409,
        'it was paused, see the last line',
        'caxton cluster upgrade resume',
      )
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
}

async function startUpgrade(
  flags: { readonly version: string; readonly canaryDuration?: string },
  command: Command,
): Promise<void> {
  const answer = await ApiClient.of(command).post<RollingStatus>('/v1/upgrade/start', {
    version: flags.version,
    canary_duration: flags.canaryDuration ?? '24h',
  })
  print(command, answer, printUpgrade)
}

async function showUpgrade(_flags: unknown, command: Command): Promise<void> {
  print(command, await ApiClient.of(command).get<RollingStatus>('/v1/upgrade'), printUpgrade)
}

function printUpgrade({ phase, progress, canary, eta_ms, steps }: RollingStatus): void {
  console.log(`PHASE: ${phase}`)
  console.log(`PROGRESS: ${progress}`)
  console.log(`CANARY: ${canary.replace(/\d+$/, (ms) => duration(Number(ms)))}`)
  console.log(`ETA: ${eta_ms === null ? '-' : duration(eta_ms)}`)
  const last = steps.at(-1)
  if (last !== undefined) console.log(`LAST STEP: ${last.node} ${last.step}: ${last.result}`)
}

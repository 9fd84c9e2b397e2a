import type { Command } from 'commander'
import type { JobRow } from '../control/job.js'
import type { RollingStatus } from '../control/rolling.js'
import { ApiClient, ApiError } from './api-client.js'
import { duration, print, printSilent, printTable } from './output.js'
import type { Silent } from './output.js'

/** What changes the cluster, step by step. */
export function clusterChanges(cluster: Command): void {
  const job = (name: string, description: string): Command =>
    cluster.command(name).description(description)

  job('add-node', 'take in a node that waits for an invitation')
    .argument('<address>', 'host:7946')
    .action((address: string, _flags: unknown, command: Command) =>
      runJob(command, 'add-node', { address }),
    )
  for (const [name, description, option] of nodeJobs) {
    const nodeJob = job(name, description).requiredOption('--node <node>', 'its NODE-ID')
    if (option !== undefined) nodeJob.option(option[0], option[1])
    nodeJob.action((flags: { node: string; force?: boolean }, command: Command) =>
      runJob(command, name, { node: flags.node, force: flags.force === true }),
    )
  }
  job('stop', 'close all nodes but for a small listener, so that `start` can open them')
    .option('--all', 'every node; needed, because nothing runs afterwards')
    .action(async ({ all }: { all?: boolean }, command: Command) => {
      if (all !== true) command.error('error: this stops every node; say so with --all')
      await runJob(command, 'stop', {})
    })
  job('start', 'open the nodes that `stop` closed')
    .option('--verify', 'then compare their states')
    .action(startAll)
  balancing(cluster)
  restarts(cluster)
}

const nodeJobs = [
  [
    'remove',
    'take a node out of the cluster for good',
    ['--force', 'remove it although it does not answer, giving up the messages that it has queued'],
  ],
  ['isolate', 'fence a node: no agents, no vote'],
  [
    'rebuild',
    'throw the data of an isolated node away and fetch it from the others',
    ['--from-peers', 'take everything from the other nodes; the only source'],
  ],
  ['rejoin', 'let an isolated node take part again, if it equals the others'],
] as const

/** Prints each step when it is done. */
async function runJob(command: Command, name: string, body: unknown): Promise<void> {
  const isJson = command.optsWithGlobals<{ json?: boolean }>().json === true
  if (!isJson) console.log(jobLine('NODE', 'STEP', 'RESULT'))
  for await (const line of ApiClient.of(command).lines(`/v1/cluster/${name}`, body)) {
    if (line === '') continue
    const row = JSON.parse(line) as JobRow & { error?: string; code?: string; help?: string }
    if (row.error !== undefined) {
      throw new ApiError(row.code ?? 'ERR_JOB', 500, row.error, row.help ?? null)
    }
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
  if (verify !== true) return
  const end = Date.now() + 60_000
  for (;;) {
    const found = await api
      .post<{ sound: boolean; rows: { node: string; status: string }[] }>('/v1/cluster/verify')
      .catch(() => null)
    if (found?.sound === true && found.rows.length >= answer.rows.length) {
      console.log(`verified: ${found.rows.length} nodes are equal`)
      return
    }
    if (Date.now() > end)
      throw new ApiError(
        'ERR_NOT_SOUND',
        409,
        'the nodes did not become equal within a minute',
        'caxton cluster compare-state',
      )
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
}

function balancing(cluster: Command): void {
  cluster
    .command('rebalance')
    .description('move agents from the fullest nodes to the emptiest ones')
    .option('--strategy <strategy>', 'least-loaded', 'least-loaded')
    .option('--dry-run', 'only say which')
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
        if (rows.length === 0) console.log('nothing to move: the nodes have as many agents each')
      })
    })
  cluster
    .command('shed-load')
    .description('send a share of the conversations away for a while')
    .requiredOption('--percentage <share>', '0 to 100; 0 ends it', Number)
    .option('--duration <duration>', 'how long', '10m')
    .action(async (flags: { percentage: number; duration: string }, command: Command) => {
      const answer = await ApiClient.of(command).post<{ percentage: number; until: string | null }>(
        '/v1/cluster/shed-load',
        flags,
      )
      print(command, answer, ({ percentage, until }) => {
        if (until === null) console.log('no load is shed')
        else console.log(`${percentage}% of the conversations are refused until ${until}`)
      })
    })
  cluster
    .command('resolve-partition')
    .description('replay what a minority queued')
    .option('--prefer <side>', 'majority', 'majority')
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
    .description('restart one node after the other')
    .option('--reason <text>', 'for the record')
    .action(async (flags: { reason?: string }, command: Command) => {
      const api = ApiClient.of(command)
      await api.post('/v1/cluster/rolling-restart', flags)
      await follow(api)
    })
  const upgrade = cluster
    .command('upgrade')
    .enablePositionalOptions()
    .description('bring another version to all nodes, a canary first')
    .option('--version <version>', 'start at once')
    .action(async (flags: { version?: string }, command: Command) => {
      if (flags.version === undefined) await showUpgrade(flags, command)
      else await startUpgrade({ version: flags.version }, command)
    })
  upgrade
    .command('start')
    .description('check every node, then upgrade the canary and the rest')
    .requiredOption('--version <version>', 'such as v1.2.0')
    .option('--canary-duration <duration>', 'how long the first node is observed', '24h')
    .action(startUpgrade)
  upgrade
    .command('status')
    .description('phase, progress and health of the canary')
    .action(showUpgrade)
  const orders = { rollback: 'back to the version before', resume: 'go on after a pause' }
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

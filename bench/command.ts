import { tmpdir } from 'node:os'
import type { Command } from 'commander'
import { Option } from 'commander'
import { whatIsMissing } from './cluster/etcd.js'
import { formatReport } from './cluster/format.js'
import { benchCluster } from './cluster/run.js'
import { formatFsyncReport } from './fsync/format.js'
import { benchFsync } from './fsync/run.js'
import { ClustorError } from '../src/base/errors.js'
import type { CommandContext } from '../src/cli/context.js'
import type { EncryptionFlags } from '../src/cli/encryption-flags.js'
import { addEncryptionFlags, nodeFlagsOf, withKeys } from '../src/cli/encryption-flags.js'
import { readBytes, readPositive, readPositives } from '../src/cli/flags.js'
import { printReport } from './report.js'
import { addBenchAppend } from './append/command.js'
import { addBenchDisk } from './disk/command.js'
import { addBenchOverload } from './overload/command.js'
import { addBenchPartitions } from './partitions/command.js'
import { addBenchSnapshot } from './snapshot/command.js'

interface BenchFlags {
  readonly payload: number
  readonly rounds: number
  readonly dir: string
  readonly json?: true
}

interface FsyncFlags extends BenchFlags {
  readonly operations: number
}

interface ClusterFlags extends BenchFlags, EncryptionFlags {
  readonly clients: readonly number[]
  readonly seconds: number
  readonly warmUp: number
  readonly connections: number
  readonly durability: string
  readonly against?: 'etcd'
}

/** `clustor bench`: measures on this machine. */
export function addBench(program: Command, context: CommandContext): void {
  const bench = program.command('bench').description('run benchmarks on this machine')
  addBenchFsync(bench, context)
  addBenchAppend(bench, context)
  addBenchCluster(bench, context)
  addBenchSnapshot(bench, context)
  addBenchDisk(bench, context)
  addBenchOverload(bench, context)
  addBenchPartitions(bench, context)
}

function addBenchFsync(bench: Command, context: CommandContext): void {
  const command = bench
    .command('fsync')
    .description('measure raw writes and syncs')
    .option('--operations <count>', 'synced writes per round', readPositive, 300)
  addBenchFlags(command, 5).action(async (flags: FsyncFlags) => {
    const { payload: payloadBytes, rounds, operations } = flags
    const report = await benchFsync({
      ...surroundings(flags, context),
      payloadBytes,
      rounds,
      operations,
    })
    printReport(report, formatFsyncReport, flags, context)
  })
}

function addBenchCluster(bench: Command, context: CommandContext): void {
  const command = bench
    .command('cluster')
    .description('measure three nodes under closed-loop clients')
    .option(
      '--clients <counts>',
      'concurrent clients, comma-separated',
      readPositives,
      [1, 64, 256, 1000],
    )
    .option(
      '--seconds <count>',
      'measured seconds of a load, after one of warm-up',
      readPositive,
      2,
    )
    .option('--warm-up <seconds>', 'load before the first measurement of a round', readPositive, 15)
    .option('--connections <count>', 'connections of the loading process', readPositive, 4)
    .addOption(
      new Option('--durability <mode>', 'how the nodes sync')
        .choices(['strict', 'group'])
        .default('group'),
    )
    .addOption(
      new Option('--against <system>', 'measure another system in the same rounds').choices([
        'etcd',
      ]),
    )
  addEncryptionFlags(addBenchFlags(command, 3)).action(async (flags: ClusterFlags) => {
    await withKeys(flags, (keysFile) => runBenchCluster(flags, keysFile, context))
  })
}

async function runBenchCluster(
  flags: ClusterFlags,
  keysFile: string | null,
  context: CommandContext,
): Promise<void> {
  const missing = flags.against === 'etcd' ? await whatIsMissing() : null
  if (missing !== null) {
    throw new ClustorError('ERR_INVALID_ARGUMENT', `--against etcd is not possible: ${missing}`)
  }
  const { payload: payloadBytes, rounds, clients, seconds, connections } = flags
  const report = await benchCluster({
    ...surroundings(flags, context),
    payloadBytes,
    rounds,
    clients,
    seconds,
    warmUpSeconds: flags.warmUp,
    connections,
    nodeFlags: [`--durability=${flags.durability}`, ...nodeFlagsOf(flags, keysFile)],
    against: flags.against === undefined ? [] : [flags.against],
  })
  printReport(report, formatReport, flags, context)
}

function addBenchFlags(command: Command, roundsDefault: number): Command {
  return command
    .option('--payload <size>', 'size of a write', readBytes, 256)
    .option(
      '--rounds <count>',
      'number of rounds; results are their medians',
      readPositive,
      roundsDefault,
    )
    .option(
      '--dir <directory>',
      'directory on the disk to measure; test files are removed',
      tmpdir(),
    )
    .option('--json', 'print JSON')
}

interface Surroundings {
  readonly directory: string
  readonly onProgress: (text: string) => void
  readonly signal: AbortSignal
}

function surroundings(flags: BenchFlags, { output, signal }: CommandContext): Surroundings {
  return { directory: flags.dir, onProgress: (text) => output.note(text), signal }
}

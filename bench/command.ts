import type { Command } from 'commander'
import { addBenchCluster } from './cluster/command.js'
import type { BenchFlags } from './flags.js'
import { addBenchFlags, runContextOf } from './flags.js'
import { formatFsyncReport } from './fsync/format.js'
import { benchFsync } from './fsync/run.js'
import type { CommandContext } from '../src/cli/context.js'
import { readPositive } from '../src/cli/flags.js'
import { printReport } from './report.js'
import { addBenchAppend } from './append/command.js'
import { addBenchDisk } from './disk/command.js'
import { addBenchOverload } from './overload/command.js'
import { addBenchPartitions } from './partitions/command.js'
import { addBenchSnapshot } from './snapshot/command.js'

interface FsyncFlags extends BenchFlags {
  readonly operations: number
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
      ...runContextOf(flags, context),
      payloadBytes,
      rounds,
      operations,
    })
    printReport(report, formatFsyncReport, flags, context)
  })
}

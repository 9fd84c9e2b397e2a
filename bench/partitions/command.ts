import { Option } from 'commander'
import type { Command } from 'commander'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { formatPartitionsReport, formatSleepReport } from './format.js'
import { benchPartitions } from './run.js'
import { benchSleep } from './sleep.js'
import { benchMachines } from './stores.js'
import type { BenchMachine } from './stores.js'
import type { CommandContext } from '../../src/cli/context.js'
import { readPositive } from '../../src/cli/flags.js'
import { printReport } from '../report.js'

interface PartitionsFlags {
  readonly count: number
  readonly machine: BenchMachine
  readonly atOnce: number
  readonly busy: number
  readonly clients: number
  readonly seconds: number
  readonly dir: string
  readonly sleep?: true
  readonly json?: true
}

/** `clustor bench partitions`: what many partitions cost. */
export function addBenchPartitions(bench: Command, context: CommandContext): void {
  bench
    .command('partitions')
    .description('measure many partitions: idle, busy and during failover')
    .option('--count <count>', 'partitions', readPositive, 1_000)
    .addOption(
      new Option('--machine <name>', 'what the partitions are')
        .choices(benchMachines)
        .default('key-value'),
    )
    .option('--at-once <count>', 'how many are created at the same time', readPositive, 16)
    .option('--busy <count>', 'how many are written to at the same time', readPositive, 100)
    .option('--clients <count>', 'writers of all busy partitions together', readPositive, 10_000)
    .option('--seconds <count>', 'measured seconds of each part', readPositive, 10)
    .option(
      '--dir <directory>',
      'directory on the disk to use; test files are removed',
      diskTmpdir(),
    )
    .option('--sleep', 'measure what they cost while they sleep, and the call that wakes one')
    .option('--json', 'print JSON')
    .action(async ({ dir: directory, ...flags }: PartitionsFlags) => {
      const onProgress = (text: string): void => context.output.note(text)
      const { signal } = context
      const bench = { ...flags, directory, onProgress, signal }
      if (flags.sleep) printReport(await benchSleep(bench), formatSleepReport, flags, context)
      else printReport(await benchPartitions(bench), formatPartitionsReport, flags, context)
    })
}

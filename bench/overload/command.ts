import type { Command } from 'commander'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { formatOverloadReport } from './format.js'
import { benchOverload } from './run.js'
import type { CommandContext } from '../../src/cli/context.js'
import { readBytes, readPositive } from '../../src/cli/flags.js'
import { printReport } from '../report.js'

interface OverloadFlags {
  readonly payload: number
  readonly clients: number
  readonly connections: number
  readonly factor: number
  readonly seconds: number
  readonly admissionMs?: number
  readonly dir: string
  readonly json?: true
}

/** `clustor bench overload`: what becomes of writes that are too many. */
export function addBenchOverload(bench: Command, context: CommandContext): void {
  bench
    .command('overload')
    .description('measure three nodes under more load than they can take')
    .option('--payload <size>', 'size of a value', readBytes, 256)
    .option('--clients <count>', 'clients used to find the capacity', readPositive, 1_000)
    .option('--connections <count>', 'connections of the loading process', readPositive, 4)
    .option('--factor <count>', 'offered load, as a multiple of the capacity', readPositive, 3)
    .option('--seconds <count>', 'measured seconds of each load', readPositive, 5)
    .option('--admission-ms <count>', 'the option admissionMs of the nodes', readPositive)
    .option(
      '--dir <directory>',
      'directory on the disk to use; test files are removed',
      diskTmpdir(),
    )
    .option('--json', 'print JSON')
    .action(async (flags: OverloadFlags) => {
      const { payload: payloadBytes, dir: directory, admissionMs, ...load } = flags
      const limit = admissionMs === undefined ? [] : [`--admission-ms=${admissionMs}`]
      const report = await benchOverload({
        ...load,
        payloadBytes,
        directory,
        nodeFlags: ['--durability=group', ...limit],
        onProgress: (text) => context.output.note(text),
        signal: context.signal,
      })
      printReport(report, formatOverloadReport, flags, context)
    })
}

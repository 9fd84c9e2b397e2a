import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { Option } from 'commander'
import { ClustorError } from '../../src/base/errors.js'
import type { CommandContext } from '../../src/cli/context.js'
import { exitCodes } from '../../src/cli/exit-codes.js'
import { readDuration, readPositive } from '../../src/cli/flags.js'
import { optionTable } from '../../src/config/options.js'
import type { BenchFlags } from '../flags.js'
import { addBenchFlags, runContextOf } from '../flags.js'
import { readPagePath } from '../html/page.js'
import { printReport } from '../report.js'
import { formatFsyncReport } from './format.js'
import { formatFsyncPage } from './html.js'
import { benchFsync } from './run.js'

interface FsyncFlags extends BenchFlags {
  readonly seconds: number
  readonly operations?: number
  readonly electionTimeout: number
  readonly check?: true
  readonly html?: string
}

/** kWriteBytesMax of native/os/raw_bench.cc. */
const payloadBytesMax = 16 * 1024 * 1024

/** `clustor bench fsync`. */
export function addBenchFsync(bench: Command, context: CommandContext): void {
  const timeoutMs = optionTable.electionTimeoutMsMin.default
  const command = bench
    .command('fsync')
    .description('measure the sync latency of a disk, and say whether it is good enough')
    .option('--seconds <count>', 'length of the whole measurement', readPositive, 10)
    .addOption(
      new Option('--operations <count>', 'instead of a time: synced writes per loop and round')
        .argParser(readPositive)
        .conflicts('seconds'),
    )
    .addOption(
      new Option('--election-timeout <duration>', 'electionTimeoutMsMin of your nodes')
        .argParser(readDuration)
        .default(timeoutMs, `${timeoutMs}ms`),
    )
    .option('--check', 'exit with 1 unless the verdict is good')
    .option('--html <file>', 'also write an HTML report', readPagePath)
  addBenchFlags(command, 5).action(async (flags: FsyncFlags) => {
    const { payload: payloadBytes, rounds, operations = null } = flags
    if (payloadBytes < 1 || payloadBytes > payloadBytesMax) {
      const message = `--payload ${payloadBytes} is out of range; it must be from 1B to 16MiB`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    const report = await benchFsync({
      ...runContextOf(flags, context),
      payloadBytes,
      rounds,
      operations,
      seconds: operations === null ? flags.seconds : null,
      electionTimeoutMs: flags.electionTimeout,
    })
    // The figures are printed first, so that a page that cannot be written does not cost the measurement.
    printReport(report, formatFsyncReport, flags, context)
    if (flags.check && report.verdict.rating !== 'good') context.exitCode = exitCodes.failed
    if (flags.html !== undefined) await writeFile(flags.html, formatFsyncPage(report))
  })
}

import { Option } from 'commander'
import type { Command } from 'commander'
import type { CommandContext } from '../../src/cli/context.js'
import { readBytes, readPositive, readPositives } from '../../src/cli/flags.js'
import { addRunFlags, listOption, runContextOf } from '../flags.js'
import type { BenchFlags } from '../flags.js'
import { printReport } from '../report.js'
import type { Definition } from './clustor.js'
import { formatSqlReport } from './format.js'
import { benchMounts, formatMountReport } from './mounts.js'
import { benchSql } from './run.js'
import type { SystemName } from './run.js'
import { loadNames } from './system.js'
import type { LoadName } from './system.js'

interface SqlFlags extends Omit<BenchFlags, 'payload'> {
  readonly definition: readonly Definition[]
  readonly against?: readonly 'postgres'[]
  readonly load: readonly LoadName[]
  readonly clients: readonly number[]
  readonly scale: number
  readonly seconds: number
  readonly warmUp: number
  readonly restart: boolean
  readonly baseline?: string
  readonly largeScale?: number
  readonly mounts?: true
  readonly largeWrite?: number
}

/** `clustor bench sql`. */
export function addBenchSql(bench: Command, context: CommandContext): void {
  const kinds: Definition[] = ['database', 'encrypted', 'sqlite', 'memory']
  const command = bench
    .command('sql')
    .description("measure pgbench's transactions and ORM code on three nodes")
    .addOption(
      listOption(
        '--definition <kinds>',
        'defineDatabase, the same with keys, or the storage of a machine',
        kinds,
      ).default(['database', 'sqlite']),
    )
    .addOption(listOption('--against <systems>', 'also measure in each round', ['postgres']))
    .addOption(
      listOption('--load <loads>', 'transactions to measure', loadNames).default([
        'tpcb',
        'update',
      ]),
    )
    .option(
      '--clients <counts>',
      'concurrent clients, comma-separated',
      readPositives,
      [1, 16, 64, 256],
    )
    .option('--scale <count>', 'branches of 100,000 accounts each', readPositive, 10)
    .option('--large-scale <count>', 'also measure a database of this scale', readPositive)
    .option('--baseline <checkout>', 'also measure the database of another built checkout')
    .option(
      '--seconds <count>',
      'measured seconds of a slice; 10 cover a checkpoint',
      readPositive,
      10,
    )
    .option('--warm-up <seconds>', 'load before the first slice of each load', readPositive, 8)
    .option(
      '--restart',
      'also kill all nodes under load, and measure the time until a write',
      false,
    )
    .addOption(
      new Option('--mounts', 'instead compare a mount with sqlClient and a plain file').conflicts([
        'definition',
        'against',
        'load',
        'clients',
        'scale',
        'largeScale',
        'baseline',
        'restart',
        'rounds',
      ]),
    )
    .addOption(
      new Option(
        '--large-write <size>',
        'with --mounts, also measure the memory for one transaction of this size',
      )
        .argParser(readBytes)
        .implies({ mounts: true }),
    )
  addRunFlags(command, 3).action((flags: SqlFlags) => measure(flags, context))
}

async function measure(flags: SqlFlags, context: CommandContext): Promise<void> {
  if (flags.mounts) {
    printReport(
      await benchMounts(flags, runContextOf(flags, context)),
      formatMountReport,
      flags,
      context,
    )
    return
  }
  const {
    definition,
    against = [],
    load: loads,
    clients,
    scale,
    rounds,
    seconds,
    warmUp: warmUpSeconds,
    restart,
    baseline,
    largeScale,
  } = flags
  const variants: SystemName[] = []
  if (baseline !== undefined) variants.push('baseline')
  if (largeScale !== undefined) variants.push('large')
  const settings = {
    systems: [...definition, ...variants, ...against],
    loads,
    clients,
    scale,
    rounds,
    seconds,
    warmUpSeconds,
    restart,
    baseline,
    largeScale,
  }
  printReport(
    await benchSql(settings, runContextOf(flags, context)),
    formatSqlReport,
    flags,
    context,
  )
}

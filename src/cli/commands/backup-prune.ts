/** `clustor backup prune`: deletes what a retention no longer needs. */
import type { Command } from 'commander'
import { InvalidArgumentError } from 'commander'

import { parseDuration } from '../../config/units.js'
import type { PrunedPartition } from '../../snapshot.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import { readPositive } from '../flags.js'
import type { LogFlags } from '../log-flags.js'
import { withKeyFile } from '../log-flags.js'
import { formatTable } from '../tables.js'

interface PruneFlags extends LogFlags {
  readonly keep?: number
  readonly keepSnapshots?: number
  readonly cluster?: string
  readonly partition?: string
  readonly dryRun?: true
}

const dayMs = 86_400_000

/** Adds the flags and the action to the command `prune`. */
export function addPruneFlags(command: Command, context: CommandContext): void {
  command
    .option(
      '--keep <duration>',
      'keep every moment of this period restorable, such as 30d or 12h (default: 7d)',
      readPeriod,
    )
    .option(
      '--keep-snapshots <count>',
      'keep this many snapshots of each partition, and the log after them',
      readPositive,
    )
    .option('--cluster <name>', 'prune only this cluster')
    .option('--partition <name>', 'prune only this partition')
    .option('--dry-run', 'show what would be deleted, and delete nothing')
    .action((place: string, flags: PruneFlags) => prune(place, flags, context))
}

async function prune(place: string, flags: PruneFlags, context: CommandContext): Promise<void> {
  const { keep: keepMs, keepSnapshots, cluster, partition, dryRun = false } = flags
  const { output, signal } = context
  const { pruneBackup } = await import('../../snapshot.js')
  const pruned = await withKeyFile(flags, ({ keys }) =>
    pruneBackup(place, { keepMs, keepSnapshots, cluster, partition, dryRun, keys, signal }),
  )
  if (pruned.some(({ damage }) => damage !== null)) context.exitCode = exitCodes.failed
  if (flags.json) {
    for (const each of pruned) output.json({ ...each, dryRun })
    return
  }
  const numbers = ['objects', 'histories', 'first entry kept']
  const head = ['cluster', 'partition', ...numbers, 'damage']
  output.line(formatTable(head, pruned.map(rowOf), output, numbers))
  const count = pruned.reduce((sum, { deleted }) => sum + deleted.length, 0)
  const objects = `${count} ${count === 1 ? 'object' : 'objects'}`
  output.line(dryRun ? `would delete ${objects}; nothing was changed` : `deleted ${objects}`)
}

const rowOf = (pruned: PrunedPartition): string[] => [
  pruned.cluster,
  pruned.partition,
  String(pruned.deleted.length),
  String(pruned.histories),
  pruned.firstIndex === 0 ? '-' : String(pruned.firstIndex),
  pruned.damage ?? '',
]

/** A bare number is refused: `--keep 30` must not mean milliseconds. */
function readPeriod(text: string): number {
  const [, count, unit] = /^(\d+)([dw])$/.exec(text) ?? []
  if (count !== undefined) return Number(count) * dayMs * (unit === 'w' ? 7 : 1)
  const ms = /\d$/.test(text) && text !== '0' ? null : parseDuration(text)
  if (ms !== null) return ms
  throw new InvalidArgumentError('It must be a duration with a unit, such as 4w, 30d or 12h.')
}

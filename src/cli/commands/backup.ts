import type { Command } from 'commander'
import { InvalidArgumentError, Option } from 'commander'
import { ClustorError } from '../../base/errors.js'
import { shellWord } from '../../base/shell-word.js'
import type { BackupContents, StoppedMember } from '../../index.js'
import { confirm } from '../confirmation.js'
import type { CommandContext } from '../context.js'
import { loadEngine } from '../engine.js'
import { describeRollback } from '../rollback-preview.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readDuration, readPositive } from '../flags.js'
import type { LogFlags } from '../log-flags.js'
import { withKeyFile } from '../log-flags.js'
import { progressNotes } from '../progress-notes.js'
import { printStartSteps } from '../restored-start.js'
import { workTimeoutMs } from '../snapshot-work.js'
import { formatTable } from '../tables.js'
import { createAll, createOne } from './backup-create.js'
import { addPruneFlags } from './backup-prune.js'
import { addRollbackFlags } from './backup-rollback.js'

const placeArgument = 'a directory, or s3://BUCKET/PREFIX?endpoint=URL, as in backupTo'

/** `clustor backup`: brings everything to where `backupTo` says, and back. */
export function addBackup(program: Command, context: CommandContext): void {
  const backup = program.command('backup').description('update, verify, prune and restore backups')
  const creating = backup
    .command('create')
    .description('update the backup at backupTo now: of the whole cluster, or of --partition')
  addClientFlags(creating, context, workTimeoutMs).action((flags: ClientFlags) => {
    const isNamed =
      creating.getOptionValueSource('partition') === 'cli' ||
      context.environment.CLUSTOR_PARTITION !== undefined
    return (isNamed ? createOne : createAll)(flags, context)
  })
  addPlace(backup, 'list', 'show what can be restored').action(
    async (place: string, flags: LogFlags) => {
      show(await listSome(place, context, { includeControl: !flags.json }), flags, context)
    },
  )
  addPlace(backup, 'verify', 'check every byte; exit code 1 on corruption or a gap').action(
    async (place: string, flags: LogFlags) => {
      const { verifyBackup } = await loadEngine()
      const found = await withKeyFile(flags, ({ keys }) =>
        verifyBackup(place, { keys, includeControl: !flags.json, ...watched(flags, context) }),
      )
      if (found.length === 0) throw noBackup(place)
      if (found.some(({ damage, conflict }) => (damage ?? conflict) !== undefined))
        context.exitCode = exitCodes.failed
      show(found, flags, context)
    },
  )
  addPruneFlags(addPlace(backup, 'prune', 'delete what is older than the retention'), context)
  addRestoreFlags(addPlace(backup, 'restore', 'restore a backup into a data directory'), context)
  const rollingBack = backup
    .command('rollback')
    .description('roll --partition of the running cluster back to --index or --at of its backup')
  addRollbackFlags(addTargetFlags(rollingBack), context)
}

function addRestoreFlags(command: Command, context: CommandContext): void {
  command
    .requiredOption('--to <dir>', "data directory: a new one, or with --as replace a member's")
    .addOption(
      new Option(
        '--as <how>',
        'clone: a new cluster; replace: roll this stopped cluster back; rejoin: seed a node that lost its disk',
      )
        .choices(Object.keys(restoring))
        .default('clone'),
    )
    .option('--partition <name>', 'partition to restore (default for a clone: all)')
    .option('--from-cluster <name>', 'source cluster, if the backup holds several')
    .option('--cluster <name>', 'name of the new cluster; by default the old one with -restored')
  addTargetFlags(command)
    .option('--skip-missing', 'for a clone: leave out the partitions that cannot be restored')
    .option(
      '--machine <partition=name>',
      'for a clone: the state machine of a partition whose backup does not name it; repeatable',
      addMachine,
    )
    .option('--without-control', 'for a clone: ignore _control, and lose roles and revocations')
    .option('--yes', 'with --as replace: skip the confirmation')
    .action((place: string, flags: RestoreFlags) => restoring[flags.as](place, flags, context))
}

const addTargetFlags = (command: Command): Command =>
  command
    .option('--index <index>', 'restore up to this entry', readPositive)
    .option(
      '--at <time>',
      'restore what was written by this time, such as 2026-12-17T09:30:00Z',
      readTime,
    )
    .option(
      '--retain-log <duration>',
      'also restore the entries of this period that the snapshot covers, such as 24h',
      readDuration,
    )

const restoring = { clone, replace, rejoin }

interface RestoreFlags extends LogFlags {
  readonly to: string
  readonly as: keyof typeof restoring
  readonly yes?: true
  readonly skipMissing?: true
  readonly withoutControl?: true
  readonly machine?: Readonly<Record<string, string>>
  readonly partition?: string
  readonly fromCluster?: string
  readonly cluster?: string
  readonly index?: number
  readonly at?: number
  readonly retainLog?: number
}

const addPlace = (backup: Command, name: string, description: string): Command =>
  backup
    .command(name)
    .description(description)
    .argument('<place>', placeArgument)
    .option('--keys <file>', 'key file of the cluster')
    .option('--allow-plain', 'with --keys: accept what was stored before the cluster had keys')
    .option('--json', 'print JSON')

const watched = (flags: LogFlags, { output, signal }: CommandContext) => ({
  signal,
  onProgress: progressNotes(output, flags),
})

function show(found: readonly BackupContents[], flags: LogFlags, { output }: CommandContext): void {
  if (flags.json) {
    for (const each of found) output.json(each)
    return
  }
  const rows = found.map((each) => [
    each.cluster,
    each.partition,
    ...[each.snapshots, each.firstIndex, each.lastIndex].map(String),
    each.lastMs === null ? '-' : new Date(each.lastMs).toISOString(),
    each.damage ?? each.conflict ?? '',
  ])
  const numbers = ['snapshots', 'first entry', 'last entry']
  const head = ['cluster', 'partition', ...numbers, 'stored', 'damage']
  output.line(formatTable(head, rows, output, numbers))
  for (const { partition, gaps } of found.filter(({ damage }) => damage === null)) {
    for (const { firstIndex, lastIndex } of gaps) {
      output.note(
        `${partition}: entries ${firstIndex} to ${lastIndex} are missing; a later snapshot covers them`,
      )
    }
  }
}

function warn(warnings: readonly string[], { output }: CommandContext): void {
  for (const warning of warnings) output.note(`warning: ${warning}`)
}

async function clone(place: string, flags: RestoreFlags, context: CommandContext): Promise<void> {
  const [{ cluster, partition: first }] = await choose(place, flags, context)
  const newCluster = flags.cluster ?? `${cluster}-restored`
  const { to, index, at: atMs, retainLog: retainLogMs, skipMissing, withoutControl } = flags
  const { output } = context
  const { restoreCluster } = await import('../../snapshot.js')
  const partition = index === undefined ? flags.partition : first
  const source = {
    from: place,
    cluster,
    partition,
    index,
    atMs,
    skipMissing,
    withoutControl,
    machines: flags.machine,
  }
  const { partitions, warnings } = await withKeyFile(flags, ({ keys }) =>
    restoreCluster({ ...source, to, newCluster, retainLogMs, keys, ...watched(flags, context) }),
  )
  for (const each of partitions) {
    if (flags.json) output.json({ ...each, cluster: newCluster })
    else output.line(`restored ${each.partition} up to entry ${each.index} in ${each.directory}`)
  }
  warn(warnings, context)
  if (flags.json) return
  await printStartSteps(
    { dataDir: to, cluster: newCluster, oldCluster: cluster, keysFile: flags.keys },
    context,
  )
}

/** The cluster goes on under its name, with what the backup holds. */
async function replace(place: string, flags: RestoreFlags, context: CommandContext): Promise<void> {
  assertOldCluster(flags)
  if (flags.partition === '_control') {
    const message =
      "_control cannot be rolled back: it would forget nodes, partitions and revocations that exist. Restore a new cluster with --as clone, or continue from a node's copy with `clustor recover force`"
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const [{ cluster, partition }] = await choose(place, flags, context)
  const { to, index, at: atMs, retainLog: retainLogMs } = flags
  const { inspectMember, replaceFromBackup } = await loadEngine()
  const replaced = await withKeyFile(flags, async ({ keys }) => {
    const options = { from: place, cluster, partition, to, index, atMs, retainLogMs, keys }
    const member = await inspectMember(options)
    for (const line of consequences(member, partition)) context.output.note(line)
    return await replaceFromBackup({
      ...options,
      ...watched(flags, context),
      confirm: async (preview) => {
        context.output.note(describeRollback(preview))
        if (flags.yes) return
        warn(preview.warnings, context)
        await confirmReplacing(member, context)
      },
    })
  })
  warn(replaced.warnings, context)
  if (flags.json) {
    context.output.json({ ...replaced, cluster })
    return
  }
  const { output } = context
  output.line(`restored ${partition} up to entry ${replaced.index} in ${replaced.directory}`)
  output.line(`its previous data is in ${replaced.aside}`)
  if (replaced.waitsForPeers) {
    output.line(
      `start the nodes of ${partition}; it serves again once a majority of them has the rollback`,
    )
  } else {
    output.line(`start this node first, then the other nodes of ${partition} one at a time`)
    output.line(
      `keep each stopped until \`clustor repair\` lists ${partition} on the one before: together they could accept writes that are then lost`,
    )
  }
  output.line(
    `if the other nodes are permanently lost, also run: clustor recover force ${shellWord(to)}${flags.keys === undefined ? '' : ` --keys ${shellWord(flags.keys)}`}`,
  )
}

/** A node that has lost its disk gets from the backup what the others need not send it. */
async function rejoin(place: string, flags: RestoreFlags, context: CommandContext): Promise<void> {
  assertOldCluster(flags)
  if ((flags.index ?? flags.at ?? flags.retainLog) !== undefined) {
    const message =
      'a rejoining node gets the latest state: omit --index and --at, and --retain-log'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const [{ cluster, partition }] = await choose(place, flags, context)
  const { to } = flags
  const { rejoinFromBackup } = await loadEngine()
  const restored = await withKeyFile(flags, ({ keys }) =>
    rejoinFromBackup({ from: place, cluster, partition, to, keys, ...watched(flags, context) }),
  ).catch((error: unknown) => {
    // Without a snapshot there is nothing to seed, and the node needs nothing: a script should go on.
    if (error instanceof ClustorError && error.fields['snapshotCount'] === 0) return null
    throw error
  })
  if (flags.json) {
    context.output.json({ ...(restored ?? { snapshotIndex: 0, index: 0 }), cluster })
    return
  }
  const { output } = context
  output.line(
    restored === null
      ? `nothing to seed: the backup of ${partition} has no snapshot yet`
      : `the snapshot of entry ${restored.index} is in ${restored.directory}`,
  )
  output.line('start the node as before: it rejoins and fetches the rest from the other nodes')
}

function assertOldCluster({ cluster, as }: RestoreFlags): void {
  if (cluster === undefined) return
  const message = `--cluster names a new cluster; with --as ${as} the cluster keeps its name`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

/** What is given up, before it is. */
const consequences = ({ node, cluster, others }: StoppedMember, partition: string): string[] => [
  `partition ${partition} of cluster ${cluster} will continue from the backup, on node ${node}`,
  ...others.map((other) => `  ${other.partition}: up to entry ${other.lastIndex}, as it is here`),
  others.length === 0
    ? `Other partitions are untouched. The other nodes must be stopped; when they restart, they replace only their copy of ${partition}.`
    : 'The other nodes must be stopped. When they restart, they set their data aside and rejoin.',
]

function confirmReplacing(
  { cluster, others }: StoppedMember,
  { output, signal }: CommandContext,
): Promise<void> {
  if (others.length > 0) {
    output.note('Be sure that no other node has newer data for the partitions listed above.')
  }
  const { stdin: input, stderr } = process
  return confirm(cluster, { input, output: stderr, signal })
}

async function listSome(
  place: string,
  { signal }: CommandContext,
  { includeControl = false } = {},
): Promise<readonly BackupContents[]> {
  const { listBackup } = await loadEngine()
  const found = await listBackup(place, { signal, includeControl })
  if (found.length === 0) throw noBackup(place)
  return found
}

const noBackup = (place: string): ClustorError =>
  new ClustorError(
    'ERR_NOT_FOUND',
    `${place} holds no backup; use the same location as in backupTo`,
  )

/** Partitions of one cluster; several only for a new cluster, and not with an index, which means something else in each. */
async function choose(
  place: string,
  flags: RestoreFlags,
  context: CommandContext,
): Promise<readonly [BackupContents, ...BackupContents[]]> {
  const all = await listSome(place, context)
  const found = all.filter(
    ({ cluster, partition }) =>
      cluster === (flags.fromCluster ?? cluster) &&
      (flags.partition === undefined ? !partition.startsWith('_') : partition === flags.partition),
  )
  const [first, ...others] = found
  const takesSeveral = flags.as === 'clone' && flags.index === undefined
  const isClear = others.every(({ cluster }) => takesSeveral && cluster === first?.cluster)
  if (first !== undefined && isClear) return [first, ...others]
  const names = all.map(({ cluster, partition }) => `${cluster}/${partition}`).join(', ')
  // A clone takes all partitions of one cluster, and --partition would leave the others out.
  const needsPartition = first === undefined || !takesSeveral
  const message = `${place} has ${names}; choose with ${needsPartition ? '--partition and ' : ''}--from-cluster`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

function addMachine(
  text: string,
  earlier: Readonly<Record<string, string>> = {},
): Record<string, string> {
  const [, partition, name] = /^([^=]+)=(.+)$/.exec(text) ?? []
  if (partition !== undefined && name !== undefined) return { ...earlier, [partition]: name }
  throw new InvalidArgumentError('It must be a partition and a machine, such as shop=sql.')
}

function readTime(text: string): number {
  const ms = Date.parse(text)
  // Date.parse makes a year of any number.
  if (/^\d{4}-\d\d-\d\d/.test(text) && !Number.isNaN(ms)) return ms
  throw new InvalidArgumentError('It must be a time such as 2026-12-17T09:30:00Z.')
}

import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { InvalidArgumentError, Option } from 'commander'
import { ClustorError } from '../../base/errors.js'
import type { BackupContents, StoppedMember } from '../../index.js'
import { confirm } from '../confirmation.js'
import type { CommandContext } from '../context.js'
import { printAnswers } from '../each-node.js'
import { loadEngine } from '../engine.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readPositive } from '../flags.js'
import type { LogFlags } from '../log-flags.js'
import { withKeyFile } from '../log-flags.js'
import { progressNotes } from '../progress-notes.js'
import { askWithProgress, workTimeoutMs } from '../snapshot-work.js'
import { formatTable } from '../tables.js'

const placeArgument = 'a directory, or s3://BUCKET/PREFIX?endpoint=URL, as in backupTo'

/** `clustor backup`: brings everything to where `backupTo` says, and back. */
export function addBackup(program: Command, context: CommandContext): void {
  const backup = program.command('backup').description('update, verify and restore backups')
  const creating = backup.command('create').description('update the backup at backupTo now')
  addClientFlags(creating, context)
    .setOptionValueWithSource('timeout', workTimeoutMs, 'default')
    .action((flags: ClientFlags) => create(flags, context))
  addPlace(backup, 'list', 'show what can be restored').action(
    async (place: string, flags: LogFlags) => {
      show(await listSome(place, context), flags, context)
    },
  )
  addPlace(backup, 'verify', 'check every byte; exit code 1 on corruption').action(
    async (place: string, flags: LogFlags) => {
      const { verifyBackup } = await loadEngine()
      const found = await withKeyFile(flags, ({ keys }) =>
        verifyBackup(place, { keys, ...watched(flags, context) }),
      )
      if (found.length === 0) throw noBackup(place)
      if (found.some(({ damage }) => damage !== null)) context.exitCode = exitCodes.failed
      show(found, flags, context)
    },
  )
  addPlace(backup, 'restore', 'restore a backup into a data directory')
    .requiredOption('--to <dir>', "data directory: a new one, or with --as replace a member's")
    .addOption(
      new Option(
        '--as <how>',
        'clone: a new cluster; replace: roll this cluster back; rejoin: seed a node that lost its disk',
      )
        .choices(Object.keys(restoring))
        .default('clone'),
    )
    .option('--partition <name>', 'partition to restore (default for a clone: all)')
    .option('--from-cluster <name>', 'source cluster, if the backup holds several')
    .option('--cluster <name>', 'name of the new cluster; by default the old one with -restored')
    .option('--index <index>', 'restore up to this entry', readPositive)
    .addOption(
      new Option(
        '--at <time>',
        'restore what had been uploaded by this time, such as 2026-12-17T09:30:00Z',
      )
        .argParser(readTime)
        .conflicts('index'),
    )
    .option('--yes', 'with --as replace: skip the confirmation')
    .action((place: string, flags: RestoreFlags) => restoring[flags.as](place, flags, context))
}

const restoring = { clone, replace, rejoin }

interface RestoreFlags extends LogFlags {
  readonly to: string
  readonly as: keyof typeof restoring
  readonly yes?: true
  readonly partition?: string
  readonly fromCluster?: string
  readonly cluster?: string
  readonly index?: number
  readonly at?: number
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

async function create(flags: ClientFlags, context: CommandContext): Promise<void> {
  const answers = await askLeader(flags, context)
  // Only the leader ships.
  const shipped = answers.filter((each) => 'answer' in each)
  if (shipped.length > 0) context.exitCode = exitCodes.ok
  const row = ({ index }: { index: number }): string[][] => [[String(index)]]
  const failed = answers.filter((each) => 'error' in each && each.error.code !== 'ERR_NOT_LEADER')
  const shown = [shipped, failed].find((some) => some.length > 0) ?? answers
  printAnswers(shown, ['last entry'], row, { flags, output: context.output })
}

/** Nobody leads during an election, which ends within a few of these pauses. */
const election = { pauseMs: 500, pausesMax: 10 }

async function askLeader(flags: ClientFlags, context: CommandContext) {
  for (let pauses = 0; ; pauses++) {
    const answers = await askWithProgress<{ index: number }>(
      { operation: 'backup' },
      flags,
      context,
    )
    const codes = answers.map((each) => ('error' in each ? each.error.code : null))
    const isLeaderless =
      codes.includes('ERR_NOT_LEADER') &&
      codes.every((code) => code === 'ERR_NOT_LEADER' || code === 'ERR_UNAVAILABLE')
    if (!isLeaderless || pauses === election.pausesMax) return answers
    await pause(election.pauseMs, undefined, { signal: context.signal })
  }
}

function show(found: readonly BackupContents[], flags: LogFlags, { output }: CommandContext): void {
  if (flags.json) {
    for (const each of found) output.json(each)
    return
  }
  const rows = found.map(({ cluster, partition, snapshots, lastIndex, lastMs, damage }) => [
    cluster,
    partition,
    String(snapshots),
    String(lastIndex),
    lastMs === null ? '-' : new Date(lastMs).toISOString(),
    damage ?? '',
  ])
  const head = ['cluster', 'partition', 'snapshots', 'last entry', 'stored', 'damage']
  output.line(formatTable(head, rows, output, ['snapshots', 'last entry']))
}

async function clone(place: string, flags: RestoreFlags, context: CommandContext): Promise<void> {
  const chosen = await choose(place, flags, context)
  const newCluster = flags.cluster ?? `${chosen[0].cluster}-restored`
  const { to, index, at: atMs } = flags
  const { output } = context
  const { restoreBackup } = await loadEngine()
  const options = { from: place, to, newCluster, index, atMs, ...watched(flags, context) }
  for (const { cluster, partition } of chosen) {
    const restored = await withKeyFile(flags, ({ keys }) =>
      restoreBackup({ ...options, cluster, partition, keys }),
    )
    if (flags.json) output.json({ ...restored, cluster: newCluster })
    else output.line(`restored ${partition} up to entry ${restored.index} in ${restored.directory}`)
  }
  if (flags.json) return
  const partitions = chosen.map(({ partition }) => partition).join(',')
  const keysFile = flags.keys === undefined ? '' : ` --keys-file ${flags.keys}`
  output.line(
    `start it: clustor start --cluster ${newCluster} --node-id n1 --data-dir ${to} --partitions ${partitions}${keysFile} --listen … --client-listen …`,
  )
}

/** The cluster goes on under its name, with what the backup holds. */
async function replace(place: string, flags: RestoreFlags, context: CommandContext): Promise<void> {
  assertOldCluster(flags)
  const [{ cluster, partition }] = await choose(place, flags, context)
  const { to, index, at: atMs } = flags
  const { inspectMember, replaceFromBackup } = await loadEngine()
  const replaced = await withKeyFile(flags, async ({ keys }) => {
    const options = { from: place, cluster, partition, to, index, atMs, keys }
    const member = await inspectMember(options)
    for (const line of consequences(member, partition)) context.output.note(line)
    if (!flags.yes) await confirmReplacing(member, context)
    return await replaceFromBackup({ ...options, ...watched(flags, context) })
  })
  if (flags.json) {
    context.output.json({ ...replaced, cluster })
    return
  }
  const { output } = context
  output.line(`restored ${partition} up to entry ${replaced.index} in ${replaced.directory}`)
  output.line(`its previous data is in ${replaced.aside}`)
  output.line('start this node first, with its usual command; the others rejoin it when they start')
}

/** A node that has lost its disk gets from the backup what the others need not send it. */
async function rejoin(place: string, flags: RestoreFlags, context: CommandContext): Promise<void> {
  assertOldCluster(flags)
  if (flags.index !== undefined || flags.at !== undefined) {
    const message = 'a rejoining node gets the latest state: omit --index and --at'
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  const [{ cluster, partition }] = await choose(place, flags, context)
  const { to } = flags
  const { rejoinFromBackup } = await loadEngine()
  const restored = await withKeyFile(flags, ({ keys }) =>
    rejoinFromBackup({ from: place, cluster, partition, to, keys, ...watched(flags, context) }),
  )
  if (flags.json) {
    context.output.json({ ...restored, cluster })
    return
  }
  const { output } = context
  output.line(`the snapshot of entry ${restored.index} is in ${restored.directory}`)
  output.line('start the node as before: it rejoins and fetches the rest from the other nodes')
}

function assertOldCluster({ cluster, as }: RestoreFlags): void {
  if (cluster === undefined) return
  const message = `--cluster names a new cluster; with --as ${as} the cluster keeps its name`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

/** What is given up, before it is. */
const consequences = ({ node, cluster, others }: StoppedMember, partition: string): string[] => [
  `cluster ${cluster} will continue with the data of node ${node} and the backup of ${partition}`,
  ...others.map((other) => `  ${other.partition}: up to entry ${other.lastIndex}, as it is here`),
  'The other nodes must be stopped. When they restart, they set their data aside and rejoin.',
]

function confirmReplacing(
  { cluster }: StoppedMember,
  { output, signal }: CommandContext,
): Promise<void> {
  output.note('Be sure that no other node has newer data for the partitions that are not restored.')
  const { stdin: input, stderr } = process
  return confirm(cluster, { input, output: stderr, signal })
}

async function listSome(
  place: string,
  { signal }: CommandContext,
): Promise<readonly BackupContents[]> {
  const { listBackup } = await loadEngine()
  const found = await listBackup(place, { signal })
  if (found.length === 0) throw noBackup(place)
  return found
}

const noBackup = (place: string): ClustorError =>
  new ClustorError('ERR_NOT_FOUND', `${place} holds no backup; name the place as backupTo does`)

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
  const message = `${place} has ${names}; choose with --partition and --from-cluster`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

function readTime(text: string): number {
  const ms = Date.parse(text)
  // Date.parse makes a year of any number.
  if (/^\d{4}-\d\d-\d\d/.test(text) && !Number.isNaN(ms)) return ms
  throw new InvalidArgumentError('It must be a time such as 2026-12-17T09:30:00Z.')
}

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import type { ForcedRecovery, Survivor } from '../../index.js'
import { ClustorError } from '../../base/errors.js'
import { confirm } from '../confirmation.js'
import type { CommandContext } from '../context.js'
import { loadEngine } from '../engine.js'
import { findLogDirectories } from '../log-directories.js'
import type { LogFlags } from '../log-flags.js'
import { addLogFlags, directoryArgument, withKeyFile } from '../log-flags.js'
import type { Output } from '../output.js'
import { formatTable } from '../tables.js'

interface ForceFlags extends LogFlags {
  readonly yes?: true
}

/** `clustor recover`: offline commands for a lost majority, and for a node that must rejoin. */
export function addRecover(program: Command, context: CommandContext): void {
  const recover = program
    .command('recover')
    .description('recover from the permanent loss of a majority, or prepare a node to rejoin')
  const comparing = recover
    .command('compare')
    .description("rank the survivors' logs, without changing them")
    .argument('<dirs...>', 'data directories of the survivors')
  addLogFlags(comparing, ', one line per log').action(async (paths: string[], flags: LogFlags) => {
    await compare(paths, flags, context)
  })
  const forcing = recover
    .command('force')
    .description('make the replicas of a stopped node the only voters of their partitions')
    .argument('<dir>', directoryArgument)
    .option('--yes', 'skip the confirmation')
  addLogFlags(forcing, ', one line per log').action(async (path: string, flags: ForceFlags) => {
    await force(path, flags, context)
  })
  const settingAside = recover
    .command('set-aside')
    .description("move a stopped node's data into a subdirectory, so that it joins as a new node")
    .argument('<dir>', 'the data directory of the node')
    .option('--yes', 'skip the confirmation if the node holds the only copy of a partition')
  addLogFlags(settingAside, '').action((path: string, flags: ForceFlags) =>
    setAside(path, flags, context),
  )
  const puttingBack = recover
    .command('put-back')
    .description('return the only replica of a partition to its stopped node, after set-aside')
    .argument('<dir>', 'the directory of the partition, below damaged-<ms>')
  addLogFlags(puttingBack, '').action((path: string, flags: LogFlags) =>
    putBack(path, flags, context),
  )
}

async function putBack(copy: string, flags: LogFlags, { output }: CommandContext): Promise<void> {
  const engine = await loadEngine()
  const forced = await withKeyFile(flags, (options) => engine.putBack(copy, options))
  if (flags.json) output.json({ ...forced })
  else output.line(`${copy} is back with ${forced.index - 1} entries; start the node`)
}

async function setAside(
  dataDir: string,
  flags: ForceFlags,
  { output, signal }: CommandContext,
): Promise<void> {
  if (!existsSync(join(dataDir, 'node.json'))) {
    const message = `${dataDir} has no node.json: name the data directory of a node. Nothing was changed.`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { path: dataDir } })
  }
  const logs = await inspectAll([dataDir], flags)
  for (const each of logs) if (each.locked) throw locked(each)
  const engine = await loadEngine()
  const atRisk = engine.onlyCopies(dataDir)
  if (atRisk.length > 0) {
    output.note(
      `${dataDir} holds the only copy of ${atRisk.join(', ')}, which will be unavailable. To keep it in service, start the node and give the partition a replica on another node first.`,
    )
    const terminal = { input: process.stdin, output: process.stderr, signal }
    if (!flags.yes) await confirm(logs[0]?.cluster ?? '', terminal)
  }
  const directory = await engine.setAside(dataDir)
  if (flags.json) output.json({ directory })
  else output.line(`moved the old data to ${directory}; start the node to let it join again`)
  if (atRisk.length > 0) {
    output.note(
      `To undo this, move the contents of ${directory} back before the node starts. A node without other members founds a new, empty cluster.`,
    )
  }
}

async function compare(
  paths: readonly string[],
  flags: LogFlags,
  { output }: CommandContext,
): Promise<void> {
  const { mostAdvancedFirst } = await loadEngine()
  const survivors = await inspectAll(paths, flags)
  for (const group of groupsOf(survivors)) {
    const ranked = mostAdvancedFirst(group)
    if (flags.json) for (const [rank, each] of ranked.entries()) output.json({ rank, ...each })
    else printRanking(ranked, output)
  }
  for (const path of paths) await noteMissing(path, output)
}

async function noteMissing(dataDir: string, output: Output): Promise<void> {
  const { missingPartitions } = await loadEngine()
  for (const { partition, nodes } of missingPartitions(dataDir)) {
    output.note(
      `${dataDir} has no copy of ${partition}, which is on ${nodes.join(', ')}; if it has lost its majority, force it on one of those`,
    )
  }
}

async function inspectAll(paths: readonly string[], flags: LogFlags): Promise<Survivor[]> {
  const { inspectSurvivor } = await loadEngine()
  const found = await Promise.all(paths.map((path) => findLogDirectories(path)))
  return withKeyFile(flags, (options) =>
    Promise.all(found.flat().map((directory) => inspectSurvivor(directory, options))),
  )
}

/** Survivors of the same partition. */
function groupsOf(survivors: readonly Survivor[]): Survivor[][] {
  const groups = new Map<string, Survivor[]>()
  for (const each of survivors) {
    const name = `${each.cluster}/${each.partition}`
    groups.set(name, [...(groups.get(name) ?? []), each])
  }
  return [...groups.values()]
}

function printRanking(ranked: readonly Survivor[], output: Output): void {
  const [best] = ranked
  if (best === undefined) return
  output.line(output.bold(`cluster ${best.cluster}, partition ${best.partition}`))
  const rows = ranked.map((each) => [
    each.directory,
    ...[each.replica, each.epoch, each.lastTerm, each.lastIndex, each.commitIndex].map(String),
    each.locked ? 'a process has it open' : '',
  ])
  const numbers = ['replica', 'epoch', 'last term', 'last index', 'known committed']
  output.line(formatTable(['log', ...numbers, ''], rows, output, numbers))
  output.line(`most advanced: ${best.directory}`)
}

async function force(path: string, flags: ForceFlags, context: CommandContext): Promise<void> {
  const { output } = context
  const found = await inspectAll([path], flags)
  for (const each of found) if (each.locked) throw locked(each)
  // A replica that has just been added would make an empty partition of the others' copies.
  const isPassedOver = ({ lastIndex }: Survivor): boolean =>
    lastIndex === 0 && found.some((each) => each.lastIndex > 0)
  const survivors = found.filter((each) => !isPassedOver(each))
  for (const line of survivors.flatMap(describe)) output.note(line)
  for (const { directory } of found.filter(isPassedOver)) {
    output.note(
      `${directory} is empty and is not forced; if no other copy is left, give that directory to recover force`,
    )
  }
  await noteMissing(path, output)
  const waiting = survivors.filter(({ isRecovered }) => !isRecovered)
  if (waiting.length > 1) {
    output.note(
      `All ${waiting.length} partitions are forced, also any whose majority still runs. To force only one, name its directory.`,
    )
  }
  if (waiting.length > 0 && !flags.yes) await confirmAll(waiting, context)
  for (const each of survivors) {
    const made = each.isRecovered ? null : await forceOne(each, flags)
    if (flags.json) output.json({ ...each, forced: made })
    else output.line(`${each.directory}: ${outcomeOf(each, made)}`)
  }
}

/** What will be lost and what will count, before it is done. */
function describe(survivor: Survivor): string[] {
  const { directory, cluster, partition, replica, epoch, isRecovered } = survivor
  const { term, commitIndex, lastIndex, lastTerm } = survivor
  const head = `${directory}: cluster ${cluster}, partition ${partition}, replica ${replica}, epoch ${epoch}`
  if (isRecovered) return [head, `  recovered already, and not started since: nothing to do`]
  const counting =
    commitIndex < lastIndex
      ? `  its entries from ${commitIndex + 1} on will count as committed, whether or not they were acknowledged`
      : '  every entry that it holds is known to be committed'
  return [
    head,
    `  term ${term}; the last entry is ${lastIndex}, of term ${lastTerm}; known to be committed up to ${commitIndex}`,
    counting,
    `  lost: entries from ${lastIndex + 1} on, if other replicas acknowledged any; this log cannot tell how many`,
  ]
}

async function confirmAll(
  [first]: readonly Survivor[],
  { output, signal }: CommandContext,
): Promise<void> {
  output.note(
    'This replica will be the only voter, and all other current replicas will be rejected permanently.',
  )
  output.note(
    'Be sure that no majority can come back, and that no survivor is more advanced (compare).',
  )
  const { stdin: input, stderr } = process
  await confirm(first?.cluster ?? '', { input, output: stderr, signal })
}

const outcomeOf = ({ replica }: Survivor, made: ForcedRecovery | null): string =>
  made === null
    ? 'was recovered already; nothing was changed'
    : `replica ${replica} is the only voter from entry ${made.index} of term ${made.term} on, in epoch ${made.epoch}`

function locked({ directory }: Survivor): ClustorError {
  const message = `${directory} is in use: stop its node first. Nothing was changed.`
  return new ClustorError('ERR_LOCKED', message, { fields: { path: directory } })
}

async function forceOne({ directory }: Survivor, flags: ForceFlags): Promise<ForcedRecovery> {
  const { forceRecovery } = await loadEngine()
  return await withKeyFile(flags, (options) => forceRecovery(directory, options))
}

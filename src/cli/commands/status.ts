import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import type { NodeRow } from '../../client.js'
import type { PartitionStatus } from '../../index.js'
import { describeApplication } from '../../telemetry/application-reasons.js'
import type { NodeView, UnreachedNode } from '../cluster-view.js'
import { leaderOf, viewAwake } from '../cluster-view.js'
import { mountedPartitions } from '../config-file.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readDuration } from '../flags.js'
import { nodesAt, withoutGuesses } from '../member-endpoints.js'
import type { Output } from '../output.js'
import { formatAge } from '../quantities.js'
import { snapshotRemarks } from '../snapshot-work.js'
import { formatTable } from '../tables.js'

interface StatusFlags extends ClientFlags {
  readonly watch?: true | number
}

const watchMsDefault = 1_000

/** `clustor status`: what every node thinks. */
export function addStatus(program: Command, context: CommandContext): void {
  const command = program
    .command('status')
    .description("show each node's view of a partition")
    .option('--watch [interval]', 'refresh at this interval, by default every second', readDuration)
  addClientFlags(command, context).action(async (flags: StatusFlags) => {
    await status(flags, context)
    if (flags.watch === undefined) pointToMounts(command, context)
  })
}

/** An application leaves the partition `default` unused, but scripts rely on the table and the exit code being those of `default`. */
function pointToMounts(command: Command, { environment, output }: CommandContext): void {
  const isExplicit =
    ['partition', 'dataDir', 'json'].some((name) => command.getOptionValueSource(name) === 'cli') ||
    environment['CLUSTOR_PARTITION'] !== undefined
  const isLocalNode = command.getOptionValueSource('endpoints') === 'config'
  if (isExplicit || !isLocalNode) return
  for (const name of mountedPartitions(environment))
    output.note(`mounted database: ${name}; \`clustor status --partition ${name}\` shows it`)
}

async function status(flags: StatusFlags, context: CommandContext): Promise<void> {
  const { signal, output } = context
  for (;;) {
    const nodes = await viewWithLeader(flags, signal).catch((error: unknown) => {
      // Ctrl-C is the normal end of a watch, also while the nodes are being asked.
      if (flags.watch !== undefined && signal.aborted) return null
      throw error
    })
    if (nodes === null) break
    if (flags.watch !== undefined) output.clearScreen()
    show(nodes, flags, output)
    context.exitCode = isWell(nodes) ? exitCodes.ok : exitCodes.notReady
    if (flags.watch === undefined) return
    const pauseMs = flags.watch === true ? watchMsDefault : flags.watch
    const stopped = await delay(pauseMs, false, { signal }).catch(() => true)
    if (stopped) break
  }
  context.exitCode = exitCodes.ok
}

/** When the leader is none of the endpoints, the other nodes of the cluster are asked as well. */
async function viewWithLeader(
  { endpoints, partition, identity }: ClientFlags,
  signal: AbortSignal,
): Promise<NodeView[]> {
  const views = await viewAwake(
    await withoutGuesses({ endpoints, identity, signal }),
    partition,
    signal,
    identity,
  )
  const guide = views.find((view) =>
    view.reachable ? view.leader !== null : view.code === 'ERR_PARTITION_UNKNOWN',
  )
  if (guide === undefined || leaderOf(views) !== null) return views
  const isAsked = ({ node, clientListen }: NodeRow): boolean =>
    views.some((view) => view.endpoint === clientListen || (view.reachable && view.nodeId === node))
  const rows = await nodesAt({ endpoints: [guide.endpoint], identity, signal })
  const others = rows
    .filter((row) => row.clientListen !== '' && !isAsked(row))
    .map(({ clientListen }) => clientListen)
  return [...views, ...(await viewAwake(others, partition, signal, identity))]
}

function show(nodes: readonly NodeView[], flags: StatusFlags, output: Output): void {
  const leader = leaderOf(nodes)
  if (flags.json) {
    output.json({
      partition: flags.partition,
      leader: leader?.nodeId ?? null,
      term: leader?.term ?? null,
      nodes: nodes.map((node) => (node.reachable ? { ...node, ready: isReady(node) } : node)),
    })
    return
  }
  const figures = ['term', 'first', 'last', 'durable', 'commit', 'applied', 'snapshot']
  const head = ['node', 'clients', 'role', 'term', 'leader', ...figures.slice(1)]
  output.line(formatTable(head, nodes.map(rowOf), output, figures))
  const { machineVersion } = (leader?.details ?? {}) as { machineVersion?: unknown }
  if (typeof machineVersion === 'number') output.line(`machine version: ${machineVersion}`)
  const { application } = (leader?.details ?? {}) as Pick<PartitionStatus, 'application'>
  if (application) {
    const isSilent = application.isRunning === false && application.ended === undefined
    output.line(
      `application: ${isSilent ? 'not heard; it was last active' : 'active'} ${describeApplication(application)}`,
    )
  }
  for (const line of [...databaseLines(nodes), ...temporaryFileLines(nodes)]) output.line(line)
  for (const line of awakeLines(nodes)) output.line(line)
  for (const line of snapshotRemarks(nodes)) output.line(line)
  for (const line of nodes.flatMap(remarksOf)) output.line(output.red(line))
  if (leader === null) output.line(output.red(`no node leads partition ${flags.partition}`))
}

/** One line for each format that a replica's SQLite file has. */
function databaseLines(nodes: readonly NodeView[]): string[] {
  return linesByText('database file', nodes, ({ databaseFile, databaseLog }) => {
    if (databaseFile === undefined) return undefined
    const { format, keyEpoch } = databaseFile
    const file = keyEpoch > 0 ? `${format}, key epoch ${keyEpoch}` : format
    return databaseLog?.carries === 'statements' ? `${file}; its log carries statements` : file
  })
}

const awakeLines = (nodes: readonly NodeView[]): string[] =>
  linesByText('kept awake by', nodes, ({ keptAwakeBy }) => keptAwakeBy)

/** One line for each different text, with the nodes that have it. */
function linesByText(
  label: string,
  nodes: readonly NodeView[],
  textOf: (details: Partial<PartitionStatus>) => string | undefined,
): string[] {
  const nodesByText = new Map<string, string[]>()
  for (const node of nodes.filter((each) => each.reachable)) {
    const text = textOf(node.details as Partial<PartitionStatus>)
    if (text !== undefined) nodesByText.set(text, [...(nodesByText.get(text) ?? []), node.nodeId])
  }
  return [...nodesByText].map(([text, names]) => `${label}: ${text} (${names.join(', ')})`)
}

/** `du` does not show the temporary files of a database. */
function temporaryFileLines(nodes: readonly NodeView[]): string[] {
  const sizes = nodes.flatMap((node) => {
    if (!node.reachable) return []
    const { temporaryBytes = 0 } = node.details as Pick<PartitionStatus, 'temporaryBytes'>
    return temporaryBytes === 0 ? [] : `${Math.ceil(temporaryBytes / 2 ** 20)} MiB (${node.nodeId})`
  })
  return sizes.length === 0 ? [] : [`temporary files: ${sizes.join(', ')}`]
}

/** What is not as it should be: a node that stopped, a disk that is full or does not answer. */
function remarksOf(node: NodeView): string[] {
  if (!node.reachable) return node.code === 'ERR_PARTITION_UNKNOWN' ? [] : [whyUnreachable(node)]
  // That somebody else leads is how it should be.
  const reasons = node.role === 'follower' && node.leader !== null ? node.why.slice(1) : node.why
  return reasons.map((reason) => `${node.nodeId}: ${reason}`)
}

const whyUnreachable = ({ endpoint, reason }: UnreachedNode): string =>
  reason.includes(endpoint) ? reason : `${endpoint}: ${reason}`

/** Somebody leads, and no node that answers has a trouble of its own, such as a full disk. */
const isWell = (nodes: readonly NodeView[]): boolean =>
  leaderOf(nodes) !== null && nodes.every((node) => !node.reachable || node.troubles.length === 0)

const isReady = (node: NodeView): boolean => node.reachable && node.leader !== null

function rowOf(node: NodeView): string[] {
  if (!node.reachable) {
    const state = node.code === 'ERR_PARTITION_UNKNOWN' ? 'no such partition' : 'unreachable'
    return ['-', node.endpoint, state, ...Array<string>(8).fill('')]
  }
  const { nodeId, endpoint, role, term, leader, snapshotAgeMs } = node
  const { firstIndex, lastIndex, durableIndex, commitIndex, appliedIndex } = node
  const indexes = [firstIndex, lastIndex, durableIndex, commitIndex, appliedIndex].map(String)
  const age = snapshotAgeMs === null ? 'none' : formatAge(snapshotAgeMs)
  return [nodeId, endpoint, role, String(term), leader ?? '-', ...indexes, age]
}

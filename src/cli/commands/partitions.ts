import type { Command } from 'commander'
import { ClustorError } from '../../client.js'
import type { ClusterAdministration, PartitionRow } from '../../client.js'
import { confirm } from '../confirmation.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { administer } from './nodes.js'

/** `clustor partitions`: which partitions the cluster has. */
export function addPartitions(program: Command, context: CommandContext): void {
  const partitions = program
    .command('partitions')
    .description('list, create, move and delete partitions')
  const add = (usage: string, description: string, timeoutMs = 30_000): Command =>
    addClientFlags(partitions.command(usage).description(description), context, timeoutMs)
  add('list', 'show every partition, its leader and its nodes').action((flags: ClientFlags) =>
    list(flags, context),
  )
  add('create <name>', 'create a partition, and choose its nodes')
    .option('--machine <kind>', 'state machine that it runs', 'key-value')
    .option('--replicas <count>', 'number of replicas, or `all` (default: up to 3)')
    .action((name: string, flags: CreateFlags) => create(name, flags, context))
  add('move <name> <from> <to>', 'move a replica to another node', moveTimeoutMs).action(
    (partition: string, from: string, to: string, flags: ClientFlags) =>
      move({ partition, from, to }, flags, context),
  )
  add('freeze <name>', 'reject all writes to a partition, for example before a migration')
    .option('--epoch <number>', 'fence epoch, higher than any earlier one (default: the next)')
    .action((name: string, flags: FenceFlags) => freeze(name, flags, context))
  add('thaw <name>', 'accept writes to a frozen partition again')
    .option('--epoch <number>', 'only when it is frozen with this fence epoch')
    .action((name: string, flags: FenceFlags) => thaw(name, flags, context))
  add('undelete <name>', 'restore a partition deleted within the last day').action(
    (name: string, flags: ClientFlags) => undelete(name, flags, context),
  )
  add(
    'mark-tenant <names...>',
    'let partitions that an earlier version has restored sleep again',
  ).action((names: string[], flags: ClientFlags) => markTenants(names, flags, context))
  addClientFlags(
    partitions
      .command('delete <name>')
      .description('delete a partition; each node keeps its files for a day'),
    context,
  )
    .option('--yes', 'skip the confirmation')
    .action((name: string, flags: DeleteFlags) => remove(name, flags, context))
}

/** A copy of all data may have to be made first. */
const moveTimeoutMs = 600_000

interface CreateFlags extends ClientFlags {
  readonly machine: string
  readonly replicas?: string
}

interface DeleteFlags extends ClientFlags {
  readonly yes?: true
}

async function list(flags: ClientFlags, context: CommandContext): Promise<void> {
  await administer(flags, context, async (cluster) => {
    const rows = await cluster.partitions()
    const head = ['partition', 'machine', 'leader', 'voters', 'nodes', '']
    return { table: { head, rows: rows.map(cellsOf) }, json: { partitions: rows } }
  })
}

async function create(
  partition: string,
  { machine, replicas: given, ...flags }: CreateFlags,
  context: CommandContext,
): Promise<void> {
  const replicas = given === undefined ? undefined : readReplicas(given)
  await administer(flags, context, async (cluster) => {
    const options = { timeoutMs: flags.timeout, ...(replicas === undefined ? {} : { replicas }) }
    await cluster.createPartition({ partition, machine, ...options })
    const row = (await cluster.partitions()).find((each) => each.partition === partition)
    const nodes = row?.nodes ?? []
    const line = `created partition ${partition} on ${nodes.join(', ')}`
    return { line, json: { partition, machine, nodes } }
  })
}

function readReplicas(text: string): number {
  if (text === 'all') return 0
  if (/^[1-7]$/.test(text)) return Number(text)
  const message = `--replicas must be a number from 1 to 7 or all, not ${text}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message)
}

async function move(
  request: { readonly partition: string; readonly from: string; readonly to: string },
  flags: ClientFlags,
  context: CommandContext,
): Promise<void> {
  await administer(flags, context, async (cluster) => {
    using _progress = sayProgress(cluster, request.partition, context)
    await cluster.movePartition({ ...request, timeoutMs: flags.timeout })
    const { partition, from, to } = request
    return { line: `${to} now holds partition ${partition} instead of ${from}`, json: request }
  })
}

const progressMs = 2_000

/** Says what a move waits for, whenever that changes. */
function sayProgress(
  cluster: ClusterAdministration,
  partition: string,
  { output }: CommandContext,
): Disposable {
  let said: string | null = null
  const look = async (): Promise<void> => {
    const row = (await cluster.partitions()).find((each) => each.partition === partition)
    const why = row?.leader === null ? 'the partition has no leader' : (row?.waitsFor ?? said)
    if (why !== null && why !== said) output.note(`waiting: ${why}`)
    said = why
  }
  const timer = setInterval(() => {
    // The move itself tells what goes wrong.
    look().catch(() => undefined)
  }, progressMs)
  return { [Symbol.dispose]: () => clearInterval(timer) }
}

interface FenceFlags extends ClientFlags {
  readonly epoch?: string
}

async function freeze(
  partition: string,
  { epoch, ...flags }: FenceFlags,
  context: CommandContext,
): Promise<void> {
  await administer(flags, context, async (cluster) => {
    const request = { partition, timeoutMs: flags.timeout, ...epochOf(epoch) }
    const { fenceEpoch } = await cluster.freezePartition(request)
    const line = `partition ${partition} is frozen with fence epoch ${fenceEpoch}`
    return { line, json: { partition, fenceEpoch } }
  })
}

async function thaw(
  partition: string,
  { epoch, ...flags }: FenceFlags,
  context: CommandContext,
): Promise<void> {
  await administer(flags, context, async (cluster) => {
    await cluster.thawPartition({ partition, timeoutMs: flags.timeout, ...epochOf(epoch) })
    return { line: `partition ${partition} accepts writes again`, json: { partition } }
  })
}

function epochOf(text: string | undefined): { readonly fenceEpoch?: number } {
  if (text === undefined) return {}
  const fenceEpoch = Number(text)
  if (/^\d+$/.test(text) && fenceEpoch > 0 && Number.isSafeInteger(fenceEpoch))
    return { fenceEpoch }
  throw new ClustorError('ERR_INVALID_ARGUMENT', `--epoch must be a positive integer, not ${text}`)
}

async function undelete(
  partition: string,
  flags: ClientFlags,
  context: CommandContext,
): Promise<void> {
  await administer(flags, context, async (cluster) => {
    await cluster.undeletePartition({ partition, timeoutMs: flags.timeout })
    return { line: `partition ${partition} is restored`, json: { partition } }
  })
}

async function markTenants(
  partitions: readonly string[],
  flags: ClientFlags,
  context: CommandContext,
): Promise<void> {
  await administer(flags, context, async (cluster) => {
    const known = new Set((await cluster.partitions()).map(({ partition }) => partition))
    const unknown = partitions.filter((name) => !known.has(name))
    if (unknown.length > 0) {
      const message = `there is no partition ${unknown.join(' or ')}, so nothing was marked; clustor partitions list shows the names`
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    for (const partition of partitions)
      await cluster.markTenant({ partition, timeoutMs: flags.timeout })
    const marked =
      partitions.length === 1
        ? `${partitions.join()} is a tenant`
        : `${partitions.length} partitions are tenants`
    return { line: `${marked}; restart the nodes, one at a time`, json: { partitions } }
  })
}

async function remove(partition: string, flags: DeleteFlags, context: CommandContext) {
  const { output, signal } = context
  if (flags.yes === undefined) {
    output.note(`Every row of partition ${partition} will be deleted on every node.`)
    await confirm(partition, { input: process.stdin, output: process.stderr, signal })
  }
  await administer(flags, context, async (cluster) => {
    await cluster.deletePartition({ partition, timeoutMs: flags.timeout })
    const line = `partition ${partition} is deleted; clustor partitions undelete ${partition} brings it back within a day`
    return { line, json: { partition } }
  })
}

const cellsOf = ({
  partition,
  machine,
  leader,
  voters,
  nodes,
  waitsFor,
  frozen,
  isAsleep,
}: PartitionRow): string[] => [
  partition,
  machine ?? '-',
  leader ?? (isAsleep === true ? '(asleep)' : '-'),
  String(voters),
  nodes.join(', '),
  [waitsFor ?? '', frozen === null ? '' : `frozen (fence epoch ${frozen})`]
    .filter(Boolean)
    .join('; '),
]

import type { Command } from 'commander'
import type { Client, ClusterAdministration, NodeRow } from '../../client.js'
import { connectToAny } from '../connect.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { formatTable } from '../tables.js'

/** A copy of all data may have to be made first. */
const timeoutMs = 600_000

/** `clustor nodes`: who belongs to the cluster. */
export function addNodes(program: Command, context: CommandContext): void {
  const nodes = program.command('nodes').description('list, add, remove, replace and drain nodes')
  const add = (usage: string, description: string, act: Act): void => {
    const command = addClientFlags(
      nodes.command(usage).description(description),
      context,
      timeoutMs,
    )
    command.action(async (...given: unknown[]) => {
      // commander hands over the arguments, the flags and the command.
      const names = given.slice(0, -2) as string[]
      await administer(given.at(-2) as ClientFlags, context, (cluster, flags) =>
        act(cluster, names, flags),
      )
    })
  }
  add('list', 'list the nodes and whether they are reachable', list)
  add('add <host:port>', 'add a node that was started with --join invitation', addOne)
  add('remove <node>', 'remove a node once no partition depends on it', remove)
  add('replace <node> <by>', 'remove a node once its replacement has caught up', replace)
  add('drain <node>', 'transfer all leaderships away from a node', drain)
  add('resume <node>', 'cancel a drain or an unfinished removal', resume)
}

/** Columns of numbers. */
const numbers = ['id', 'lag', 'voters', 'leads']

/** What an action says when it is done: a table, a sentence, and both as JSON. */
export interface Done {
  readonly line?: string
  readonly table?: { readonly head: readonly string[]; readonly rows: readonly string[][] }
  readonly json: object
}

type Act = (
  cluster: ClusterAdministration,
  names: readonly string[],
  flags: ClientFlags,
) => Promise<Done>

/** Runs something with the administration of the cluster, and prints what it says. */
export async function administer(
  flags: ClientFlags,
  context: CommandContext,
  act: (cluster: ClusterAdministration, flags: ClientFlags, client: Client) => Promise<Done>,
): Promise<void> {
  const client = await connectToAny(flags, context)
  const end = (): void => {
    client.close().catch(() => undefined)
  }
  context.signal.addEventListener('abort', end, { once: true })
  try {
    const { line, table, json } = await act(client.cluster, flags, client)
    if (flags.json) context.output.json(json)
    else {
      if (table) context.output.line(formatTable(table.head, table.rows, context.output, numbers))
      if (line !== undefined) context.output.line(line)
    }
  } finally {
    context.signal.removeEventListener('abort', end)
    await client.close()
  }
}

const list: Act = async (cluster) => {
  const rows = await cluster.nodes()
  const table = {
    head: ['node', 'id', 'state', 'nodes', 'clients', 'zone', ''],
    rows: rows.map(cellsOf),
  }
  return { table, json: { nodes: rows } }
}

const cellsOf = ({
  node,
  replica,
  state,
  listen,
  clientListen,
  zone,
  isConnected,
}: NodeRow): string[] => [
  node,
  String(replica),
  state,
  listen,
  clientListen,
  zone,
  isConnected ? '' : 'unreachable',
]

const addOne: Act = async (cluster, [address = ''], { timeout }) => {
  const row = await cluster.addNode({ address, timeoutMs: timeout })
  return { line: `node ${row.node} has joined the cluster with id ${row.replica}`, json: row }
}

const remove: Act = async (cluster, [node = ''], { timeout }) => {
  await cluster.removeNode({ node, timeoutMs: timeout })
  return { line: `node ${node} has left the cluster; stop it`, json: { node } }
}

const replace: Act = async (cluster, [node = '', by = ''], { timeout }) => {
  await cluster.replaceNode({ node, by, timeoutMs: timeout })
  return { line: `${by} has replaced node ${node}; you can stop ${node}`, json: { node, by } }
}

const drain: Act = async (cluster, [node = ''], { timeout }) => {
  await cluster.drainNode({ node, timeoutMs: timeout })
  const line = `node ${node} is drained; undo this with clustor nodes resume ${node}`
  return { line, json: { node, state: 'drained' } }
}

const resume: Act = async (cluster, [node = ''], { timeout }) => {
  await cluster.resumeNode({ node, timeoutMs: timeout })
  return { line: `node ${node} can lead partitions again`, json: { node, state: 'active' } }
}

/** A process of `npm run bench:cost`. It runs nodes, a load or both, with the public API of the build that it is told to load. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as ClientApi from '../../src/client.js'
import type * as Engine from '../../src/index.js'
import { ProcessCounters } from './counters.js'
import type { Counters } from './counters.js'

export type LoadName = 'put' | 'insert' | 'command'

export interface MemberPlan {
  readonly checkout: string
  readonly load: LoadName
  readonly keyCount: number
  readonly nodes: readonly Engine.NodeOptions[]
  /** Empty unless this process sends puts. */
  readonly endpoints: readonly string[]
}

/** `count` operations by `clients` callers; in lockstep, all wait for each other after each operation. */
export interface Slice {
  readonly count: number
  readonly clients: number
  readonly isLockstep: boolean
}

export interface Reading extends Counters {
  readonly leads: boolean
  /** Batches that the leader's log has written; 0 in other processes. */
  readonly batches: number
  readonly residentBytes: number
}

const plan = JSON.parse(process.argv[2] ?? '') as MemberPlan
const { resolve } = createRequire(join(plan.checkout, 'package.json'))
const importBuild = (entry: string): Promise<unknown> => import(pathToFileURL(resolve(entry)).href)
const value = Buffer.alloc(256, 'x')
const partitionName = plan.load === 'command' ? 'typed' : 'default'

type Operation = (client: number) => Promise<unknown>

async function openNode(
  options: Engine.NodeOptions,
): Promise<{ node: Engine.Node; command: Operation | null }> {
  const { Node, KeyValueMachine, defineMachine } = (await importBuild('clustor')) as typeof Engine
  const counter = defineMachine({
    initial: () => ({ length: 0 }),
    commands: { add: (state, text: string) => (state.length += text.length) },
  })
  const node = await Node.open({
    ...options,
    machines: { 'key-value': () => new KeyValueMachine(), counter },
  })
  await node.whenOpen('default')
  if (plan.load !== 'command') return { node, command: null }
  const { commands } = await node.replicate(partitionName, counter)
  const text = value.toString()
  return { node, command: () => commands.add(text) }
}

async function connect(): Promise<Operation> {
  const { Client } = (await importBuild('clustor/client')) as typeof ClientApi
  const options = { endpoints: plan.endpoints, requestTimeoutMs: 600_000, connectTimeoutMs: 60_000 }
  const clients = await Promise.all([0, 1, 2, 3].map(() => Client.connect(options)))
  const stores = clients.map((client) => client.keyValue(partitionName))
  const keyCount = plan.load === 'insert' ? 99_999_989 : plan.keyCount
  let sent = 0
  // Multiples of a prime visit every key, in no order.
  const nextKey = (): string => `k${String((sent++ * 7_919) % keyCount).padStart(8, '0')}`
  return (client) =>
    (stores[client % stores.length] as ClientApi.KeyValueClient).put(nextKey(), value)
}

const opened = await Promise.all(plan.nodes.map(openNode))
const put = plan.endpoints.length === 0 ? null : await connect()
const counters = new ProcessCounters()
const leader = (): (typeof opened)[number] | undefined =>
  opened.find(({ node }) => node.partition(partitionName)?.status().role === 'leader')

async function run({ count, clients, isLockstep }: Slice): Promise<void> {
  const operation = put ?? leader()?.command
  if (operation === null || operation === undefined) throw new Error('the leader has changed')
  const ids = Array.from({ length: clients }, (_, id) => id)
  let left = count
  if (isLockstep) for (; left > 0; left -= clients) await Promise.all(ids.map(operation))
  await Promise.all(
    ids.map(async (id) => {
      while (left-- > 0) await operation(id)
    }),
  )
}

function read(): Reading {
  const status = leader()?.node.partition(partitionName)?.status()
  return {
    ...counters.read(),
    leads: status !== undefined,
    batches: status?.log.blockCount ?? 0,
    residentBytes: process.memoryUsage.rss(),
  }
}

function fail(error: unknown): void {
  console.error(error)
  process.exit(1)
}

process.on('disconnect', () => process.exit())
process.on('message', (request: Slice | 'read') => {
  if (request === 'read') process.send?.(read())
  else run(request).then(() => process.send?.('done'), fail)
})
process.send?.('ready')

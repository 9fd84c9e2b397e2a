/** Builds one cluster with default timeouts in virtual time, and counts what its nodes send and keep. */
import '../world/runtime/install.js'

import { setTimeout as pause } from 'node:timers/promises'
import { getHeapSpaceStatistics } from 'node:v8'

import { Client } from '../../../src/client.js'
import { KeyValueMachine, Node } from '../../../src/index.js'
import { until } from '../../../src/testing.js'
import { expect } from '../../campaign/violation.js'
import type { Machine } from '../world/runtime/machine.js'
import { World } from '../world/runtime/world.js'

export interface Size {
  readonly nodeCount: number
  readonly partitionCount: number
}

/** By the name of a figure. */
type Figures = Record<string, number>

interface Member {
  readonly machine: Machine
  readonly node: Node
  readonly listen: string
  readonly clientListen: string
}

const patiently = { timeoutMs: 60_000 }
const creationsAtOnce = 50
const settleMs = 15_000
const windowSeconds = 10
const writesPerNodeSecond = 2

/** @param collectGarbage makes a full collection. */
export function measure(size: Size, collectGarbage: () => void): Promise<Figures> {
  const heapBytes = (): number => {
    collectGarbage()
    // A world replaces the other measures of the heap.
    return getHeapSpaceStatistics().reduce((sum, space) => sum + space.space_used_size, 0)
  }
  return World.run(1, async (world) => {
    const emptyBytes = heapBytes()
    const members: Member[] = []
    while (members.length < size.nodeCount) members.push(await startNode(world, members))
    const endpoints = members.map(({ clientListen }) => clientListen)
    await using client = await Client.connect({ endpoints })
    const names = Array.from({ length: size.partitionCount }, (_, at) => `p${at}`)
    await createPartitions(client, names)
    await pause(settleMs)
    const heapMiB = (heapBytes() - emptyBytes) / members.length / 2 ** 20
    return {
      'replicas, fullest node': Math.max(
        ...members.map(({ node }) => node.status().partitions.length),
      ),
      'heap of a node, MiB': heapMiB,
      ...(await countTraffic('idle', members, () => pause(windowSeconds * 1_000))),
      ...(await countTraffic('writing', members, () => write(client, names, members.length))),
      'failover, ms': await failOver(members),
    }
  })
}

async function startNode(world: World, earlier: readonly Member[]): Promise<Member> {
  const address = (): string => `127.0.0.1:${world.network.nextPort()}`
  const [nodeId, addresses] = [
    `n${earlier.length + 1}`,
    { listen: address(), clientListen: address() },
  ]
  const [machine, first] = [world.machine(nodeId), earlier[0]]
  const open = async (): Promise<Node> => {
    const node = await Node.open({
      cluster: 'scale',
      nodeId,
      dataDir: `/machines/${nodeId}/data`,
      machines: { store: () => new KeyValueMachine() },
      startSmall: true,
      // The calls of a killed process fail, which is no problem of the cluster.
      onProblem: (error) => {
        if (machine.processes.size > 0) console.error(`${nodeId}: ${error.message}`)
      },
      ...addresses,
      ...(first && { join: [first.listen] }),
    })
    await node.ready()
    return node
  }
  const node = await machine.spawn(() => new Promise(() => undefined)).call(open)
  expect(node !== null, `${nodeId} has ended during its start`)
  return { machine, node, ...addresses }
}

async function createPartitions({ cluster }: Client, names: readonly string[]): Promise<void> {
  const queue = names.values()
  const work = async (): Promise<void> => {
    for (const partition of queue)
      await cluster.createPartition({ partition, machine: 'store', replicas: 3, ...patiently })
  }
  await Promise.all(Array.from({ length: creationsAtOnce }, work))
}

/** Each write goes to the next partition, so the load on one node is the same in a cluster of any size. */
async function write(client: Client, names: readonly string[], nodeCount: number): Promise<void> {
  const perSecond = writesPerNodeSecond * nodeCount
  const put = async (at: number): Promise<void> => {
    await pause((at * 1_000) / perSecond)
    await client.keyValue(names[at % names.length]!).put('key', 'value', patiently)
  }
  await Promise.all(Array.from({ length: perSecond * windowSeconds }, (_, at) => put(at)))
}

/** A packet is one write to a socket. */
async function countTraffic(
  phase: string,
  members: readonly Member[],
  run: () => Promise<void>,
): Promise<Figures> {
  for (const { machine } of members) machine.sent = { packets: 0, bytes: 0 }
  const startMs = performance.now()
  await run()
  const seconds = (performance.now() - startMs) / 1_000
  const ratesOf = (name: string, amount: (machine: Machine) => number): Figures => {
    const rates = members.map(({ machine }) => amount(machine) / seconds).sort((a, b) => a - b)
    return {
      [`${phase}: ${name}/s, median node`]: rates[rates.length >> 1]!,
      [`${phase}: ${name}/s, busiest node`]: rates.at(-1)!,
    }
  }
  return {
    ...ratesOf('packets', ({ sent }) => sent.packets),
    ...ratesOf('KiB', ({ sent }) => sent.bytes / 1_024),
  }
}

/** Kills the founder. @returns how long it takes until each of its partitions has a leader elsewhere. */
async function failOver(members: readonly Member[]): Promise<number> {
  const [victim, others] = [members[0]!, members.slice(1)]
  const leads = ({ node }: Member, name: string): boolean =>
    node.partition(name)?.status().role === 'leader'
  const held = victim.node.status().partitions.map(({ partition }) => partition)
  const startMs = performance.now()
  for (const process of victim.machine.processes) process.end({ kind: 'killed' })
  await until(() => held.every((name) => others.some((each) => leads(each, name))), patiently)
  return performance.now() - startMs
}

import { rm } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asIndex, asReplica } from '../../src/base/ids.js'
import { KeyValueMachine, Node, Partition } from '../../src/index.js'
import type { ClustorError, NodeOptions } from '../../src/index.js'
import { encodeCommand } from '../../src/key-value/codec.js'
import { freePorts, until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const names = ['n1', 'n2', 'n3']
const stateMachine = (): KeyValueMachine => new KeyValueMachine()
const put = encodeCommand({ kind: 'put', key: 'a', value: Buffer.from('one') })

interface Founders {
  readonly directory: string
  open(nodeId: string, more?: Partial<NodeOptions>): Promise<Node>
}

async function founders(t: ExecutionContext): Promise<Founders> {
  const directory = temporaryDirectory(t)
  const ports = await freePorts(6)
  const address = (at: number): string => `127.0.0.1:${String(ports[at])}`
  const members = Object.fromEntries(
    names.map((name, at) => [name, { listen: address(at), clientListen: address(at + 3) }]),
  )
  const open: Founders['open'] = async (nodeId, more = {}) => {
    const dataDir = path.join(directory, nodeId)
    const options = { cluster: 'c', nodeId, dataDir, members, segmentBytes: 2 ** 20, ...more }
    const node = await Node.open({ onProblem: () => undefined, ...options })
    t.teardown(() => node.close())
    return node
  }
  return { directory, open }
}

async function openAll(
  cluster: Founders,
  nodeIds: readonly string[],
): Promise<{ node: Node; partition: Partition<KeyValueMachine> }[]> {
  const nodes = await Promise.all(nodeIds.map((name) => cluster.open(name)))
  return Promise.all(
    nodes.map(async (node) => ({
      node,
      partition: await node.openPartition('p', { stateMachine }),
    })),
  )
}

async function write(partitions: readonly Partition<KeyValueMachine>[]): Promise<number> {
  const attempt = (): Promise<{ index: number }> =>
    Promise.any(partitions.map((partition) => partition.propose(put)))
  return (await until(attempt, { what: 'a write' })).index
}

test('a founder that is alone gets a partition that answers like a follower without a leader', async (t) => {
  const node = await (await founders(t)).open('n1', { admin: { listen: '127.0.0.1:0' } })

  const partition = await node.openPartition('p', { stateMachine })

  t.true(partition instanceof Partition)
  t.is(node.partition('p'), partition)
  t.like(node.status().partitions, [{ partition: 'p', role: 'follower', leader: null }])
  t.like(
    partition.readLocal((machine) => machine.count({})),
    { value: 0, appliedIndex: 0 },
  )
  await t.throwsAsync(partition.propose(put), { code: 'ERR_NOT_LEADER' })
  await t.throwsAsync(partition.read(String), { code: 'ERR_NOT_LEADER' })
  await t.throwsAsync(partition.snapshot(), { code: 'ERR_SNAPSHOT_UNAVAILABLE' })
  await t.throwsAsync(partition.readAt(asIndex(1), String, { timeoutMs: 20 }), {
    code: 'ERR_TIMEOUT',
  })
  await t.throwsAsync(partition.subscribe({ signal: AbortSignal.timeout(20) }).next(), {
    code: 'ERR_ABORTED',
  })
  await t.throwsAsync(node.openPartition('p', { stateMachine }), { code: 'ERR_INVALID_ARGUMENT' })
  const statusOf = async (route: string): Promise<number> =>
    (await fetch(`http://${String(node.status().adminListen[0])}${route}`)).status
  t.deepEqual(await Promise.all(['/readyz', '/metrics', '/v1/why'].map(statusOf)), [503, 200, 200])
})

test('the early handle, its machine and its subscription serve once the cluster is founded', async (t) => {
  const cluster = await founders(t)
  const first = await (await cluster.open('n1')).openPartition('p', { stateMachine })
  const { value: machine } = first.readLocal((made) => made)
  const change = first.subscribe().next()

  const others = (await openAll(cluster, ['n2', 'n3'])).map(({ partition }) => partition)
  const index = await write([first, ...others])

  t.truthy((await change).value)
  t.is(await first.readAt(asIndex(index), (read) => read), machine)
  t.is(machine.get('a')?.version, index)
  t.is(first.status().replica, asReplica(1))
  t.true(others.every((partition) => partition instanceof Partition))
})

test('the early handle of a node that lost its disk follows it to its new replica id', async (t) => {
  const cluster = await founders(t)
  const before = await openAll(cluster, names)
  const index = await write(before.map(({ partition }) => partition))
  const applied = before.map(({ partition }) => partition.readAt(asIndex(index), String))
  await Promise.all(applied)
  await Promise.all(before.map(({ node }) => node.close()))
  await rm(path.join(cluster.directory, 'n1'), { recursive: true })

  const early = await (await cluster.open('n1')).openPartition('p', { stateMachine })
  await openAll(cluster, ['n2', 'n3'])

  const row = await early.readAt(asIndex(index), (machine) => machine.get('a'), {
    timeoutMs: 60_000,
  })
  t.is(row?.version, index)
  t.true(early.status().replica > 3)
})

test('closing the partition or the node stops a pending handle', async (t) => {
  const node = await (await founders(t)).open('n1')
  const closed = await node.openPartition('p', { stateMachine })
  const waiting = t.throwsAsync(closed.subscribe().next(), { code: 'ERR_CLOSED' })

  await node.closePartition('p')
  const again = await node.openPartition('p', { stateMachine })
  const changed = again.nextChange()
  await node.close()

  await Promise.all([waiting, changed])
  t.deepEqual([closed.status().role, again.status().role], ['stopped', 'stopped'])
  await t.throwsAsync(again.propose(put), { code: 'ERR_CLOSED' })
})

test('a pending partition that cannot be opened stops, and the node reports it', async (t) => {
  const cluster = await founders(t)
  const problems: ClustorError[] = []
  const node = await cluster.open('n1', { onProblem: (error) => problems.push(error) })
  const failing = Object.assign(new KeyValueMachine(), {
    durableIndex: (): never => {
      throw new Error('the files of the machine are unreadable')
    },
  })
  const partition = await node.openPartition('p', { stateMachine: () => failing })

  await Promise.all([cluster.open('n2'), cluster.open('n3'), partition.nextChange()])

  t.is(partition.status().role, 'stopped')
  t.true(problems.some(({ message }) => message.startsWith('partition p could not be opened')))
})

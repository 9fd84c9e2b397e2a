import { test } from '../sim/world/virtual-test.js'
import type { ExecutionContext } from 'ava'

import { VirtualNodes } from '../cluster/virtual-nodes.js'

interface TailedEntry {
  readonly index: number
  readonly command: string
  readonly key: string
  readonly value: string
}

interface StatusShape {
  readonly leader: string
  readonly nodes: readonly {
    readonly role: string
    readonly leader: string
    readonly commitIndex: number
    readonly durableIndex: number
    readonly appliedIndex: number
  }[]
}

async function threeNodes(t: ExecutionContext): Promise<VirtualNodes> {
  const names = ['n1', 'n2', 'n3'] as const
  const nodes = new VirtualNodes(await VirtualNodes.prepare({ owner: t, names }))
  await nodes.found(names)
  return nodes
}

test('what put writes, get reads', async (t) => {
  const cluster = await threeNodes(t)

  t.is((await cluster.command(['put', 'a', 'one'])).code, 0)

  t.is((await cluster.command(['get', 'a'])).stdout, 'one\n')
})

test('a key that does not exist ends with exit code 1', async (t) => {
  const cluster = await threeNodes(t)

  const { code, stdout } = await cluster.command(['get', 'nothing'])

  t.is(code, 1)
  t.is(stdout, '')
})

test('delete removes a key', async (t) => {
  const cluster = await threeNodes(t)
  await cluster.command(['put', 'short-lived', 'x'])

  t.is((await cluster.command(['delete', 'short-lived'])).code, 0)

  t.is((await cluster.command(['get', 'short-lived'])).code, 1)
})

test('put --if-version writes only over the version it names', async (t) => {
  const cluster = await threeNodes(t)

  t.is((await cluster.command(['put', 'guarded', 'one', '--if-version', '0'])).code, 0)
  t.is((await cluster.command(['put', 'guarded', 'two', '--if-version', '0'])).code, 1)

  t.is((await cluster.command(['get', 'guarded'])).stdout, 'one\n')
})

test('scan lists keys in order', async (t) => {
  const cluster = await threeNodes(t)
  for (const key of ['s/2', 's/1', 's/3']) await cluster.command(['put', key, key.toUpperCase()])

  t.is((await cluster.command(['scan', 's/'])).stdout, 's/1\tS/1\ns/2\tS/2\ns/3\tS/3\n')
  t.is((await cluster.command(['scan', 's/', '--keys', '--limit', '2'])).stdout, 's/1\ns/2\n')
  t.is((await cluster.command(['scan', 's/', '--count'])).stdout, '3\n')
  t.is((await cluster.command(['scan', '--from', 's/2', '--to', 's/3', '--keys'])).stdout, 's/2\n')
})

test('tail streams committed entries as NDJSON in log order', async (t) => {
  const cluster = await threeNodes(t)
  await cluster.command(['put', 'tailed', 'x'])
  // Any node may serve the tail.
  await cluster.settled()

  const { code, stdout } = await cluster.command(['tail', '--idle', '3s'])

  t.is(code, 0)
  const entries = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as TailedEntry)
  const indexes = entries.map(({ index }) => index)
  t.deepEqual(
    indexes,
    [...new Set(indexes)].sort((left, right) => left - right),
  )
  t.true(
    entries.some(
      ({ command, key, value }) => command === 'put' && key === 'tailed' && value === 'x',
    ),
  )
})

test('status --json says of every node what it is', async (t) => {
  const cluster = await threeNodes(t)

  const { code, stdout } = await cluster.command(['status', '--json'])

  t.is(code, 0)
  const status = JSON.parse(stdout) as StatusShape
  t.is(status.nodes.length, 3)
  t.is(status.nodes.filter(({ role }) => role === 'leader').length, 1)
  for (const node of status.nodes) {
    t.is(node.leader, status.leader)
    t.true(Number.isInteger(node.commitIndex) && node.commitIndex > 0)
    t.true(node.durableIndex >= 0 && node.appliedIndex >= 0)
  }
})

test('a client that expects another cluster is refused by code', async (t) => {
  const cluster = await threeNodes(t)

  const { code, stderr } = await cluster.command(['get', 'key', '--cluster', 'another'])

  t.is(code, 1)
  t.regex(stderr, /ERR_CLUSTER_MISMATCH/)
})

test('what people type for put, scan and delete works', async (t) => {
  const cluster = await threeNodes(t)

  t.is((await cluster.command(['set', 'typed/a', 'one'])).code, 0)
  t.is((await cluster.command(['ls', 'typed/'])).stdout, 'typed/a\tone\n')
  t.is((await cluster.command(['del', 'typed/a'])).code, 0)
  t.is((await cluster.command(['ls', 'typed/', '--count'])).stdout, '0\n')
})

test('a mistyped partition is noticed at once, and named', async (t) => {
  const cluster = await threeNodes(t)

  // A command that waited for its deadline would outlast the test.
  const words = ['put', 'a', 'one', '-p', 'defalt', '--timeout=10min']

  const { code, stderr } = await cluster.command(words)

  t.not(code, 0)
  t.regex(stderr, /there is no partition defalt; the cluster has default; did you mean default\?/)
})

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from '../sim/world/virtual-test.js'
import type { ExecutionContext } from 'ava'

import type { PartitionRow } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import type { Name } from '../cluster/started-nodes.js'

const founders = ['n1', 'n2', 'n3'] as const
const all = [...founders, 'n4'] as const

/** Four nodes, of which three have founded the cluster, and a way to run commands on them. */
async function fourNodes(t: ExecutionContext) {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(founders)
  await nodes.start('n4', nodes.listenOf('n1'))
  await nodes.ask(['n4'], (client) =>
    until(async () => {
      const { voters } = await client.status<{ voters: number[] }>({ partition: '_control' })
      return voters.length === all.length
    }),
  )
  await nodes.untilCaughtUp()
  const run = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await nodes.command(words, all)
    t.is(code, 0, stderr)
    return stdout
  }
  const rowOf = async (partition: string): Promise<PartitionRow | undefined> => {
    const { partitions } = JSON.parse(await run('partitions', 'list', '--json')) as {
      partitions: PartitionRow[]
    }
    return partitions.find((each) => each.partition === partition)
  }
  return { nodes, run, rowOf }
}

const holds = (nodes: VirtualNodes, name: Name, partition: string): boolean =>
  existsSync(join(nodes.dataDir(name), partition))

test('a partition is on the nodes that were chosen, moves with its rows, and comes back after it was deleted', async (t) => {
  const { nodes, run, rowOf } = await fourNodes(t)
  await run('partitions', 'create', 'orders', '--replicas', '2')
  const { nodes: chosen = [] } = (await rowOf('orders')) ?? {}
  const [from = '', stays = ''] = chosen
  const others = all.filter((name) => !chosen.includes(name))
  const [to = 'n4'] = others

  // Nobody whom the client knows holds it.
  await nodes.ask(others, async (client) => {
    await client.keyValue('orders').put('a', 'one')
  })
  await run('partitions', 'move', 'orders', from, to)

  t.is(chosen.length, 2)
  t.deepEqual([...((await rowOf('orders'))?.nodes ?? [])].sort(), [stays, to].sort())
  t.true(holds(nodes, to, 'orders'))
  await until(() => !holds(nodes, from as Name, 'orders'))
  t.is(readdirSync(join(nodes.dataDir(from), 'trash')).length, 1)

  const stale = nodes.ask(all, (client) =>
    client.propose('orders', Buffer.from('b'), { routingEpoch: 1 }),
  )
  await t.throwsAsync(stale, { code: 'ERR_ROUTING_EPOCH', message: /epoch 2, the request at 1/ })

  t.regex(await run('partitions', 'freeze', 'orders'), /fence epoch 1/)
  const refused = await nodes.command(['put', 'b', 'two', '--partition', 'orders'], all)
  t.regex(refused.stderr, /ERR_FROZEN/)
  await until(async () => (await rowOf('orders'))?.frozen === 1)
  t.is(await run('get', 'a', '--partition', 'orders'), 'one\n')
  await run('partitions', 'thaw', 'orders', '--epoch', '1')
  await run('put', 'b', 'two', '--partition', 'orders')

  await run('partitions', 'delete', 'orders', '--yes')
  t.is(await rowOf('orders'), undefined)
  await run('partitions', 'undelete', 'orders')
  t.is(await run('get', 'a', '--partition', 'orders'), 'one\n')
})

test('without a majority of _control partitions take writes, elect leaders and come back after a restart', async (t) => {
  const { nodes, run, rowOf } = await fourNodes(t)
  // Three of the four nodes hold it, and n1 and n2 are not both among them.
  await run('partitions', 'create', 'orders', '--replicas', '3')
  const { nodes: holders = [] } = (await rowOf('orders')) ?? {}
  const [spare = 'n4'] = all.filter((name) => !holders.includes(name))
  const [first, second, third] = holders as readonly Name[]
  if (first === undefined || second === undefined || third === undefined) return t.fail()
  await run('transfer', first, '--partition', 'orders')

  await nodes.untilCaughtUp()
  await Promise.all([nodes.kill(spare), nodes.kill(first)])

  const rest = [second, third] as const
  await nodes.ask(rest, async (client) => {
    await client.keyValue('orders').put('a', 'one')
  })
  await nodes.kill(second)
  await nodes.start(second, founders)
  const got = await nodes.command(['get', 'a', '--partition', 'orders', '--timeout=1min'], rest)
  t.is(got.stdout, 'one\n', got.stderr)
  const refused = await nodes.command(['partitions', 'create', 'more', '--timeout', '2s'], rest)
  t.regex(refused.stderr, /no leader of _control has answered/)
})

test('no partition is marked as a tenant if one of the names is unknown', async (t) => {
  const { nodes, run } = await fourNodes(t)

  const refused = await nodes.command(['partitions', 'mark-tenant', 'default', 'nope'], all)

  t.regex(refused.stderr, /no partition nope, so nothing was marked/)
  t.regex(await run('partitions', 'mark-tenant', 'default'), /default is a tenant/)
})

test('what cannot be placed is refused with a reason for every node', async (t) => {
  const { nodes, run } = await fourNodes(t)
  await run('nodes', 'drain', 'n2')
  await nodes.kill('n3')

  const { code, stderr } = await nodes.command(
    ['partitions', 'create', 'orders', '--replicas', '4'],
    ['n1', 'n4'],
  )

  t.is(code, 1)
  t.regex(stderr, /2 of 4 nodes can hold one: n2 is drained; n3 does not answer/)
  t.regex(stderr, /ERR_PLACEMENT_REFUSED/)
})

test('a node that leaves is replaced in its partitions by another one', async (t) => {
  const { nodes, run, rowOf } = await fourNodes(t)
  await run('partitions', 'create', 'orders', '--replicas', '3')
  const before = (await rowOf('orders'))?.nodes ?? []
  const leaving = before.find((name) => name !== 'n1') ?? ''

  await run('nodes', 'remove', leaving)
  await nodes.kill(leaving)

  const after = await rowOf('orders')
  t.deepEqual(
    [...(after?.nodes ?? [])].sort(),
    all.filter((name) => name !== leaving),
  )
  t.is(after?.voters, 3)
})

test('a partition that is created while a node is away gets its third copy when that is back', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(founders)
  await nodes.writeEverywhere(founders)
  await nodes.stop('n3', 'SIGKILL')
  await nodes.ask(['n1', 'n2'], async (client) => {
    await client.cluster.createPartition({ partition: 'orders', machine: 'key-value' })
    await client.keyValue('orders').put('a', 'one')
    await until(async () => (await client.status({ partition: 'orders' })).quiesced)
  })

  await nodes.start('n3', founders)
  await nodes.kill('n1')

  const row = await nodes.ask(['n2', 'n3'], (client) => client.keyValue('orders').get('a'))
  t.is(Buffer.from(row?.value ?? []).toString(), 'one')
})

test('a move to a node that is down says what it waits for, and can be taken back', async (t) => {
  const { nodes, run, rowOf } = await fourNodes(t)
  await run('partitions', 'create', 'orders', '--replicas', '1')
  await run('put', 'a', 'one', '--partition', 'orders')
  const [from = ''] = (await rowOf('orders'))?.nodes ?? []
  const to = from === 'n3' ? 'n2' : 'n3'
  await nodes.kill(to)

  const endpoints = `--endpoints=${nodes.endpoint(from)}`
  const move = nodes.adopt(
    'move',
    nodes.spawn(['partitions', 'move', 'orders', from, to, endpoints]),
  )
  await move.printed(new RegExp(`waiting: ${to} does not answer`), 'stderr')
  await move.kill()
  await run('partitions', 'move', 'orders', to, from)

  t.is(await run('get', 'a', '--partition', 'orders'), 'one\n')
})

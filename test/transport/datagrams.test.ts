import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Datagrams } from '../../src/transport/peer/datagrams.js'
import { encodeGreeting, takesDatagrams } from '../../src/transport/wire/handshake.js'
import { until } from '../../src/testing.js'
import { isConnected, join, startNode } from '../support/peer-network.js'
import type { TestNode } from '../support/peer-network.js'

const deaf = { receive: (): void => undefined }
const peerOf = ({ transport }: TestNode): string => transport.status()[0]!.node

async function twoNodes(t: ExecutionContext): Promise<[TestNode, TestNode]> {
  const nodes: [TestNode, TestNode] = [await startNode(1), await startNode(2)]
  for (const { transport } of nodes) t.teardown(() => transport.close())
  join(...nodes)
  await until(() => nodes.every(isConnected))
  return nodes
}

test('a datagram reaches the channel of its name, whatever other channels do', async (t) => {
  const [one, two] = await twoNodes(t)
  const heard: string[] = []
  two.transport.datagrams.open('news', {
    receive: (from, payload) => heard.push(`${from} ${String(payload)}`),
  })
  two.transport.datagrams.open('broken', {
    receive: () => {
      throw new Error('a mistake of the program')
    },
  })

  for (const name of ['unknown', 'broken', 'news']) {
    t.true(one.transport.datagrams.open(name, deaf).send(peerOf(one), Buffer.from(name)))
  }

  await until(() => heard.length > 0)
  t.deepEqual(heard, [`${peerOf(two)} news`])
})

test('a channel hears that a node is gone, and drops what is sent there', async (t) => {
  const [one, two] = await twoNodes(t)
  const gone: string[] = []
  const channel = one.transport.datagrams.open('news', {
    ...deaf,
    disconnected: (node) => gone.push(node),
  })

  await two.transport.close()

  await until(() => gone.includes(peerOf(one)) && !isConnected(one))
  t.false(channel.send(peerOf(one), Buffer.of(1)))
})

test('a channel hears once that a connected node is no peer any more', async (t) => {
  const [one] = await twoNodes(t)
  const removed = peerOf(one)
  const gone: string[] = []
  one.transport.datagrams.open('news', { ...deaf, disconnected: (node) => gone.push(node) })

  one.transport.setPeers([])

  await one.transport.close()
  t.deepEqual(gone, [removed])
})

test('datagrams that are too large or cut short are refused', (t) => {
  const datagrams = new Datagrams({ send: () => true, onProblem: () => t.fail() })

  t.throws(() => datagrams.open('news', deaf).send('n2', Buffer.alloc(65_537)), {
    code: 'ERR_INVALID_ARGUMENT',
  })
  t.throws(() => datagrams.receive('n2', Buffer.of(8, 4, 97)), { code: 'ERR_PROTOCOL' })
})

test('a version that does not announce datagrams takes none', (t) => {
  t.false(takesDatagrams(encodeGreeting('hello', { protocol: 1 })))
})

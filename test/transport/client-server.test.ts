import test from 'ava'

import { asIndex } from '../../src/base/ids.js'
import {
  answerHeadBytes,
  writeCancel,
  writeCredit,
  writeOpenChannel,
  writePropose,
  writeQuery,
  writeStatus,
  writeSubscribe,
} from '../../src/transport/wire/client-codec.js'
import type { Replies } from '../../src/transport/wire/client-service.js'
import { decodeError, decodePlain } from '../../src/transport/wire/control-codec.js'
import { frameTypes } from '../../src/transport/wire/frame-types.js'
import { nextBatchLimit } from '../../src/transport/server/request-batch.js'
import { until } from '../../src/testing.js'
import { FakeCluster } from '../support/fake-cluster.js'
import type { FakeNode } from '../support/fake-cluster.js'
import { RawClient } from '../support/raw-client.js'

const refusedHellos = [
  { name: 'another cluster', hello: { cluster: 'c2' }, code: 'ERR_CLUSTER_MISMATCH' },
  {
    name: 'another protocol version',
    hello: { protocol: 3, protocolMin: 2 },
    code: 'ERR_VERSION_MISMATCH',
  },
  { name: 'a peer', hello: { purpose: 'peer' }, code: 'ERR_PROTOCOL' },
] as const

async function serving(
  options: Parameters<typeof FakeCluster.start>[1] = {},
): Promise<{ cluster: FakeCluster; node: FakeNode }> {
  const cluster = await FakeCluster.start(1, options)
  return { cluster, node: cluster.nodes[0]! }
}

for (const { name, hello, code } of refusedHellos) {
  test(`a node refuses ${name} with ${code}`, async (t) => {
    const { cluster, node } = await serving()
    const client = await RawClient.connect(node.address, hello)

    await until(() => client.ended || client.refusal !== null)

    t.is(client.refusal!.code, code)
    t.is(node.problems[0]!.code, code)
    client.socket.destroy()
    await cluster.stop()
  })
}

test('a frame over 4 MiB is refused by its length', async (t) => {
  const { cluster, node } = await serving()
  const client = await RawClient.connect(node.address)
  await until(() => client.bodies.length === 1)

  client.socket.write(Buffer.from([1, 0, 0x40, 0]))
  await until(() => client.refusal !== null)

  t.is(client.refusal!.code, 'ERR_FRAME_TOO_LARGE')
  client.socket.destroy()
  await cluster.stop()
})

test('requests on a channel that was not opened, and answers as requests, cost the connection', async (t) => {
  const { cluster, node } = await serving()
  const one = await RawClient.connect(node.address)
  const two = await RawClient.connect(node.address)

  writeQuery(one.writer, { channel: 3, request: 1 }, 'local', Buffer.from('?'))
  two.writer.frame(Buffer.alloc(16, frameTypes.answer))
  await until(() => one.refusal !== null && two.refusal !== null)

  t.deepEqual([one.refusal!.code, two.refusal!.code], ['ERR_PROTOCOL', 'ERR_PROTOCOL'])
  one.socket.destroy()
  two.socket.destroy()
  await cluster.stop()
})

test('a partition that the node does not hold is an error of the request, not of the connection', async (t) => {
  const { cluster, node } = await serving()
  const client = await RawClient.connect(node.address)

  writeOpenChannel(client.writer, 0, 'nowhere')
  writeQuery(client.writer, { channel: 0, request: 7 }, 'local', Buffer.from('?'))
  writeStatus(client.writer, { channel: 0, request: 8 }, 'node')
  await until(() => client.bodies.length === 3)

  t.is(decodeError(client.bodies[1]!, 8).code, 'ERR_PARTITION_UNKNOWN')
  t.is(client.bodies[1]!.readUInt32LE(4), 7)
  t.deepEqual(decodePlain(client.bodies[2]!.subarray(answerHeadBytes)), { node: 'n0', leader: 0 })
  client.socket.destroy()
  await cluster.stop()
})

test('a proposal without a session is applied as often as it is sent', async (t) => {
  const { cluster, node } = await serving()
  const client = await RawClient.connect(node.address)

  writeOpenChannel(client.writer, 0, 'orders')
  for (const request of [1, 2]) {
    writePropose(client.writer, { channel: 0, request }, null, Buffer.from('again'))
  }
  await until(() => client.bodies.length === 3)

  t.deepEqual(cluster.texts, ['again', 'again'])
  client.socket.destroy()
  await cluster.stop()
})

test('a connection with too many requests under way is not read until some are answered', async (t) => {
  const { cluster, node } = await serving({ connectionRequestsMax: 10 })
  const replies: (() => void)[] = []
  node.query = (_request, _consistency, reply) => {
    replies.push(() => reply.answer(0, asIndex(1), new Uint8Array(0)))
  }
  const client = await RawClient.connect(node.address)

  writeOpenChannel(client.writer, 0, 'orders')
  for (let request = 0; request < 100; request++) {
    writeQuery(client.writer, { channel: 0, request }, 'local', Buffer.from('?'))
  }
  await until(() => replies.length === 10)
  for (let answered = 0; answered < 100; answered++) {
    t.true(replies.length - answered <= 10)
    replies[answered]!()
    await until(() => replies.length > answered + 1 || answered === 99)
  }
  await until(() => client.countOf(frameTypes.answer) === 100)

  t.is(replies.length, 100)
  client.socket.destroy()
  await cluster.stop()
})

// It blocks the event loop, which would time out the handshakes of other tests.
test.serial('a client that reads no answers is not read, and memory stays bounded', async (t) => {
  const { cluster, node } = await serving({ connectionBacklogBytesMax: 1024 * 1024 })
  const answer = Buffer.alloc(256 * 1024)
  let served = 0
  node.query = (_request, _consistency, reply) => {
    served += 1
    reply.answer(0, asIndex(1), answer)
  }
  const client = await RawClient.connect(node.address)
  await until(() => client.bodies.length === 1)
  client.socket.pause()

  writeOpenChannel(client.writer, 0, 'orders')
  for (let request = 0; request < 500; request++) {
    writeQuery(client.writer, { channel: 0, request }, 'local', Buffer.from('?'))
  }
  let before = -1
  await until(() => {
    const stands = served === before && served > 0
    before = served
    return stands
  })
  t.true(served < 250, `${served} answers were made for a client that reads none`)
  client.socket.resume()
  await until(() => client.countOf(frameTypes.answer) === 500)

  t.is(served, 500)
  client.socket.destroy()
  await cluster.stop()
})

test('more clients than allowed are told so while the others have something under way', async (t) => {
  const { cluster, node } = await serving({ clientConnectionsMax: 1 })
  const first = await RawClient.connect(node.address)
  writeOpenChannel(first.writer, 0, 'orders')
  writeSubscribe(
    first.writer,
    { channel: 0, request: 1 },
    { fromIndex: asIndex(1), creditBytes: 1000 },
  )
  writeStatus(first.writer, { channel: 0, request: 2 }, 'node')
  await until(() => first.bodies.length === 2)

  const second = await RawClient.connect(node.address)
  await until(() => second.refusal !== null)

  t.is(second.refusal!.code, 'ERR_BUSY')
  t.is(node.server!.connectionCount, 1)
  first.socket.destroy()
  second.socket.destroy()
  await cluster.stop()
})

test('a closing node tells its clients', async (t) => {
  const { cluster, node } = await serving()
  const client = await RawClient.connect(node.address)
  await until(() => client.bodies.length === 1)

  await cluster.stop()

  t.is((await until(() => client.refusal)).code, 'ERR_CLOSED')
})

test('a subscription sends as much as its credit allows, and stops when it is cancelled', async (t) => {
  const { cluster, node } = await serving()
  for (let entry = 0; entry < 100; entry++) cluster.apply(Buffer.alloc(76), null)
  const client = await RawClient.connect(node.address)
  const tag = { channel: 0, request: 5 }
  const entries = (): number => client.countOf(frameTypes.entry)

  writeOpenChannel(client.writer, 0, 'orders')
  writeSubscribe(client.writer, tag, { fromIndex: asIndex(1), creditBytes: 1000 })
  await until(() => entries() === 10)
  writeCredit(client.writer, tag, 500)
  await until(() => entries() === 15)
  writeCancel(client.writer, tag)
  writeCredit(client.writer, tag, 10_000)
  writeStatus(client.writer, { channel: 0, request: 6 }, 'partition')
  await until(() => client.countOf(frameTypes.answer) === 1)

  t.is(entries(), 15)
  client.socket.destroy()
  await cluster.stop()
})

test('batched requests keep their order, their stamps and their own answers', async (t) => {
  const { cluster, node } = await serving()
  const seen: string[] = []
  const answerAll = (payloads: readonly Uint8Array[], replies: Replies) => {
    for (let at = payloads.length - 1; at >= 0; at--) replies.answer(at, asIndex(1), payloads[at]!)
  }
  node.propose = (payloads, first, replies) => {
    for (const [at, payload] of payloads.views().entries()) {
      const stamp = first && [first.session, first.sequence + at, first.acknowledgedSequence]
      seen.push(`${String(payload)} ${stamp?.join('/') ?? 'alone'}`)
    }
    answerAll(payloads.views(), replies)
  }
  node.query = (requests, consistency, replies) => {
    seen.push(...requests.map((request) => `${String(request)} ${consistency}`))
    answerAll(requests, replies)
  }
  const client = await RawClient.connect(node.address)
  const tag = (text: string, channel = 0) => ({ channel, request: text.charCodeAt(0) })
  const propose = (
    text: string,
    sequence: number,
    { channel = 0, session = 9, acknowledged = 0 } = {},
  ) => {
    const stamp = { session: asIndex(session), sequence, acknowledgedSequence: acknowledged }
    writePropose(client.writer, tag(text, channel), stamp, Buffer.from(text))
  }

  writeOpenChannel(client.writer, 0, 'orders')
  writeOpenChannel(client.writer, 1, 'default')
  propose('a', 1)
  propose('b', 2)
  propose('c', 4)
  propose('d', 5, { session: 8 })
  propose('e', 6, { session: 8, acknowledged: 1 })
  propose('f', 7, { session: 8, acknowledged: 1, channel: 1 })
  for (const text of 'gh') writeQuery(client.writer, tag(text), 'linearizable', Buffer.from(text))
  for (const text of 'ij') writeQuery(client.writer, tag(text), 'local', Buffer.from(text))
  for (const text of 'kl') writePropose(client.writer, tag(text), null, Buffer.from(text))
  await until(() => client.countOf(frameTypes.answer) === 12)

  t.deepEqual(seen, [
    ...['a 9/1/0', 'b 9/2/0', 'c 9/4/0', 'd 8/5/0', 'e 8/6/1', 'f 8/7/1'],
    ...['g linearizable', 'h linearizable', 'i local', 'j local', 'k alone', 'l alone'],
  ])
  for (const body of client.bodies.slice(1)) t.is(body[answerHeadBytes], body.readUInt32LE(4))
  client.socket.destroy()
  await cluster.stop()
})

test('batches grow while they are quick to take, and shrink to what fits into 2 ms', (t) => {
  t.is(nextBatchLimit(1, 1, 0.1), 2)
  t.is(nextBatchLimit(64, 3, 0.1), 64)
  t.is(nextBatchLimit(64, 64, 0.1), 64)
  t.is(nextBatchLimit(64, 64, 16), 8)
  t.is(nextBatchLimit(8, 8, 500), 1)
})

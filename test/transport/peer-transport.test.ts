import net from 'node:net'
import test from 'ava'

import { ClustorError } from '../../src/base/errors.js'
import { asReplica } from '../../src/base/ids.js'
import type { ControlMap } from '../../src/transport/wire/control-codec.js'
import { FrameWriter } from '../../src/transport/wire/frame-writer.js'
import { encodeGreeting } from '../../src/transport/wire/handshake.js'
import { callPeer } from '../../src/transport/peer/peer-call.js'
import { systemTimers } from '../../src/os/timers.js'
import { until } from '../../src/testing.js'
import { ManualTimers } from '../support/manual-timers.js'
import {
  addressOf,
  introduce,
  isConnected,
  join,
  openAdmission,
  startNode,
  testPartition,
} from '../support/peer-network.js'
import type { TestNode } from '../support/peer-network.js'
import { appendOf, heartbeatOf } from '../support/raft-messages.js'

const fromOneToTwo = { from: 1, to: 2 }
const fromTwoToOne = { from: 2, to: 1 }

async function twoNodes(timers?: ManualTimers): Promise<[TestNode, TestNode]> {
  const options = timers === undefined ? {} : { timers }
  const nodes: [TestNode, TestNode] = [await startNode(1, options), await startNode(2, options)]
  join(...nodes)
  await until(() => nodes.every(bothWaysUp), { what: 'both connected' })
  return nodes
}

const bothWaysUp = (node: TestNode): boolean => node.transport.status()[0]?.connects === 2

const contextsOf = (node: TestNode): unknown[] =>
  node.received.map(({ message }) => message.kind === 'heartbeat' && message.context)

const closeAll = async (...nodes: TestNode[]): Promise<void> => {
  await Promise.all(nodes.map((node) => node.transport.close()))
}

test('messages travel in both directions, in order, with their frames', async (t) => {
  const [one, two] = await twoNodes()
  const append = appendOf(4, [Buffer.from('a'), Buffer.alloc(300_000, 1)])

  for (let context = 1; context <= 100; context++) one.link.send(heartbeatOf(context, fromOneToTwo))
  one.link.send(append)
  two.link.send(heartbeatOf(7, fromTwoToOne))
  await until(() => two.received.length === 101 && one.received.length === 1)

  t.deepEqual(
    contextsOf(two).slice(0, 100),
    [...Array(100).keys()].map((n) => n + 1),
  )
  t.deepEqual(two.received[100]!.message, append.message)
  t.true(Buffer.from(append.frames!).equals(two.received[100]!.frames!))
  t.deepEqual(contextsOf(one), [7])
  const status = one.transport.status()[0]!
  t.is(status.sentMessages, 101)
  t.is(status.receivedMessages, 1)
  await closeAll(one, two)
})

test('one connection that the other side dialed is enough to send', async (t) => {
  const one = await startNode(1)
  const two = await startNode(2)
  introduce(two, addressOf(one))
  introduce(one, { replica: 2, address: '127.0.0.1:1' })
  await until(() => isConnected(one) && isConnected(two))

  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => two.received.length === 1)

  t.is(one.unreachable.length, 0)
  await closeAll(one, two)
})

test('a message without a connection is dropped and reported, on a later microtask', async (t) => {
  const one = await startNode(1)
  introduce(one, { replica: 2, address: '127.0.0.1:1' })

  one.link.send(heartbeatOf(1, fromOneToTwo))
  one.link.send(heartbeatOf(2, fromOneToTwo))
  t.deepEqual(one.unreachable, [])
  await Promise.resolve()

  t.deepEqual(one.unreachable, [2])
  t.is(one.transport.status()[0]!.droppedMessages, 2)
  await closeAll(one)
})

test('a full queue drops what does not fit and reports it', async (t) => {
  const one = await startNode(1, { options: { sendQueueBytesMax: 64 * 1024 } })
  const two = await startNode(2)
  join(one, two)
  await until(() => isConnected(one))

  one.link.send(appendOf(0, [Buffer.alloc(40_000)]))
  one.link.send(appendOf(1, [Buffer.alloc(40_000)]))
  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => two.received.length === 2)

  t.deepEqual(
    two.received.map(({ message }) => message.kind),
    ['append-entries', 'heartbeat'],
  )
  t.deepEqual(one.unreachable, [2])
  await closeAll(one, two)
})

test('a cut connection is reported at once', async (t) => {
  const [one, two] = await twoNodes(new ManualTimers())

  await two.transport.close()
  await until(() => !isConnected(one))

  t.deepEqual([...new Set(one.unreachable)], [2], 'once for each of the two connections, at most')
  t.is(one.transport.status()[0]!.lastError!.code, 'ERR_CONNECTION_LOST')
  await closeAll(one)
})

test('a restarted peer is connected without any pause: it dials, and is dialed back', async (t) => {
  const timers = new ManualTimers()
  const [one, two] = await twoNodes(timers)
  const { address } = two.transport
  await two.transport.close()
  await until(() => one.transport.status()[0]!.state === 'waiting')

  const again = await startNode(2, { timers, listen: address })
  introduce(again, addressOf(one))
  await until(() => one.transport.status()[0]!.connects === 4, { what: 'both ways up again' })
  one.link.send(heartbeatOf(9, fromOneToTwo))
  await until(() => again.received.length === 1)

  t.is(timers.now(), 0)
  await closeAll(one, again)
})

test('a peer that is not there is tried again after pauses that grow', async (t) => {
  const timers = new ManualTimers()
  const one = await startNode(1, { timers, options: { reconnectMsMin: 100, reconnectMsMax: 400 } })
  const waiting = (): boolean => one.transport.status()[0]!.state === 'waiting'
  introduce(one, { replica: 2, address: '127.0.0.1:1' })

  for (const [atLeastMs, atMostMs] of [
    [50, 100],
    [100, 200],
    [200, 400],
    [200, 400],
  ] as const) {
    await until(waiting)
    timers.advance(atLeastMs - 1)
    t.true(waiting())
    timers.advance(atMostMs - atLeastMs + 1)
    t.false(waiting())
  }
  t.is(one.problems.length, 1, 'a problem that lasts is told once')
  await closeAll(one)
})

test('a peer is told as unreachable after so many failures in a row', async (t) => {
  const timers = new ManualTimers()
  const one = await startNode(1, { timers, options: { unreachableFailures: 3 } })
  introduce(one, { replica: 2, address: '127.0.0.1:1' })

  for (const toldCount of [0, 0, 1, 1]) {
    await until(() => one.transport.status()[0]!.state === 'waiting')
    t.is(one.problems.length, toldCount)
    timers.advance(200)
  }
  await closeAll(one)
})

test('a silent peer counts as lost', async (t) => {
  const timers = new ManualTimers()
  const mute = net.createServer()
  await new Promise<void>((resolve) => mute.listen(0, '127.0.0.1', resolve))
  const { port } = mute.address() as net.AddressInfo
  const sockets: net.Socket[] = []
  mute.on('connection', (socket) => {
    sockets.push(socket)
    socket.once('data', () => welcome(socket))
  })
  const one = await startNode(1, { timers, options: { peerSilenceMsMax: 4_000 } })
  introduce(one, { replica: 2, address: `127.0.0.1:${port}` })
  await until(() => isConnected(one))

  timers.advance(4_000)
  t.true(isConnected(one))
  timers.advance(1_000)

  t.false(isConnected(one))
  t.deepEqual(
    one.problems.map(({ code }) => code),
    ['ERR_CONNECTION_LOST'],
  )
  for (const socket of sockets) socket.destroy()
  mute.close()
  await closeAll(one)
})

test('pings keep an idle connection alive', async (t) => {
  const timers = new ManualTimers()
  const [one, two] = await twoNodes(timers)
  for (let check = 0; check < 12; check++) {
    const before = received(one) + received(two)
    timers.advance(750)
    if (check % 3 === 2) await until(() => received(one) + received(two) > before)
  }

  t.true(isConnected(one) && isConnected(two))
  t.deepEqual([...one.problems, ...two.problems], [])
  await closeAll(one, two)
})

const received = (node: TestNode): number => node.transport.status()[0]!.receivedBytes

test('a partition that the peer does not hold is refused, reported, and found when it comes', async (t) => {
  const timers = new ManualTimers()
  const [one, two] = await twoNodes(timers)
  two.link.detach()

  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => one.unreachable.length === 1)
  t.is(one.transport.status()[0]!.lastError!.code, 'ERR_PARTITION_UNKNOWN')
  t.true(isConnected(one), 'other partitions go on')

  const late: number[] = []
  two.transport.attach(
    testPartition,
    ({ message }) => late.push(message.kind === 'heartbeat' ? message.context : 0),
    () => undefined,
    openAdmission,
  )
  timers.advance(20)
  one.link.send(heartbeatOf(2, fromOneToTwo))
  await until(() => late.length === 1)

  t.deepEqual(late, [2])
  await closeAll(one, two)
})

test('a partition that the peer does not hold is a problem only when that lasts', async (t) => {
  const timers = new ManualTimers()
  const settings = { timers, options: { peerSilenceMsMax: 600_000 } }
  const [one, two] = [await startNode(1, settings), await startNode(2, settings)]
  t.teardown(() => closeAll(one, two))
  join(one, two)
  await until(() => [one, two].every(bothWaysUp))
  two.link.detach()
  const toldCounts: number[] = []

  for (const pauseMs of [0, 60_000, 5_000, 5_000, 5_000]) {
    timers.advance(pauseMs)
    one.link.send(heartbeatOf(1, fromOneToTwo))
    await until(() => one.unreachable.length > toldCounts.length)
    toldCounts.push(one.problems.length)
  }

  t.deepEqual(toldCounts, [0, 0, 0, 1, 1])
})

test('a partition of the same name and another id is refused', async (t) => {
  const [one, two] = await twoNodes(new ManualTimers())
  two.link.detach()
  two.transport.attach(
    { name: testPartition.name, id: 'made anew' },
    () => t.fail(),
    () => undefined,
    openAdmission,
  )

  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => one.unreachable.length === 1)

  t.is(one.transport.status()[0]!.lastError!.code, 'ERR_PARTITION_UNKNOWN')
  await closeAll(one, two)
})

test('a peer that is not admitted is refused by code, heard by nobody, and let in when it is', async (t) => {
  const timers = new ManualTimers()
  const [one, two] = await twoNodes(timers)
  const heard: unknown[] = []
  let isClosed = true
  two.link.detach()
  two.transport.attach(
    testPartition,
    ({ message }) => two.received.push({ message, frames: null }),
    () => undefined,
    {
      greeting: () => ({ epoch: 2, incarnation: 3, known: 0 }),
      admit: (replica, greeting) => {
        heard.push({ replica, ...greeting })
        if (isClosed) throw new ClustorError('ERR_EPOCH_MISMATCH', 'of another epoch')
        return undefined
      },
    },
  )

  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => one.unreachable.length === 1)

  for (const { transport } of [one, two]) {
    t.is(transport.status()[0]!.lastError!.code, 'ERR_EPOCH_MISMATCH')
  }
  t.deepEqual(two.received, [])
  t.deepEqual(heard, [{ replica: 1, epoch: 1, incarnation: 1, known: 0 }])

  isClosed = false
  timers.advance(20)
  one.link.send(heartbeatOf(2, fromOneToTwo))
  await until(() => two.received.length === 1)

  await closeAll(one, two)
})

test('a peer whose channel is to be opened again is refused, opens it, and is admitted anew', async (t) => {
  const timers = new ManualTimers()
  const [one, two] = await twoNodes(timers)
  const admitted: number[] = []
  two.link.detach()
  two.link = two.transport.attach(
    testPartition,
    ({ message }) => two.received.push({ message, frames: null }),
    () => undefined,
    {
      ...openAdmission,
      admit: (replica) => {
        admitted.push(replica)
        return undefined
      },
    },
  )
  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => two.received.length === 1)

  two.link.reopen(asReplica(1))
  await until(() => one.unreachable.length === 1)
  timers.advance(20)
  one.link.send(heartbeatOf(2, fromOneToTwo))
  await until(() => two.received.length === 2)

  t.deepEqual(admitted, [1, 1])
  await closeAll(one, two)
})

test('what a peer sends while it is being admitted waits, in order and bounded, or is dropped with it', async (t) => {
  for (const isAdmitted of [true, false]) {
    const timers = new ManualTimers()
    const [one, two] = await twoNodes(timers)
    let decide = (): void => undefined
    const admitted = new Promise<void>((resolve, reject) => {
      const refusal = new ClustorError('ERR_DISK_FULL', 'no space to remember the peer')
      decide = isAdmitted ? resolve : () => reject(refusal)
    })
    two.link.detach()
    two.transport.attach(
      testPartition,
      ({ message }) => two.received.push({ message, frames: null }),
      () => undefined,
      { ...openAdmission, admit: () => admitted },
    )
    const count = (): number => two.transport.status()[0]!.receivedMessages
    const bytesBefore = received(two)

    for (let context = 1; context <= 20; context++) {
      one.link.send(heartbeatOf(context, fromOneToTwo))
    }
    await until(() => received(two) >= bytesBefore + 20 * 32)
    t.is(count(), 0)
    decide()

    if (isAdmitted) {
      await until(() => two.received.length === 16)
      t.deepEqual(
        contextsOf(two),
        [...Array(16).keys()].map((n) => n + 1),
      )
      one.link.send(heartbeatOf(21, fromOneToTwo))
      await until(() => two.received.length === 17)
    } else {
      await until(() => one.unreachable.length === 1)
      t.is(one.transport.status()[0]!.lastError!.code, 'ERR_DISK_FULL')
      t.deepEqual(two.received, [])
    }
    await closeAll(one, two)
  }
})

test('a peer is told when the partition that is admitting it leaves', async (t) => {
  const [one, two] = await twoNodes(new ManualTimers())
  two.link.detach()
  let isAsked = false
  const admit = (): Promise<void> => new Promise(() => (isAsked = true))
  const ignore = (): void => undefined
  const link = two.transport.attach(testPartition, ignore, ignore, { ...openAdmission, admit })
  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => isAsked)

  link.detach()

  await until(() => one.unreachable.length === 1)
  t.is(one.transport.status()[0]!.lastError!.code, 'ERR_PARTITION_UNKNOWN')
  await closeAll(one, two)
})

test('a detached partition hears nothing more and sends nothing', async (t) => {
  const [one, two] = await twoNodes(new ManualTimers())
  one.link.send(heartbeatOf(1, fromOneToTwo))
  await until(() => two.received.length === 1)

  two.link.detach()
  two.link.send(heartbeatOf(1, fromTwoToOne))
  one.link.send(heartbeatOf(2, fromOneToTwo))
  await until(() => one.unreachable.length === 1)

  t.is(two.received.length, 1)
  t.is(one.received.length, 0)
  await closeAll(one, two)
})

test('an append whose frames do not verify costs the connection and is counted', async (t) => {
  const [one, two] = await twoNodes(new ManualTimers())
  const { message, frames } = appendOf(4, [Buffer.from('payload')])
  const flipped = Buffer.from(frames!)
  flipped[35]! ^= 1

  one.link.send({ message, frames: flipped })
  await until(() => one.unreachable.length === 1)

  t.is(one.transport.status()[0]!.lastError!.code, 'ERR_FRAME_CORRUPT')
  t.is(two.transport.status()[0]!.corruptMessages, 1)
  t.deepEqual(two.received, [])
  await closeAll(one, two)
})

test('closing ends every connection and timer, and refuses further use', async (t) => {
  const timers = new ManualTimers()
  const [one, two] = await twoNodes(timers)

  await closeAll(one, two)

  t.is(timers.waitingCount, 0)
  t.throws(() => one.transport.attach({ name: 'x', id: 'x' }, ignore, ignore, openAdmission), {
    code: 'ERR_CLOSED',
  })
  one.link.send(heartbeatOf(1, fromOneToTwo))
  await Promise.resolve()
  t.deepEqual(two.received, [])
})

test('an address in use is an error with its cause', async (t) => {
  const one = await startNode(1)

  const error = await t.throwsAsync(startNode(2, { listen: one.transport.address }), {
    code: 'ERR_IO',
  })

  t.true(error.message.includes(one.transport.address))
  await closeAll(one)
})

const ignore = (): void => undefined

function welcome(socket: net.Socket): void {
  const writer = new FrameWriter(socket)
  writer.frame(encodeGreeting('welcome', { cluster: 'c1', node: 'n2', replica: 2, protocol: 1 }))
  writer.flush()
}

test('peers come, move and go while the transport runs', async (t) => {
  const one = await startNode(1)
  const two = await startNode(2)
  const three = await startNode(3)
  introduce(two, addressOf(one))
  introduce(three, addressOf(one))
  const peer = (node: TestNode, address = node.transport.address) => ({
    replica: asReplica(node.replica),
    node: `n${node.replica}`,
    address,
  })

  one.transport.setPeers([peer(two, '127.0.0.1:1')])
  one.transport.setPeers([peer(two), peer(three)])
  await until(() => one.transport.status().every(({ connects }) => connects === 2))
  one.transport.setPeers([peer(three)])
  await until(() => !isConnected(two))
  one.link.send(heartbeatOf(1, { from: 1, to: 3 }))
  await until(() => three.received.length === 1)

  t.deepEqual(
    one.transport.status().map(({ node }) => node),
    ['n3'],
  )
  await closeAll(one, two, three)
})

test('a node answers the calls of others, and a refusal keeps its code and fields', async (t) => {
  const onCall = ({ question }: ControlMap): Promise<ControlMap> =>
    question === 'name'
      ? Promise.resolve({ name: 'n1' })
      : Promise.reject(new ClustorError('ERR_BUSY', 'not now', { fields: { question } }))
  const one = await startNode(1, { onCall })
  const { address } = one.transport
  const options = { cluster: 'c1', timers: systemTimers, timeoutMs: 5_000 }

  t.deepEqual(await callPeer(address, { question: 'name' }, options), { name: 'n1' })
  const refusal = await t.throwsAsync(callPeer(address, { question: 'age' }, options))
  t.like(refusal, { code: 'ERR_BUSY', fields: { question: 'age' } })
  await t.throwsAsync(callPeer(address, {}, { ...options, cluster: 'c2' }), {
    code: 'ERR_CLUSTER_MISMATCH',
  })
  await closeAll(one)
})

test('a call that was interrupted is no problem of its connection', async (t) => {
  const onCall = (): Promise<ControlMap> =>
    Promise.reject(new ClustorError('ERR_ABORTED', 'the read of the database was ended'))
  const one = await startNode(1, { onCall })
  const call = (cluster: string) =>
    callPeer(one.transport.address, {}, { cluster, timers: systemTimers, timeoutMs: 5_000 })

  await t.throwsAsync(call('c1'), { code: 'ERR_ABORTED' })
  await t.throwsAsync(call('c2'), { code: 'ERR_CLUSTER_MISMATCH' })

  await until(() => one.problems.some(({ code }) => code === 'ERR_CLUSTER_MISMATCH'))
  t.is(one.problems.length, 1)
  await closeAll(one)
})

test('calls between peers share their connection, and a bad one fails alone', async (t) => {
  const onCall = ({ bytes }: ControlMap): Promise<ControlMap> =>
    typeof bytes === 'number'
      ? Promise.resolve({ text: 'x'.repeat(bytes) })
      : Promise.reject(new ClustorError('ERR_BUSY', 'not now', { fields: { bytes: 'none' } }))
  const [one, two] = [await startNode(1), await startNode(2, { onCall })]
  join(one, two)
  await until(() => [one, two].every(bothWaysUp))
  const call = (request: ControlMap) =>
    one.transport.call(two.transport.address, request, { timeoutMs: 30_000 })
  const receivedBytes = () => one.transport.status()[0]!.receivedBytes
  const before = receivedBytes()

  const answers = await Promise.all([1, 50_000, 3].map((bytes) => call({ bytes })))

  t.deepEqual(
    answers.map(({ text }) => String(text).length),
    [1, 50_000, 3],
  )
  t.true(receivedBytes() > before + 50_000)
  t.like(await t.throwsAsync(call({})), { code: 'ERR_BUSY', fields: { bytes: 'none' } })
  await t.throwsAsync(call({ bytes: 100_000 }), { code: 'ERR_FRAME_TOO_LARGE' })
  await t.throwsAsync(call({ text: 'x'.repeat(100_000) }), { code: 'ERR_FRAME_TOO_LARGE' })
  t.true([one, two].every(bothWaysUp))
  await closeAll(one, two)
})

test('a call that its caller has given up is not run, and one ends with its connection', async (t) => {
  const asked: unknown[] = []
  const onCall = ({ name }: ControlMap): Promise<ControlMap> => new Promise(() => asked.push(name))
  const [one, two] = [await startNode(1), await startNode(2, { onCall })]
  join(one, two)
  await until(() => [one, two].every(bothWaysUp))
  const call = (name: string, signal?: AbortSignal) =>
    one.transport.call(two.transport.address, { name }, { timeoutMs: 30_000, signal })
  const ending = new AbortController()

  const givenUp = t.throwsAsync(call('given up', ending.signal), { message: 'too late' })
  ending.abort(new Error('too late'))
  const lost = t.throwsAsync(call('awaited'), { code: 'ERR_CONNECTION_LOST' })
  await until(() => asked.length > 0)
  await two.transport.close()

  await Promise.all([givenUp, lost])
  t.deepEqual(asked, ['awaited'])
  await closeAll(one)
})

// It blocks the event loop, which would time out the calls of other tests.
test.serial('a connection whose channel numbers are used up is replaced', async (t) => {
  const [one, two] = await twoNodes()
  const ignore = (): void => undefined
  const sendOnce = (context: number): void => {
    one.link.detach()
    one.link = one.transport.attach(testPartition, ignore, ignore, openAdmission)
    one.link.send(heartbeatOf(context, fromOneToTwo))
  }
  for (let count = 0; count < 65_536; count++) sendOnce(1)
  await until(() => two.received.length === 65_536)

  sendOnce(2)
  await until(() => one.transport.status()[0]?.connects === 3)
  sendOnce(3)

  await until(() => two.received.length === 65_537)
  t.is(contextsOf(two).at(-1), 3)
  await closeAll(one, two)
})

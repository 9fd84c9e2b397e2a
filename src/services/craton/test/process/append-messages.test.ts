import { once } from 'node:events'
import type { Socket } from 'node:net'
import { connect, createServer } from 'node:net'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { until } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { portPairs } from './cluster.js'
import { Bench } from './harness.js'

const entriesMax = 3
const appends = 300

// The engine's docs/reference/peer-protocol.md and docs/reference/wal-format.md, "Frame".
const appendEntries = 0x14
const heartbeat = 0x16
const appendHeadBytes = 36
const frameHeadBytes = 12

test('max_entries_per_rpc bounds the entries of a message to a follower, and heartbeat_interval spaces heartbeats', async (t) => {
  const bench = await Bench.create(t)
  const [first = 0, second = 0, relayed = 0] = await portPairs(3)
  const messages: Buffer[] = []
  // Messages of both directions travel over the connection that the lower id dials.
  await relay(t, relayed + 1, second + 1, (received) => {
    messages.push(...takeMessages(received))
  })
  const start = (id: number, own: number, peer: number): Promise<unknown> =>
    bench.start(
      [
        ...['--node-id', String(id), '--cluster-peers', `127.0.0.1:${peer + 1}`],
        ...['--data-dir', path.join(bench.directory, String(id)), '--bind', `127.0.0.1:${own}`],
      ],
      {
        CRATON_LOG_LEVEL: 'error',
        CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${own + 1}`,
        CRATON_SERVER_HTTP_ADDRESS: '127.0.0.1:0',
        CRATON_TELEMETRY_METRICS_ADDRESS: '127.0.0.1:0',
        CRATON_CONSENSUS_MAX_ENTRIES_PER_RPC: String(entriesMax),
        CRATON_CONSENSUS_HEARTBEAT_INTERVAL: '500ms',
        CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '4s',
        CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '5s',
      },
    )
  await Promise.all([start(1, first, relayed), start(2, second, first)])

  const client = new CratonClient({ endpoints: [`http://127.0.0.1:${first}`] })
  t.teardown(() => {
    client.close()
  })
  const event = { subject: 'a', type: 'Added' }
  await Promise.all(Array.from({ length: appends }, () => client.append({ events: [event] })))
  const ofType = (type: number): Buffer[] => messages.filter((body) => body[0] === type)
  const counts = ofType(appendEntries).map((body) => countFrames(body.subarray(appendHeadBytes)))
  t.true(counts.reduce((sum, count) => sum + count, 0) >= appends)
  t.is(Math.max(...counts), entriesMax)

  const [before, startMs] = [ofType(heartbeat).length, performance.now()]
  // Two partitions take 4.5 s for these, and a tenth of that by default. The first ones may reach the relay late.
  await until(() => ofType(heartbeat).length >= before + 20)
  const ms = performance.now() - startMs
  t.true(ms > 2500, `${ms} ms`)
})

/** Passes on what comes to a port of this machine. @param watch gets what one side has sent, and removes what it has understood. */
async function relay(
  t: ExecutionContext,
  from: number,
  to: number,
  watch?: (received: Received) => void,
): Promise<void> {
  const sockets: Socket[] = []
  const pass = (source: Socket, target: Socket): void => {
    const received = { bytes: Buffer.alloc(0) }
    source.on('data', (chunk: Buffer) => {
      target.write(chunk)
      if (watch === undefined) return
      received.bytes = Buffer.concat([received.bytes, chunk])
      watch(received)
    })
    source.on('error', () => target.destroy())
    source.on('close', () => target.destroy())
    sockets.push(source)
  }
  const server = createServer((dialer) => {
    const listener = connect(to, '127.0.0.1')
    pass(dialer, listener)
    pass(listener, dialer)
  }).listen(from, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
}

interface Received {
  bytes: Buffer
}

/** Takes the whole messages out of what has come. */
function takeMessages(received: Received): Buffer[] {
  const bodies: Buffer[] = []
  for (;;) {
    const { bytes } = received
    const end = bytes.length < 4 ? Infinity : 4 + bytes.readUInt32LE(0)
    if (bytes.length < end) return bodies
    const body = bytes.subarray(4, end)
    received.bytes = bytes.subarray(end)
    bodies.push(body)
  }
}

function countFrames(frames: Buffer): number {
  let count = 0
  for (let offset = 0; offset < frames.length; count += 1) {
    offset += frameHeadBytes + frames.readUInt32LE(offset + 4) + frames.readUInt32LE(offset + 8)
  }
  return count
}

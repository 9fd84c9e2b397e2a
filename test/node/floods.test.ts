import test from 'ava'
import type { ExecutionContext } from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { Client } from '../../src/client.js'
import type { NodeOptions } from '../../src/index.js'
import { TestCluster, until } from '../../src/testing.js'
import {
  writeCancel,
  writeOpenChannel,
  writeQuery,
  writeSubscribe,
} from '../../src/transport/wire/client-codec.js'
import { frameTypes } from '../../src/transport/wire/frame-types.js'
import { RawClient } from '../support/raw-client.js'

const question = Buffer.from('?')

/** A node whose machine answers every query by a function, and its client. */
async function answering(
  t: ExecutionContext,
  query: () => Uint8Array | Promise<Uint8Array>,
  options: Partial<NodeOptions> = {},
) {
  const machines = { answering: () => ({ apply: () => [], query }) }
  const cluster = await TestCluster.start({
    names: ['n1'],
    machines,
    ...options,
  })
  t.teardown(() => cluster.remove())
  await cluster.leaderOf()
  const client = await Client.connect({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 })
  t.teardown(() => client.close())
  const raw = await RawClient.connect(cluster.endpoint('n1'))
  t.teardown(() => raw.socket.destroy())
  writeOpenChannel(raw.writer, 0, 'default')
  const askRaw = (count: number): void => {
    for (let request = 0; request < count; request++)
      writeQuery(raw.writer, { channel: 0, request }, 'linearizable', question)
  }
  return { client, raw, askRaw }
}

for (const consistency of ['linearizable', 'local'] as const) {
  test.serial(`timers run between the ${consistency} reads of a flood`, async (t) => {
    let [inARow, inARowMax] = [0, 0]
    const timer = setInterval(() => (inARow = 0), 1)
    t.teardown(() => clearInterval(timer))
    const { client } = await answering(t, () => {
      inARowMax = Math.max(inARowMax, ++inARow)
      for (const endMs = performance.now() + 1; performance.now() < endMs;);
      return question
    })

    await Promise.all(
      Array.from({ length: 200 }, () => client.query('default', question, { consistency })),
    )

    t.true(inARowMax <= 30, `${inARowMax} reads of a millisecond each in a row`)
  })
}

test.serial(
  'answers that a client does not read are not piled up, and a client that reads gets them all',
  async (t) => {
    let count = 0
    const large = (): Uint8Array => {
      for (const endMs = performance.now() + 1; performance.now() < endMs;);
      return Buffer.alloc(1024 * 1024, ++count)
    }
    const { client, raw, askRaw } = await answering(t, large, { connectionBacklogBytesMax: 65_536 })

    raw.socket.pause()
    askRaw(300)
    await until(() => count > 0)
    // Reads are served in order, so this one comes behind the others.
    await client.query('default', question)

    t.true(count < 50, `${count} answers were made`)
    await t.notThrowsAsync(
      Promise.all(Array.from({ length: 40 }, () => client.query('default', question))),
    )
  },
)

test.serial('a connection that is not read hears that the node lives', async (t) => {
  const { raw, askRaw } = await answering(t, () => new Promise(() => undefined), {
    connectionRequestsMax: 1,
  })

  askRaw(2)

  await t.notThrowsAsync(until(() => raw.countOf(frameTypes.pong) >= 2, { timeoutMs: 10_000 }))
})

test.serial('subscriptions beyond the limit of the node are refused until one ends', async (t) => {
  const { raw } = await answering(t, () => question, { subscriptionsMax: 1 })
  const subscribe = async (request: number): Promise<void> => {
    writeSubscribe(raw.writer, { channel: 0, request }, { fromIndex: asIndex(1), creditBytes: 0 })
    await roundTrip(raw)
  }

  await subscribe(1)
  await subscribe(2)
  t.regex(raw.bodies.join(), /raise subscriptionsMax/)

  writeCancel(raw.writer, { channel: 0, request: 1 })
  await roundTrip(raw)
  await subscribe(3)
  t.is(raw.countOf(frameTypes.error), 1)
})

async function roundTrip(raw: RawClient): Promise<void> {
  const before = raw.countOf(frameTypes.answer)
  writeQuery(raw.writer, { channel: 0, request: 0 }, 'linearizable', question)
  await until(() => raw.countOf(frameTypes.answer) > before)
}

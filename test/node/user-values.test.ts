import { text } from 'node:stream/consumers'
import { runInNewContext } from 'node:vm'

import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { CommittedBatch, StateMachine } from '../../src/apply/state-machine.js'
import type { ClustorError } from '../../src/base/errors.js'
import { Client } from '../../src/client/client.js'
import { Node } from '../../src/node/node.js'
import { ThreadNode } from '../../src/node/thread/thread-node.js'
import type { Partition } from '../../src/replica/replica.js'
import { machines } from '../cluster/loopback-cluster.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import type { Tally } from './fixtures/tally.js'

const invalidArgument = { code: 'ERR_INVALID_ARGUMENT' }
const invalidReturn = { code: 'ERR_INVALID_RETURN_VALUE' }

const nodeOptions = (t: ExecutionContext) => ({
  ...{ cluster: 'shop', nodeId: 'n1', dataDir: temporaryDirectory(t), segmentBytes: 1 << 20 },
  ...{ listen: '127.0.0.1:0', clientListen: '127.0.0.1:0' },
})

async function connect(t: ExecutionContext, node: Node): Promise<Client> {
  const client = await Client.connect({ endpoints: [node.status().clientListen] })
  t.teardown(() => client.close())
  return client
}

/** One node whose partition `p` runs an object that need not be a valid state machine. */
async function start(t: ExecutionContext, machine: () => object) {
  const problems: ClustorError[] = []
  const node = await Node.open({ ...nodeOptions(t), onProblem: (error) => problems.push(error) })
  t.teardown(() => node.close())
  const open = async (): Promise<Partition> => {
    const opened = await node.openPartition('p', { stateMachine: machine as () => StateMachine })
    while (opened.status().role !== 'leader') await opened.nextChange()
    return opened
  }
  const reopen = (): Promise<Partition> => node.closePartition('p').then(open)
  return { partition: await open(), client: await connect(t, node), reopen, problems }
}

const echo = () => ({
  apply: (batch: CommittedBatch) => batch.map(({ payload }) => Buffer.from(payload)),
  query: (request: Uint8Array) => request,
})

const payloads: readonly unknown[] = [
  'hé',
  Buffer.from('hé'),
  Uint8Array.of(0, 104, 195, 169, 0).subarray(1, 4),
  Uint8Array.of(104, 195, 169).buffer,
  runInNewContext('Uint8Array.of(104, 195, 169)'),
]
const notPayloads: readonly unknown[] = [
  ...[5, null, undefined, true, 5n, { add: 5 }, { length: 2 }, ['a'], () => 1],
  ...[Uint16Array.of(300), Float64Array.of(1.5), new DataView(new ArrayBuffer(2))],
]
const asText = (bytes: unknown): string => Buffer.from(bytes as Uint8Array).toString()

test('a partition and a client send the same bytes for a payload, and refuse other types', async (t) => {
  const { partition, client } = await start(t, echo)
  const paths = [
    async (payload: unknown) => (await partition.propose(payload as string)).result,
    async (payload: unknown) => (await client.propose('p', payload as string)).result,
    (payload: unknown) => client.query('p', payload as string),
  ]

  for (const send of paths) {
    for (const payload of payloads) t.is(asText(await send(payload)), 'hé')
    for (const payload of notPayloads) await t.throwsAsync(send(payload), invalidArgument)
  }
})

test('a buffer may be reused as soon as propose or query has returned', async (t) => {
  const { partition, client } = await start(t, echo)
  const bytes = new Uint8Array(100_000).fill(97)

  const answers = [
    partition.propose(bytes).then(({ result }) => result),
    client.propose('p', bytes.buffer).then(({ result }) => result),
    client.query('p', bytes),
  ]
  bytes.fill(98)

  for (const answer of answers) t.true(asText(await answer) === 'a'.repeat(100_000))
})

test('a node in a thread takes the same payloads, and copies them at once', async (t) => {
  const thread = new URL('fixtures/tally.js', import.meta.url)
  await using node = await ThreadNode.open({ ...nodeOptions(t), thread })
  const partition = await node.openPartition<Tally>('p')
  while ((await partition.status()).role !== 'leader') await partition.status()
  const reused = Uint8Array.of(104, 195, 169)

  const proposed = [...payloads, reused].map((payload) => partition.propose(payload as string))
  reused.fill(0)
  await Promise.all(proposed)

  t.is(await partition.read('of', ['hé']), payloads.length + 1)
  for (const payload of notPayloads) {
    await t.throwsAsync(partition.propose(payload as string), invalidArgument)
  }
})

test('a malformed session stamp or index is refused before it reaches the log', async (t) => {
  const { partition } = await start(t, echo)
  const session = await partition.openSession()
  const stamp = session.next()
  const { lastIndex } = partition.status()

  for (const wrong of [session, { ...stamp, sequence: NaN }, { ...stamp, session: 2 ** 60 }]) {
    await t.throwsAsync(partition.propose('a', { session: wrong as never }), invalidArgument)
  }
  await t.throwsAsync(partition.closeSession(-1 as never), invalidArgument)
  await t.throwsAsync(partition.readAt(NaN as never, Number), invalidArgument)

  t.is(partition.status().lastIndex, lastIndex)
})

test('the key-value client refuses keys, values and versions of the wrong type', async (t) => {
  const node = await Node.open({ ...nodeOptions(t), machines })
  t.teardown(() => node.close())
  await node.ready()
  const store = (await connect(t, node)).keyValue('default')

  for (const value of notPayloads) {
    await t.throwsAsync(store.put('k', value as string), invalidArgument)
    await t.throwsAsync(store.get(value as string), invalidArgument)
  }
  await t.throwsAsync(store.compareAndSet('k', undefined as never, 'v'), invalidArgument)
  await t.throwsAsync(store.count('prefix' as never), invalidArgument)
  t.is(await store.count(), 0)
})

test('cluster calls accept optional fields that are undefined', async (t) => {
  const node = await Node.open({ ...nodeOptions(t), machines })
  t.teardown(() => node.close())
  await node.ready()
  const { cluster } = await connect(t, node)
  const absent = { replicas: undefined, timeoutMs: undefined, idempotencyKey: undefined }

  await cluster.createPartition({ partition: 'orders', machine: 'key-value', ...absent })

  t.is((await cluster.members({ partition: 'orders', ...(absent as object) })).length, 1)
})

class Counter {
  total = 0
  apply(batch: CommittedBatch): number[] {
    return batch.map(() => (this.total += 1))
  }
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.total = Number(await text(chunks))
  }
}

const yielding = (...chunks: unknown[]) =>
  async function* (): AsyncGenerator {
    for (const chunk of chunks) yield await Promise.resolve(chunk)
  }

const wrongSnapshots: Readonly<Record<string, () => unknown>> = {
  'yields a number': yielding(3),
  'yields a string': yielding('3'),
  'yields an object after bytes': yielding(Buffer.from('3'), {}),
  'yields undefined': yielding(undefined),
  'yields a Float64Array': yielding(Float64Array.of(3)),
  'yields an ArrayBuffer': yielding(new ArrayBuffer(1)),
  'returns bytes': () => Buffer.from('3'),
  'returns nothing': () => undefined,
  'returns a rejected promise': () => Promise.reject(new Error('not a generator')),
  'returns its state instead of yielding it': async function* () {
    yield* yielding()()
    return Buffer.from('3')
  },
}

for (const [mistake, snapshot] of Object.entries(wrongSnapshots)) {
  test(`a snapshot() that ${mistake} is reported, and the state survives a restart`, async (t) => {
    const { partition, reopen, problems } = await start(t, () =>
      Object.assign(new Counter(), { snapshot }),
    )
    for (let count = 0; count < 3; count++) await partition.propose('x')

    const error = await t.throwsAsync(partition.snapshot(), invalidReturn)
    await partition.compact()

    t.like(problems, [{ ...invalidReturn, fields: { partition: 'p' } }])
    t.like(partition.status().snapshots, { index: 0, lastError: error.message })
    t.like(await (await reopen()).read((machine) => machine), { total: 3 })
  })
}

test('a machine with snapshot() but no restore() keeps its log', async (t) => {
  const { partition } = await start(t, () => ({ ...echo(), snapshot: yielding(Buffer.of(1)) }))
  await partition.propose('x')

  await t.throwsAsync(partition.snapshot(), { code: 'ERR_SNAPSHOT_UNSUPPORTED' })
})

test('a snapshot holds a chunk as it was when it was yielded', async (t) => {
  async function* snapshot(): AsyncGenerator<Uint8Array> {
    const chunk = await Promise.resolve(Buffer.from('1'))
    setImmediate(() => chunk.write('7'))
    yield chunk
  }
  const { partition, reopen } = await start(t, () => Object.assign(new Counter(), { snapshot }))
  await partition.propose('x')

  await partition.snapshot()

  t.like(await (await reopen()).read((machine) => machine), { total: 1 })
})

test('a durableIndex() that returns no index keeps the partition from opening', async (t) => {
  const machine = () => ({ ...echo(), durableIndex: () => Promise.resolve(0) })

  await t.throwsAsync(start(t, machine), invalidReturn)
})

test('durableIndex() may return a BigInt, text, or -1 for nothing', async (t) => {
  let durable: unknown = -1
  const applied: string[] = []
  const apply = (batch: CommittedBatch) =>
    batch.map(({ payload }) => applied.push(Buffer.from(payload).toString()))
  const { partition, reopen } = await start(t, () => ({ apply, durableIndex: () => durable }))
  const { index } = await partition.propose('a')
  await partition.propose('b')

  const replayed: string[] = []
  for (durable of [BigInt(index), String(index), -1]) {
    applied.length = 0
    await (await reopen()).read(() => null)
    replayed.push(applied.join(''))
  }

  t.deepEqual(replayed, ['b', 'b', 'ab'])
})

test('a query() that returns no bytes fails that query alone', async (t) => {
  let answer: unknown
  const { client } = await start(t, () => ({ ...echo(), query: () => answer }))

  for (const consistency of ['linearizable', 'local'] as const) {
    for (answer of [...notPayloads, 'text', Promise.resolve(5)]) {
      await t.throwsAsync(client.query('p', 'q', { consistency }), invalidReturn)
    }
    answer = Promise.resolve(Buffer.from('fine'))
    t.is(asText(await client.query('p', 'q', { consistency })), 'fine')
  }
})

class Money {
  #cents = 0
  add(): this {
    this.#cents += 1
    return this
  }
  toJSON(): object {
    return { cents: this.#cents }
  }
}

/** Each returns one object again and again, and changes it in between. */
const liveResults: Readonly<Record<string, () => [next: () => unknown, first: unknown]>> = {
  object: () => {
    const account = { history: [] as number[] }
    return [() => (account.history.push(1), account), { history: [1] }]
  },
  Buffer: () => {
    const bytes = Buffer.of(0)
    return [() => bytes.fill(bytes.readUInt8() + 1), Buffer.of(1)]
  },
  Map: () => {
    const map = new Map<number, bigint>()
    return [() => map.set(map.size, 1n), new Map([[0, 1n]])]
  },
  'instance with toJSON': () => {
    const money = new Money()
    return [() => money.add(), { cents: 1 }]
  },
}

for (const [kind, create] of Object.entries(liveResults)) {
  test(`a retry gets the first answer, not the live ${kind}, also after a snapshot`, async (t) => {
    const [next, first] = create()
    const { partition, reopen } = await start(t, () => ({
      apply: (batch: CommittedBatch) => batch.map(next),
      snapshot: yielding(),
      restore: () => Promise.resolve(),
    }))
    const session = await partition.openSession()
    const retry = { session: session.next() }
    await partition.propose('x', retry)
    await partition.propose('x', { session: session.next() })

    t.deepEqual((await partition.propose('x', retry)).result, first)
    await partition.snapshot()
    t.deepEqual((await (await reopen()).propose('x', retry)).result, first)
  })
}

test('a proposer that changes its answer does not change the answer of a retry', async (t) => {
  const apply = (batch: CommittedBatch) => batch.map(() => ({ items: ['a'] }))
  const { partition } = await start(t, () => ({ apply }))
  const retry = { session: (await partition.openSession()).next() }

  for (let attempt = 0; attempt < 3; attempt++) {
    const { items } = (await partition.propose('x', retry)).result as { items: string[] }
    t.deepEqual(items.splice(0), ['a'])
  }
})

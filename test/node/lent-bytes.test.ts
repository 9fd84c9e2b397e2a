/** What a program sees of large writes, while returned buffers are overwritten. */
import { test } from '../sim/world/virtual-test.js'

import { setTimeout as pause } from 'node:timers/promises'

import { asIndex, asTerm } from '../../src/base/ids.js'
import { Client } from '../../src/client.js'
import { borrowsPayloads, defineMachine, KeyValueMachine } from '../../src/index.js'
import type { CommittedBatch, StateMachine } from '../../src/index.js'
import { EntryContext } from '../../src/machine/state/command-context.js'
import { TestCluster, until } from '../../src/testing.js'

const lengths = [20, 5_000, 70_000, 300_000]
/** More than the frame cache keeps, so that the buffers of earlier writes are returned. No two are alike. */
const values = Array.from({ length: 40 }, (_, at) => Buffer.alloc(lengths[at % 4] ?? 0, at))

const areIntact = (list: readonly (Uint8Array | null | undefined)[], expected = values): boolean =>
  list.length === expected.length && list.every((bytes, at) => bytes && expected[at]?.equals(bytes))

/** Keeps every view that it is given. */
class Hoarder implements StateMachine {
  readonly admitted: Uint8Array[] = []
  readonly applied: Uint8Array[] = []

  admit(payload: Uint8Array): void {
    this.admitted.push(payload)
  }

  apply(batch: CommittedBatch): unknown[] | Promise<unknown[]> {
    return batch.map(({ payload }) => this.applied.push(payload))
  }
}

/** Breaks its promise, which shows that its payloads are lent. */
class SlowBorrower extends Hoarder {
  readonly [borrowsPayloads] = true
  readonly copies: Buffer[] = []

  override async apply(batch: CommittedBatch): Promise<unknown[]> {
    await pause(50)
    for (const { payload } of batch) this.copies.push(Buffer.from(payload))
    return super.apply(batch)
  }
}

async function start<Machine extends StateMachine>(create: () => Machine) {
  const machines: Machine[] = []
  const factory = (): Machine => machines[machines.push(create()) - 1] as Machine
  const cluster = await TestCluster.start({ machines: { own: factory } })
  const client = await Client.connect({ endpoints: cluster.endpoints })
  const close = async (): Promise<void> => {
    await client.close()
    await cluster.remove()
  }
  return { cluster, client, machines, [Symbol.asyncDispose]: close }
}

async function proposeAll(propose: (value: Buffer) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < values.length; at += 4)
    await Promise.all(values.slice(at, at + 4).map(propose))
  await pause(1_000)
}

test('a raw machine may keep what it has admitted and applied, also after a restart', async (t) => {
  await using own = await start(() => new Hoarder())

  await proposeAll((value) => own.client.propose('default', value))
  await own.cluster.stop('n3')
  await own.cluster.open('n3')
  await until(() => own.machines[3]?.applied.length === values.length)
  await pause(1_000)

  for (const { applied } of own.machines) t.true(areIntact(applied))
  t.true(areIntact(own.machines.flatMap(({ admitted }) => admitted)))
})

test('a machine that borrows has its payloads until its apply has ended, also from disk', async (t) => {
  await using own = await start(() => new SlowBorrower())

  await proposeAll((value) => own.client.propose('default', value))
  await own.cluster.stop('n3')
  await own.cluster.open('n3')
  await until(() => own.machines[3]?.applied.length === values.length)

  for (const { copies } of own.machines) t.true(areIntact(copies))
  for (const { applied } of own.machines.slice(0, 3)) t.false(areIntact(applied))
})

test('subscribers of a machine that borrows may keep their payloads', async (t) => {
  await using own = await start(() => new SlowBorrower())
  const local = (await own.cluster.node('n1').whenOpen('default')).subscribe({ from: 1 })
  const take = async (entries: AsyncIterable<{ payload: Uint8Array }>): Promise<Uint8Array[]> => {
    const kept: Uint8Array[] = []
    for await (const { payload } of entries) if (kept.push(payload) === values.length) break
    return kept
  }
  const taken = Promise.all([take(local), take(own.client.subscribe('default', { from: 1 }))])

  await proposeAll((value) => own.client.propose('default', value))

  for (const kept of await taken) t.true(areIntact(kept))
})

test('a subclass of the store may keep the payloads and chunks of the methods that it replaces', async (t) => {
  const kept: (readonly [view: Uint8Array, copy: Buffer])[] = []
  const keep = (view: Uint8Array): Uint8Array => (kept.push([view, Buffer.from(view)]), view)
  async function* keeping(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) yield keep(chunk)
  }
  class Store extends KeyValueMachine {
    override apply(batch: CommittedBatch): readonly Uint8Array[] {
      for (const { payload } of batch) keep(payload)
      return super.apply(batch)
    }

    override snapshot(at: Parameters<KeyValueMachine['snapshot']>[0]): AsyncIterable<Uint8Array> {
      return keeping(super.snapshot(at))
    }

    override restore(chunks: AsyncIterable<Uint8Array>, at?: { index: number }): Promise<void> {
      return super.restore(keeping(chunks), at)
    }
  }
  await using own = await start(() => new Store())
  const store = own.client.keyValue('default')

  await proposeAll((value) => store.put(String(value.length), value))
  await (await own.cluster.node('n3').whenOpen('default')).snapshot()
  await own.cluster.stop('n3')
  await own.cluster.open('n3')
  await until(() => own.machines[3]?.keyCount === lengths.length)
  await pause(1_000)

  t.true(kept.length > 120 && kept.every(([view, copy]) => copy.equals(view)))
})

test('the store keeps its rows and its recent changes', async (t) => {
  await using own = await start(() => new KeyValueMachine())
  const store = own.client.keyValue('default')
  const { version } = await store.put('first', 'x')

  await proposeAll((value) => store.put(String(value.length), value))

  const rows = await Promise.all(lengths.map((length) => store.get(String(length))))
  t.true(
    areIntact(
      rows.map((row) => row?.value),
      values.slice(-4),
    ),
  )
  const seen: (Uint8Array | undefined)[] = []
  for await (const change of store.watch({ prefix: '' }, { after: version })) {
    if (seen.push(change.value ?? undefined) === values.length) break
  }
  t.true(areIntact(seen))
})

test('a typed command may keep its input', async (t) => {
  const files = defineMachine({
    initial: () => ({ files: [] as Uint8Array[] }),
    commands: { add: (state, bytes: Uint8Array) => state.files.push(bytes) },
    queries: { all: (state) => state.files.slice(0, 12) },
  })
  await using cluster = await TestCluster.start({ names: ['n1'], machines: { files } })
  const { commands, queries } = await cluster.node('n1').replicate('files', files)

  await proposeAll((value) => commands.add(value))

  t.true(areIntact(await queries.all(), values.slice(0, 12)))
})

test('a context that a command has kept draws from its own seed', (t) => {
  const entry = { index: asIndex(1), term: asTerm(1), payload: Buffer.alloc(100, 0x80) }
  const kept = new EntryContext(entry, 0, null)
  const expected = new EntryContext(entry, 0, null).uuid()

  entry.payload.fill(0)

  t.is(kept.uuid(), expected)
  t.not(new EntryContext(entry, 0, null).uuid(), expected)
})

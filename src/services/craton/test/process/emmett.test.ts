import path from 'node:path'
import { ExpectedVersionConflictError } from '@event-driven-io/emmett'
import type { Event } from '@event-driven-io/emmett'
import test from 'ava'
import { freePorts } from 'clustor/testing'
import { getCratonEventStore } from '../../client/emmett.js'
import { CratonClient } from '../../index.js'
import { Bench } from './harness.js'

type Added = Event<'Added', { pieces: number }>

test('Emmett appends, aggregates, and hears of a conflict', async (t) => {
  const bench = await Bench.create(t)
  const [api = 0, cluster = 0] = await freePorts(2)
  const args = ['--data-dir', path.join(bench.directory, 'c'), '--bind', `127.0.0.1:${api}`]
  await bench.start([...args, '--log-level', 'error'], {
    CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${cluster}`,
  })
  const client = new CratonClient({ endpoints: [`http://127.0.0.1:${api}`] })
  const store = getCratonEventStore(client)
  const added = (pieces: number): Added => ({ type: 'Added', data: { pieces } })

  const first = await store.appendToStream<Added>('cart-1', [added(2), added(3)], {
    expectedStreamVersion: 'STREAM_DOES_NOT_EXIST',
  })
  t.deepEqual(first, { nextExpectedStreamVersion: 2n, createdNewStream: true })
  const total = await store.aggregateStream<number, Added>('cart-1', {
    initialState: () => 0,
    evolve: (sum: number, { data }: Added) => sum + data.pieces,
  })
  t.like(total, { state: 5, currentStreamVersion: 2n, streamExists: true })
  const conflict = store.appendToStream<Added>('cart-1', [added(1)], { expectedStreamVersion: 1n })
  await t.throwsAsync(conflict, { instanceOf: ExpectedVersionConflictError })

  const partial = await store.aggregateStream<number, Added>('cart-1', {
    initialState: () => 0,
    evolve: (sum: number, { data }: Added) => sum + data.pieces,
    read: { to: 1n },
  })
  t.like(partial, { state: 2, currentStreamVersion: 1n })
  for (const [range, pieces] of [
    [{ from: 2n }, [3]],
    [{ from: 1n, maxCount: 1n }, [2]],
    [{ from: 3n }, []],
    [{ to: 0n }, []],
  ] as const) {
    const { events, currentStreamVersion } = await store.readStream<Added>('cart-1', range)
    t.deepEqual([events.map(({ data }) => data.pieces), currentStreamVersion], [pieces, 2n])
  }
  const stale = store.readStream('cart-1', { expectedStreamVersion: 5n })
  await t.throwsAsync(stale, { instanceOf: ExpectedVersionConflictError })

  type Paid = Event<'Paid', { cents: bigint }, { userId: string }>
  const paid: Paid = { type: 'Paid', data: { cents: 2n ** 60n }, metadata: { userId: 'u7' } }
  await store.appendToStream<Paid>('cart-2', [paid])
  const upcast = (event: Paid) => ({ ...event, data: { cents: BigInt(String(event.data.cents)) } })
  const read = await store.readStream<Paid>('cart-2', { schema: { versioning: { upcast } } })
  t.like(read.events, [{ ...paid, metadata: { userId: 'u7', streamPosition: 1n } }])

  await client.erase('cart-2')
  t.false(await store.streamExists('cart-2'))
  client.close()
})

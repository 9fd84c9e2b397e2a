import { cp, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { blockRecords } from '../../store/postings.js'
import { LocalNode } from './local-node.js'

const indexed = ({ services: { index, replica } }: LocalNode): Promise<unknown> =>
  until(() => replica.log.size - index.size < blockRecords)

const fill = (client: CratonClient, length: number, type = 'Common') =>
  client.append({ events: Array.from({ length }, (_, at) => ({ subject: `s${at % 5}`, type })) })

const ascending = (positions: Iterable<number>) => [...positions].sort((a, b) => a - b)

/** Reads page by page. */
async function positionsOf(
  client: CratonClient,
  filter: object,
  direction: 'forward' | 'backward',
) {
  const found: number[] = []
  for (let bound = {}; ;) {
    const { events, next } = await client.readPage({ ...filter, ...bound, direction, limit: 11 })
    if (events.length === 0) return found
    found.push(...events.map(({ position }) => Number(position)))
    bound = { [direction === 'forward' ? 'after' : 'before']: Number(next) }
  }
}

test('a read by tenant or type touches only its own records, also after the index was lost or damaged', async (t) => {
  const node = await LocalNode.start(t, { CRATON_STORAGE_SEGMENT_SIZE: '1MB' })
  const quiet = new CratonClient({ endpoints: [node.endpoint], tenant: 2 })
  t.teardown(() => quiet.close())
  await node.client.call('POST', '/v1/tenants', { id: 2, name: 'quiet' })
  const rare: number[] = []
  const others = [0]
  for (let round = 0; round < 12; round += 1) {
    await fill(node.client, 1000)
    rare.push(Number((await fill(node.client, 1, 'Rare')).position))
    const last = Number((await fill(quiet, 2, 'Rare')).position)
    others.push(last - 1, last)
  }
  const check = async (): Promise<void> => {
    t.deepEqual(await positionsOf(node.client, { type: 'Rare' }, 'forward'), rare)
    t.deepEqual(await positionsOf(node.client, { type: 'Rare' }, 'backward'), rare.toReversed())
    t.deepEqual(await positionsOf(quiet, {}, 'forward'), others)
    t.deepEqual(await positionsOf(quiet, {}, 'backward'), others.toReversed())
  }
  const folder = path.join(node.directory, 'log/index')
  const damages = [
    () => Promise.resolve(),
    () => rm(folder, { recursive: true }),
    () => writeFile(path.join(folder, 'CURRENT'), 'garbage'),
  ]

  for (const damage of damages) {
    await node.stop()
    await damage()
    await node.start()
    await check()
    await indexed(node)
    const { log } = node.services.replica
    const read = log.read.bind(log)
    const touched = new Set<number>()
    log.read = (...range) => {
      const records = read(...range)
      for (const { position } of records) touched.add(position)
      return records
    }
    await check()
    // The node's own health check reads record 0 at any time.
    t.deepEqual(ascending(touched), ascending([...rare, ...others]))
  }
})

test('a category is read without the records of other streams, once their names are known', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('invoice-1', 'invoice-2')
  await fill(node.client, 1100)
  await node.client.append({ events: [{ subject: 'invoice-1', type: 'Paid', cratonretain: '' }] })
  const tenantKeys = await node.services.tenants.keys(1)
  const read = tenantKeys.read.bind(tenantKeys)
  let decrypted = 0
  tenantKeys.read = (...record) => {
    decrypted += 1
    return read(...record)
  }
  const category = { streamPrefix: 'invoice-' }

  t.deepEqual(await positionsOf(node.client, category, 'forward'), [0, 1, 1102])
  t.is(decrypted, 3 + 5)
  t.deepEqual(await positionsOf(node.client, category, 'backward'), [1102, 1, 0])
  t.is(decrypted, 3 + 5 + 3)

  await node.client.erase('invoice-1')
  t.deepEqual(await positionsOf(node.client, category, 'forward'), [1])
  t.deepEqual(await positionsOf(node.client, { streamPrefix: '$erased/' }, 'forward'), [1102])
})

test('a rare category is found without reading the first lines of all other records', async (t) => {
  const node = await LocalNode.start(t)
  const expected: number[] = []
  for (let round = 0; round < 3; round += 1) {
    expected.push(await node.append(`invoice-${round % 2}`))
    await fill(node.client, 4000, 'Common')
  }
  await indexed(node)
  await node.stop()
  await node.start()
  await indexed(node)
  expected.push(await node.append('invoice-new'))
  const { labels } = node.services.replica.log
  const read = labels.read.bind(labels)
  let count = 0
  labels.read = (...range) => {
    const found = read(...range)
    count += found.length
    return found
  }

  const category = { streamPrefix: 'invoice-' }
  t.deepEqual(await positionsOf(node.client, category, 'forward'), expected)
  t.deepEqual(await positionsOf(node.client, category, 'backward'), expected.toReversed())
  t.true(count < 6000, `${count} of 12,000 labels were read`)
})

test('the index of another history is built again', async (t) => {
  const node = await LocalNode.start(t)
  const [folder, copy] = [path.join(node.directory, 'log/index'), path.join(node.folder, 'index')]
  await node.append('first')
  const backup = await node.snapshot()
  await fill(node.client, 1100, 'Lost')
  await indexed(node)
  await cp(folder, copy, { recursive: true })
  await node.restore(backup)
  await fill(node.client, 1100, 'New')
  await node.stop()

  await rm(folder, { recursive: true })
  await cp(copy, folder, { recursive: true })
  await node.start()
  await indexed(node)

  t.is((await node.client.read({ type: 'New', limit: 2000 })).length, 1100)
})

test('the index forgets the type of an erased event, unless the event retains it', async (t) => {
  const node = await LocalNode.start(t)
  const { index, tenants } = node.services
  const event = { subject: 'ann', type: 'Diagnosed' }
  await node.client.append({
    events: [event, { ...event, cratonretain: '' }, { ...event, subject: 'bob' }],
  })
  await fill(node.client, blockRecords)
  await node.client.append({ events: [event] })
  await indexed(node)

  await node.erase('ann')
  await fill(node.client, blockRecords)
  await indexed(node)

  const term = { tenant: 1, typeTag: (await tenants.keys(1)).typeTag(event.type) }
  const found = []
  for await (const some of index.find(term, { first: 0, last: index.size - 1, isBackward: false }))
    found.push(...some)
  t.deepEqual(found, [1, 2])
})

import test from 'ava'
import { until } from 'clustor/testing'
import { getCratonEventStore } from '../../client/emmett.js'
import { LocalNode } from './local-node.js'

test('a position of an abandoned history is refused, with the place where the histories part', async (t) => {
  const node = await LocalNode.start(t)
  const { client } = node
  await node.append('kept')
  const backup = await node.snapshot()
  await node.append('lost', 'lost', 'lost')
  const { origin: first } = await client.readPage()
  const parted = { parted_after: '0' }

  await node.restore(backup)
  t.like(await t.throwsAsync(client.follow({ after: 3 }).next()), {
    code: 'position_ahead',
    fields: parted,
  })
  await node.append('new', 'new', 'new')
  const { origin: second } = await client.readPage()
  await node.restore(backup)
  await node.append('newer', 'newer', 'newer')

  t.not(await node.origin(), second)
  for (const origin of [first, second]) {
    const refusal = { code: 'history_changed', fields: { ...parted, origin: await node.origin() } }
    const cursor = { name: 'c', from: -1, to: 3, origin }
    t.like(await t.throwsAsync(client.read({ after: 1, origin })), refusal)
    t.like(await t.throwsAsync(client.append({ cursor })), refusal)
    t.is((await client.read({ after: 0, origin })).length, 4)
  }
  await t.throwsAsync(client.read({ origin: 'shop' }), { code: 'invalid_request' })
  await t.throwsAsync(client.append({ cursor: { name: 'c', from: -1, to: 99_999 } }), {
    code: 'position_ahead',
  })
})

test('a running follower notices a restore, even if the log has grown past its position', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('kept')
  const backup = await node.snapshot()
  await node.append('lost')
  const feed = node.client.follow({ after: 0 })
  t.like(await feed.next(), { value: { subject: 'lost' } })

  await node.restore(backup)
  await node.append('new', 'new')

  await t.throwsAsync(feed.next(), { code: 'history_changed' })
})

test('a follower learns whom to forget', async (t) => {
  const node = await LocalNode.start(t)
  await node.append('ann')
  const [all, own] = [node.client.follow({ annotate: true }), node.client.follow({ stream: 'ann' })]
  const raw = await fetch(`${node.endpoint}/v1/tenants/1/events?stream=ann`, {
    headers: { accept: 'text/event-stream' },
  })
  const [{ value: event }] = await Promise.all([all.next(), own.next()])
  const pseudonym = event?.cratonpseudonym

  await node.client.erase('ann')

  t.is(event?.cratonorigin, await node.origin())
  t.like(await all.next(), { value: { subject: '$erasures', data: { stream: pseudonym } } })
  t.like(await t.throwsAsync(own.next()), { code: 'erased', fields: { pseudonym } })
  t.regex(await raw.text(), /\nevent: erased\ndata:\{.*"code":"erased".*\}\n\n$/)
  await all.return()
})

test("Emmett's empty append returns the version that the stream has", async (t) => {
  const node = await LocalNode.start(t)
  const store = getCratonEventStore(node.client)
  await node.append('cart', 'cart')

  const results = [
    await store.appendToStream('cart', [], { expectedStreamVersion: 2n }),
    await store.appendToStream('cart', []),
    await store.appendToStream('other', []),
  ]

  t.deepEqual(
    results,
    [2n, 2n, 0n].map((version) => ({
      nextExpectedStreamVersion: version,
      createdNewStream: false,
    })),
  )
})

test('an append wakes only the feeds that want it', async (t) => {
  const node = await LocalNode.start(t)
  const { reader } = node.services
  const filters = [
    { stream: 'cart-1' },
    { type: 'Paid' },
    { streamPrefix: 'cart-' },
    { streamPrefix: 'user', type: 'Paid' },
  ]
  const events = ['cart-1', 'user-1'].map((subject) => ({ subject, type: 'Paid' }))
  const read = reader.events.bind(reader)
  let readCount = 0
  reader.events = (...query) => read(...query).finally(() => (readCount += 1))
  await node.client.call('POST', '/v1/tenants', { id: 2, name: 'other' })
  const feeds = filters.map((filter) => node.client.follow(filter))
  const received = Promise.all(feeds.map(async (feed) => (await feed.next()).value?.position))
  await until(() => readCount === feeds.length)

  await node.client.call('POST', '/v1/tenants/2/events', { events })
  await node.append('user-1', 'cart')
  t.is(readCount, feeds.length)
  await node.client.append({ events })

  t.deepEqual(await received, ['5', '5', '5', '6'])
  for (const feed of feeds) await feed.return()
})

test('Last-Event-ID alone tells an abandoned history from the current one', async (t) => {
  const node = await LocalNode.start(t)
  /** The next id, or the code of the refusal. */
  const resume = async (lastId: string): Promise<string> => {
    const headers = { accept: 'text/event-stream', 'last-event-id': lastId, connection: 'close' }
    const response = await fetch(`${node.endpoint}/v1/tenants/1/events`, { headers })
    let text = ''
    for await (const chunk of response.body ?? []) {
      text += Buffer.from(chunk as Uint8Array).toString()
      if (text.includes('\ndata: ')) break
    }
    return /(?:^id: |"code":")([^"\n]+)/m.exec(text)?.[1] ?? text
  }
  await node.append('kept')
  const backup = await node.snapshot()
  await node.append('lost')
  let lastId = await resume('0')
  t.is(lastId, '1')

  for (let round = 0; round < 2; round += 1) {
    await node.restore(backup)
    await node.append('new', 'new')

    t.is(await resume(lastId), 'history_changed')
    lastId = await resume('0')
    t.is(await resume(lastId), `2@${await node.origin()}`)
  }
  const bare = await fetch(`${node.endpoint}/v1/tenants/1/events`, {
    headers: { 'last-event-id': '2', connection: 'close' },
  })
  t.regex(await bare.text(), /send the id of the event unchanged.*parameter after; otherwise.*undo/)
})

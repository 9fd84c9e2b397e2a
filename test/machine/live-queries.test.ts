import { setImmediate as nextTurn } from 'node:timers/promises'

import test from 'ava'

import { decodeQuery, encodeQuery } from '../../src/machine/entries/entries.js'
import { followQuery } from '../../src/machine/feeds.js'
import { LiveQueries } from '../../src/machine/runtime/live-queries.js'
import { encodeResult } from '../../src/machine/codec/replies.js'

test('other work runs between slow live queries', async (t) => {
  const order: string[] = []
  const others: Promise<unknown>[] = []
  const live = new LiveQueries((request) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 6)
    order.push('query')
    others.push(nextTurn().then(() => order.push('other')))
    return request
  })
  t.teardown(() => live.close())

  await Promise.all(
    [1, 2, 3].map(async (id) => live.poll({ request: Buffer.of(id), digest: null })),
  )
  await Promise.all(others)

  t.deepEqual(order, ['query', 'other', 'query', 'other', 'query', 'other'])
})

test('a live query follows a node of 0.2.0, which only tells of changes', async (t) => {
  const changes = [1, 1, 2, 3]
  const results = ['a', 'a', 'b']
  const query = (request: Uint8Array): Promise<Uint8Array> =>
    Promise.resolve(encodeResult((decodeQuery(request).name === null ? changes : results).shift()))

  const feed = followQuery({ query }, { name: 'q', request: encodeQuery('q', null) }, {})

  t.deepEqual([(await feed.next()).value, (await feed.next()).value], ['a', 'b'])
})

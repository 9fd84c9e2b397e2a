import test from 'ava'

import { Node } from '../../src/index.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('a node in a thread of its own has the same store', async (t) => {
  await using node = await Node.open({
    cluster: 'c1',
    nodeId: 'n1',
    dataDir: temporaryDirectory(t),
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
    segmentBytes: 1024 * 1024,
    thread: new URL('fixtures/thread-machines.js', import.meta.url),
  })
  await node.ready()
  const store = node.keyValue('default')
  const watch = store.watch('a', { after: await store.list() })
  const lock = await store.lock('job', { ttlMs: 60_000 })

  await store.put('a', 'x', { lease: lock.lease })
  await lock.release()

  t.like((await watch.next()).value, { type: 'put', value: Buffer.from('x') })
  t.like((await watch.next()).value, { type: 'delete' })
  await node.close()
  await t.throwsAsync(watch.next(), { code: 'ERR_CLOSED' })
})

import test from 'ava'
import { until } from 'clustor/testing'
import { LocalNode } from './local-node.js'

test('the Raft log lets go of the events of a sealed segment', async (t) => {
  const node = await LocalNode.start(t, { CRATON_STORAGE_SEGMENT_SIZE: '9MB' })
  const { replica } = node.services
  const events = [{ subject: 'a', type: 'Added', data: 'x'.repeat(700_000) }]

  while (replica.log.end.segment === 0) await node.client.append({ events })

  await until(() => replica.snapshotStatus().index > 0 && replica.status().firstIndex > 1)
  await node.stop()
  await node.start()
  t.is((await node.subjects()).length, replica.log.size)
})

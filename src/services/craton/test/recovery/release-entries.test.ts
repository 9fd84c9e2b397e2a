import test from 'ava'
import { until } from 'clustor/testing'
import { diskError } from '../../store/disk-errors.js'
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

test('a release that meets a replica stopped by a disk error does not end the process', async (t) => {
  const node = await LocalNode.start(t)
  const { replica } = node.services
  await node.append('before')

  replica.log.disk.fail(diskError('EIO', 'rename', 'the disk has failed'))
  await replica.log.disk.failed
  // The log looks idle, so a release is due before the node restarts.
  Object.defineProperty(replica.log, 'appliedFromMs', { value: -Infinity })
  replica.log.synced.notify()

  await until(() => node.services.replica !== replica)
  await node.append('after')
  t.deepEqual(await node.subjects(), ['before', 'after'])
  await t.notThrowsAsync(node.stop())
})

import path from 'node:path'

import { until } from '../../src/testing.js'
import { SmallDisk } from '../cluster/small-disk.js'
import { mountingTest } from '../support/mounting.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { ClusterProcesses } from '../cluster/cluster-processes.js'

mountingTest('a  leader whose disk is full hands over, and writes go on', async (t) => {
  const directory = temporaryDirectory(t)
  const disks = new Map<string, SmallDisk>()
  t.teardown(() => disks.forEach((disk) => disk.unmount()))
  for (const name of ['n1', 'n2', 'n3']) {
    const disk = SmallDisk.mount(path.join(directory, name))
    if (disk === null) throw new Error('the disk was not mounted')
    disks.set(name, disk)
  }
  const options = { segmentBytes: 2 * 1024 * 1024, unsafeFileSystem: true }
  const cluster = await ClusterProcesses.start(directory, options)
  t.teardown(() => cluster.killAll())
  const client = await cluster.client()
  t.teardown(() => client.close())
  const state = client.keyValue('default')
  await state.put('before', Buffer.from('x'))
  const full = await cluster.leader()

  disks.get(full)?.fill()
  // More than all files of the leader, which gives up its preallocated space for further segments.
  for (let at = 0; at < 30; at++) await state.put(`big${at}`, Buffer.alloc(500_000, at))

  await until(async () => (await cluster.leader()) !== full)
  t.is((await state.get('before'))?.value.toString(), 'x')
  t.is((await state.get('big29'))?.value.length, 500_000)
})

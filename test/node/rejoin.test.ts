import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'

import { test } from '../sim/world/virtual-test.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import { rejoinFromBackup } from '../../src/node/recovery/restore-backup.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { LoopbackCluster, partitionName, putCommand } from '../cluster/loopback-cluster.js'

/** When the first chunk of the only snapshot below a directory was written. */
function writtenMs(directory: string): number {
  const [name = ''] = readdirSync(directory).filter((each) => /^[\da-f-]+$/.test(each))
  return statSync(join(directory, name, 'chunk-000000')).mtimeMs
}

test('a node that joins takes the snapshot from the backup, and the rest from the others', async (t) => {
  const place = temporaryDirectory(t)
  const small = { segmentBytes: 64 * 1024, payloadBytesMax: 16 * 1024, logKeepBytes: 0 }
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll({ ...small, admissionMs: 0, backupTo: place })
  const leader = await cluster.leader()
  const put = (key: string): Promise<unknown> => leader.propose(putCommand(key, 'v'.repeat(8_000)))
  await Promise.all(Array.from({ length: 40 }, (_, at) => put(`k${at}`)))
  const { index } = await leader.snapshot()
  await leader.snapshots.backUp()
  await put('later')
  await leader.compact()
  t.true(leader.status().firstIndex > 20)
  const { members = {}, dataDir: beside, ...options } = cluster.options('n1', small)
  const dataDir = `${beside}-4`
  const what = { from: place, cluster: 'test', partition: partitionName }

  await rejoinFromBackup({ ...what, to: dataDir })
  const restored = await rejoinFromBackup({ ...what, to: dataDir })
  t.is(restored.index, Number(index))
  const fetchedMs = writtenMs(join(dataDir, partitionName, 'incoming'))

  const [listen = '', clientListen = ''] = await freeAddresses(2)
  const addresses = {
    listen,
    clientListen,
    join: Object.values(members).map((each) => each.listen),
  }
  const newcomer = await Node.open({ ...options, ...addresses, nodeId: 'n4', dataDir })
  t.teardown(() => newcomer.close())
  const machine = new KeyValueMachine()
  await newcomer.openPartition(partitionName, { stateMachine: () => machine })
  await until(() => leader.status().configuration.incoming.length === 4, { what: 'n4 votes' })
  await until(() => machine.keyCount === 41, { what: 'n4 has all keys' })
  t.is(writtenMs(join(dataDir, partitionName, 'snapshots')), fetchedMs)
  await t.throwsAsync(rejoinFromBackup({ ...what, to: dataDir }), { message: /exists/ })
})

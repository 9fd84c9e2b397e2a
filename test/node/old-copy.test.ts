import { cpSync, rmSync } from 'node:fs'

import { test } from '../sim/world/virtual-test.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import {
  LoopbackCluster,
  partitionName,
  putCommand,
  untilChange,
} from '../cluster/loopback-cluster.js'

test('an old copy of a log elects nobody while a node is up that knows better, and no acknowledged write is lost', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  const copy = temporaryDirectory(t)
  const { dataDir } = cluster.options('n1')
  await cluster.startAll()
  await (await cluster.leader()).propose(putCommand('a', 'early'))
  await cluster.stop('n1')
  cpSync(dataDir, copy, { recursive: true })
  await cluster.start('n1')
  await cluster.stop('n3')
  const { index } = await (await cluster.leader()).propose(putCommand('b', 'late'))
  // A follower hears with the next message of its leader that an entry is committed.
  const follower = cluster.partition('n1')
  await untilChange(follower, () => follower.status().commitIndex >= index)
  await cluster.stop('n1')
  await cluster.stop('n2')

  rmSync(dataDir, { recursive: true })
  cpSync(copy, dataDir, { recursive: true })
  // It is up, and takes no part in the partition yet: its log may take long to open.
  const slow = await Node.open(cluster.options('n2'))
  t.teardown(() => slow.close())
  const lagging = cluster.start('n3')
  await t.throwsAsync(cluster.start('n1'), { code: 'ERR_LOG_ROLLED_BACK' })

  await lagging
  await slow.openPartition(partitionName, { stateMachine: () => new KeyValueMachine() })
  const late = cluster.partition('n3')
  const hasLate = (): boolean =>
    late.readLocal((machine) => machine.get('b')).value?.value.length === 4
  await untilChange(late, hasLate)
  t.true(hasLate())
})

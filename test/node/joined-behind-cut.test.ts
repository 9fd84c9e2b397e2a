import { test } from '../sim/world/virtual-test.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { until } from '../../src/testing.js'
import { LoopbackCluster, partitionName, putCommand } from '../cluster/loopback-cluster.js'

const small = {
  segmentBytes: 64 * 1024,
  payloadBytesMax: 16 * 1024,
  logKeepBytes: 0,
  admissionMs: 0,
}

test('S16: who joined while a node was away is known to it, although the entry with the address is cut', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll(small)
  const leader = await cluster.leader()
  const [away = '', other = ''] = cluster.names.filter((name) => name !== leader.status().leader)
  await cluster.stop(away)

  const [listen = '', clientListen = ''] = await freeAddresses(2)
  const { members = {}, dataDir, ...options } = cluster.options(other, small)
  const joining = { ...options, nodeId: 'n4', dataDir: `${dataDir}-4`, listen, clientListen }
  const join = Object.values(members).map((member) => member.listen)
  const newcomer = await Node.open({ ...joining, join })
  t.teardown(() => newcomer.close())
  await newcomer.openPartition(partitionName, { stateMachine: () => new KeyValueMachine() })
  await until(() => leader.status().configuration.incoming.length === 4, { what: 'n4 votes' })
  const rows = Array.from({ length: 40 }, (_, at) => `k${at}`)
  await Promise.all(rows.map((key) => leader.propose(putCommand(key, 'v'.repeat(8_000)))))
  await Promise.all([leader.snapshot(), cluster.partition(other).snapshot()])
  t.true(leader.status().firstIndex > 20)

  await cluster.start(away, small)
  await until(
    () => {
      const [known] = cluster
        .node(away)
        .status()
        .peers.filter(({ node }) => node === 'n4')
      return known?.state === 'connected'
    },
    { what: 'n4 is reached' },
  )
  const voterCount = (): number => cluster.partition(away).status().configuration.incoming.length
  await until(() => voterCount() === 4, { what: 'the snapshot is installed' })
  t.is(voterCount(), 4)
})

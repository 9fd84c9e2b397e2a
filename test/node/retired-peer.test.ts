import { test } from '../sim/world/virtual-test.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { until } from '../../src/testing.js'
import { LoopbackCluster, partitionName } from '../cluster/loopback-cluster.js'

test('a node that joined and was removed is not added again, and once retired not dialled', async (t) => {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll()
  const leader = await cluster.leader()
  const leading = cluster.node(leader.status().leader ?? '')
  const join = async (nodeId: string) => {
    const [listen = '', clientListen = ''] = await freeAddresses(2)
    const { members = {}, dataDir, ...options } = cluster.options(leading.nodeId)
    const node = await Node.open({
      ...options,
      nodeId,
      dataDir: `${dataDir}-${nodeId}`,
      listen,
      clientListen,
      join: Object.values(members).map((member) => member.listen),
    })
    t.teardown(() => node.close())
    const partition = await node.openPartition(partitionName, {
      stateMachine: () => new KeyValueMachine(),
    })
    const { replica } = partition.status()
    await until(() => leader.status().configuration.incoming.includes(replica), {
      what: 'it votes',
    })
    return { node, replica }
  }
  const { node, replica } = await join('n4')
  await node.close()
  await join('n5')

  await leader.changeMembership({ transition: 'auto', changes: [{ kind: 'remove', id: replica }] })
  // The leader adds whoever it misses before it promotes anybody.
  await join('n6')
  t.deepEqual(leader.status().configuration.learners, [])

  leading.retirePeer(replica)
  t.false(leading.status().peers.some((peer) => peer.replica === replica))
})

/** Forwarded requests pass the checks of the client port. */
import path from 'node:path'
import test from 'ava'

import { KeyValueMachine } from '../../src/index.js'
import { clientTls } from '../../src/security.js'
import { until } from '../../src/testing.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { shop } from '../cluster/certified-shop.js'
import { RawClient } from '../support/raw-client.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const machines = { store: () => new KeyValueMachine() }

test('only a node may forward to the peer port', async (t) => {
  const { open, issue } = await shop(t)
  const node = await open({ machines })
  t.teardown(() => node.close())
  const hello = { purpose: 'client', cluster: 'shop', forwarder: true }
  const identity = await clientTls(await issue('admin', 'eve'))

  const stranger = await RawClient.connect(node.status().listen, hello, identity)
  t.teardown(() => stranger.socket.destroy())
  await until(() => stranger.bodies.length > 0)

  t.like(stranger.refusal, { code: 'ERR_CERTIFICATE', fields: { check: 'identity' } })
})

test('a session follows the leadership between nodes without client ports', async (t) => {
  const { open, issue } = await shop(t)
  const [a = '', b = ''] = await freeAddresses(2)
  const members = { n1: { listen: a }, n2: { listen: b } }
  const options = { members, machines, clientListen: 'none' }
  const dataDir = path.join(temporaryDirectory(t), 'n2')
  const second = { ...options, nodeId: 'n2', dataDir, identity: await issue('node', 'n2') }
  const nodes = await Promise.all([open(options), open(second)])
  t.teardown(() => Promise.all(nodes.map((node) => node.close())).then(() => undefined))
  await Promise.all(nodes.map((node) => node.ready()))

  for (const leader of nodes) {
    await until(async () => {
      await leader.cluster.transferLeadership({ partition: 'default', to: leader.nodeId })
      return leader.partition('default')?.status().role === 'leader'
    })
    for (const node of nodes) await node.keyValue('default').put(node.nodeId, leader.nodeId)
  }

  t.is(String((await nodes[0].keyValue('default').get('n1'))?.value), 'n2')
})

test('a node whose folder is too deep for a socket file serves its own program', async (t) => {
  const { open } = await shop(t)
  const dataDir = path.join(temporaryDirectory(t), 'projects/'.repeat(14), 'data')
  const node = await open({ machines, dataDir, clientListen: 'none', onProblem: () => undefined })
  t.teardown(() => node.close())

  await node.keyValue('default').put('key', 'value')

  t.is(String((await node.keyValue('default').get('key'))?.value), 'value')
})

import { test } from '../sim/world/virtual-test.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { Node } from '../../src/node/node.js'
import { until } from '../../src/testing.js'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'

const machines = { 'key-value': () => new KeyValueMachine() }
const older = { machines, gates: ['shop-1'] }
const newer = { machines, gates: ['shop-1', 'shop-2'] }

test('O02: what some node does not know is not used; once it is, that version cannot come back', async (t) => {
  const cluster = await LoopbackCluster.create()
  const open = new Map<string, Node>()
  t.teardown(async () => {
    for (const node of open.values()) await node.close()
    await cluster.remove()
  })
  const start = async (name: string, version: typeof older): Promise<Node> => {
    await open.get(name)?.close()
    open.delete(name)
    const node = await Node.open(cluster.options(name, version))
    open.set(name, node)
    return node
  }
  const use = (gate: string): boolean[] => [...open.values()].map((node) => node.usesGate(gate))
  const [n1] = await Promise.all(cluster.names.map((name) => start(name, older)))
  await Promise.all([...open.values()].map((node) => node.ready()))
  await until(() => use('shop-1').every(Boolean))

  await start('n2', newer)
  const early = n1?.cluster.finalizeUpgrade()
  await t.throwsAsync(async () => early, { code: 'ERR_GATE_CLOSED', message: /^n[13] runs/ })
  t.deepEqual(use('shop-2'), [false, false, false])
  await start('n2', older)

  for (const name of cluster.names) await start(name, newer)
  const { gates } = (await open.get('n3')?.cluster.finalizeUpgrade()) ?? {}
  t.deepEqual(gates, ['shop-2'])
  await until(() => use('shop-2').every(Boolean))
  await t.throwsAsync(start('n1', older), { code: 'ERR_FORMAT_NEWER', message: /shop-2/ })
})

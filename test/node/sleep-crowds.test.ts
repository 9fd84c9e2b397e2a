/** docs/explanation/sleep.md, with more nodes than replicas, and with more wakes than a node takes. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { KeyValueMachine } from '../../src/index.js'
import type { ClustorError } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { Crowd, quickSleep } from '../cluster/crowd.js'
import { openLone } from '../cluster/lone-node.js'

const machines = { store: () => new KeyValueMachine() }
const patiently = { timeoutMs: 60_000 }

test('five nodes wake a partition from any node, move it, and serve it with a minority down', async (t) => {
  const crowd = await Crowd.start(t, { machines, ...quickSleep })
  for (const name of ['n4', 'n5']) await crowd.join(name)
  const put = (name: string, partition: string) =>
    crowd.on(name, (node) => node.keyValue(partition).put('key', name))
  const read = async (name: string, partition: string): Promise<string> =>
    String((await crowd.on(name, (node) => node.keyValue(partition).get('key')))?.value)
  const isOpen = (name: string) => crowd.status(name, 'three') ?? crowd.status(name, 'five')
  const untilAsleep = () => until(() => !crowd.names.some(isOpen), patiently)
  const holders = await crowd.on('n1', async ({ cluster }) => {
    await cluster.createPartition({ partition: 'three', machine: 'store', replicas: 3 })
    await cluster.createPartition({ partition: 'five', machine: 'store', replicas: 5 })
    return (await cluster.partitions()).find(({ partition }) => partition === 'three')!.nodes
  })
  const [from, lost] = holders as [string, string]
  const [to, outsider] = crowd.names.filter((name) => !holders.includes(name)) as [string, string]
  await untilAsleep()

  await put(outsider, 'three')
  await untilAsleep()
  await crowd.on(outsider, ({ cluster }) => cluster.movePartition({ partition: 'three', from, to }))
  await untilAsleep()
  t.is(crowd.node(from).status().sleepingCount, 1)
  for (const name of [from, lost]) crowd.kill(name)
  await put(to, 'five')
  await untilAsleep()

  t.deepEqual([await read(outsider, 'three'), await read(outsider, 'five')], [outsider, to])
})

test('a node that is waking 256 partitions refuses a call to another, until they are open', async (t) => {
  let mayOpen = Promise.resolve()
  const store = () => mayOpen.then(machines.store)
  const { node } = await openLone(t, { machines: { store }, ...quickSleep })
  await node.ready()
  const names = Array.from({ length: 257 }, (_, number) => `p${number}`)
  for (const partition of names) await node.cluster.createPartition({ partition, machine: 'store' })
  await until(() => node.status().partitions.length === 1, patiently)
  const put = (timeoutMs: number) => node.keyValue('p256').put('key', 'value', { timeoutMs })

  mayOpen = pause(1_000)
  const opened = Promise.all(names.slice(0, 256).map((name) => node.whenOpen(name)))
  const refusal = await t.throwsAsync<ClustorError>(put(500))
  await opened

  t.regex(refusal.message, /already waking 256 others/)
  await t.notThrowsAsync(put(10_000))
})

/** docs/explanation/sleep.md, with more nodes than replicas, and with more wakes than a node takes. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { KeyValueMachine } from '../../src/index.js'
import { Sleepers } from '../../src/node/partitions/sleepers.js'
import type { SleepNote } from '../../src/node/replicas/sleep-note.js'
import { until } from '../../src/testing.js'
import { Crowd, quickSleep } from '../cluster/crowd.js'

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
  const ports = { config: { dataDir: '/none' }, members: { held: {} }, running: () => undefined }
  const sleepers = new Sleepers(ports as unknown as ConstructorParameters<typeof Sleepers>[0])
  sleepers.reopen = () => pause(100)
  for (let number = 0; number <= 256; number++)
    sleepers.add(`p${number}`, {} as SleepNote, Promise.resolve({ logKeys: {}, stateKeys: {} }))
  const call = (name: string) => () => sleepers.serviceOf(name)?.status()

  for (let number = 0; number < 256; number++) sleepers.rouse(`p${number}`, 'use')

  t.like(t.throws(call('p256')), { code: 'ERR_BUSY', outcome: 'not-applied', retryable: true })
  t.throws(call('p0'), { code: 'ERR_UNAVAILABLE' })
  await until(() => sleepers.count === 1)
  t.throws(call('p256'), { code: 'ERR_UNAVAILABLE' })
  await until(() => sleepers.count === 0)
})

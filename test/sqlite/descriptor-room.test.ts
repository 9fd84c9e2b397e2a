/** docs/explanation/sleep.md, "Eviction": when a node with few descriptors opens a tenant. */
import { test } from '../sim/world/virtual-test.js'
import { openSync, readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

import { KeyValueMachine } from '../../src/index.js'
import { openLone } from '../cluster/lone-node.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const machines = { store: () => new KeyValueMachine() }

for (const freeCount of [100, 20]) {
  test(`a call does not wait if the program holds all but ${freeCount} descriptors`, async (t) => {
    currentWorld()!.current.machine.descriptorsMax = 1_024
    const { node } = await openLone(t, { machines, sleepAfterMs: 1_000 })
    await node.ready()
    await node.cluster.createPartition({ partition: 'tenant', machine: 'store' })
    await pause(10_000)
    t.is(node.status().sleepingCount, 1)
    while (readdirSync('/proc/self/fd').length < 1_024 - freeCount) openSync('/tmp/own', 'w')

    await t.notThrowsAsync(node.keyValue('tenant').put('key', 'value', { timeoutMs: 1_000 }))
  })
}

test('a call does not wait if every open tenant has a watch', async (t) => {
  currentWorld()!.current.machine.descriptorsMax = 1_024
  const { node } = await openLone(t, { machines, sleepAfterMs: 1_000 })
  await node.ready()
  const names = ['first', 'second', 'third']
  for (const partition of names) await node.cluster.createPartition({ partition, machine: 'store' })
  await pause(10_000)
  t.is(node.status().sleepingCount, names.length)
  while (readdirSync('/proc/self/fd').length < 1_024 - 30) openSync('/tmp/own', 'w')
  const ending = new AbortController()
  const watches: Promise<unknown>[] = []

  for (const name of names) {
    const store = node.keyValue(name)
    await store.put('key', 'value', { timeoutMs: 1_000 })
    const changes = store.watch({ prefix: '' }, { signal: ending.signal })
    watches.push(changes[Symbol.asyncIterator]().next())
    await pause(10)
  }

  t.is(node.status().sleepingCount, 0)
  ending.abort()
  await Promise.allSettled(watches)
})

test('a start opens no more tenants at once than fit', async (t) => {
  const options = { machines, sleepAfterMs: 3_600_000 }
  const { node: roomy } = await openLone(t, options)
  await roomy.ready()
  for (let number = 0; number < 20; number++)
    await roomy.cluster.createPartition({ partition: `t${number}`, machine: 'store' })
  await roomy.close()
  currentWorld()!.current.machine.descriptorsMax = 56

  const { node, problems } = await openLone(t, options)

  await t.notThrowsAsync(node.ready())
  t.true(node.status().sleepingCount! >= 12)
  t.deepEqual(problems, [])
})

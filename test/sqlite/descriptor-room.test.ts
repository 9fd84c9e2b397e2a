/** docs/explanation/sleep.md, "Eviction": when a node with few descriptors opens a tenant. */
import { test } from '../sim/world/virtual-test.js'
import { openSync, readdirSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'

import { KeyValueMachine } from '../../src/index.js'
import { openLone } from '../cluster/lone-node.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const machines = { store: () => new KeyValueMachine() }

test('a call does not wait for descriptors that the program holds', async (t) => {
  currentWorld()!.current.machine.descriptorsMax = 1_024
  const { node } = await openLone(t, { machines, sleepAfterMs: 1_000 })
  await node.ready()
  await node.cluster.createPartition({ partition: 'tenant', machine: 'store' })
  await pause(10_000)
  t.is(node.status().sleepingCount, 1)
  while (readdirSync('/proc/self/fd').length < 924) openSync('/tmp/own', 'w')

  await t.notThrowsAsync(node.keyValue('tenant').put('key', 'value', { timeoutMs: 1_000 }))
})

/** A node's own handles need no client port. */
import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { KeyValueMachine } from '../../src/index.js'
import { Crowd, three } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const machines = { store: () => new KeyValueMachine() }

async function writeEverywhere(crowd: Crowd): Promise<void> {
  for (const leader of three) {
    await crowd.lead('default', leader)
    for (const name of three)
      await crowd.on(name, (node) => node.keyValue('default').put(`${name} to ${leader}`, ''))
  }
}

test('the handles of all nodes work while no client port accepts a connection', async (t) => {
  const crowd = await Crowd.start(t, { machines })
  const { places } = currentWorld()!.network

  for (const name of three) places.get(Number(crowd.endpoint(name).split(':')[1]))!.server = null

  await writeEverywhere(crowd)

  t.truthy(await crowd.on('n2', (node) => node.keyValue('default').get('n1 to n3')))
})

test('they work in a cluster without client ports', async (t) => {
  const crowd = await Crowd.start(t, { machines, clientListen: 'none' })

  await writeEverywhere(crowd)

  t.truthy(await crowd.on('n2', (node) => node.keyValue('default').get('n1 to n3')))
})

test('nodes that displace each other at a peer connect ahead less and less often', async (t) => {
  const crowd = await Crowd.start(t, { machines, clientListen: 'none', clientConnectionsMax: 1 })
  let acceptedCount = 0
  for (const { server } of currentWorld()!.network.places.values())
    server?.on('connection', () => (acceptedCount += 1))
  for (const name of three) await crowd.on(name, (node) => node.keyValue('default').put(name, ''))

  await pause(20_000)
  const early = acceptedCount
  await pause(20_000)
  const late = acceptedCount - early

  t.true(late > 0 && late <= early / 3, `${early} connections, and then ${late}`)
})

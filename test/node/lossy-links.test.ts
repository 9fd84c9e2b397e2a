import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine } from '../../src/index.js'
import { rankReasons } from '../../src/telemetry/ranking.js'
import type { ReportedReason } from '../../src/telemetry/ranking.js'
import { Crowd } from '../cluster/crowd.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const machineOf = (name: string) => currentWorld()!.machine(name)

async function start(t: ExecutionContext): Promise<Crowd> {
  const crowd = await Crowd.start(t, { machines: { store: () => new KeyValueMachine() } })
  await pause(3_000)
  return crowd
}

/** What `clustor why` prints, the most important first. */
async function causes(crowd: Crowd): Promise<ReportedReason[]> {
  const told = await Promise.all(
    crowd.names.map(async (toldBy) => {
      const reasons = await crowd.on(toldBy, ({ why }) => why.reasons())
      return reasons.map((reason) => ({ ...reason, toldBy }))
    }),
  )
  return rankReasons(told.flat(), crowd.names).map(({ cause }) => cause)
}

async function assertBlamesFirstNode(t: ExecutionContext, crowd: Crowd): Promise<void> {
  const found = await causes(crowd)
  t.regex(found[0]?.sentence ?? '', /^The network of n1 loses/)
  for (const { help } of found) t.notRegex(help, /nodes drain n[23]/)
}

test('why names the node whose links lose 40 % of their packets, until that ends', async (t) => {
  const crowd = await start(t)

  machineOf('n1').lossShare = 0.4

  await pause(30_000)
  await assertBlamesFirstNode(t, crowd)
  machineOf('n1').lossShare = 0
  await pause(20_000)
  t.false((await causes(crowd)).some(({ code }) => code === 'packets-lost'))
})

test('why names the node whose large packets are dropped', async (t) => {
  const crowd = await start(t)

  machineOf('n1').packetBytesMax = 1_400

  await pause(25_000)
  await assertBlamesFirstNode(t, crowd)
})

test('one outage of the network, and a node that stalls, lose no packets', async (t) => {
  const crowd = await start(t)
  const heal = currentWorld()!.network.cut(machineOf('n1'), machineOf('n2'))
  await pause(10_000)
  heal()

  for (const stallMs of [500, 500, 500, 500, 4_000, 4_000, 4_000, 4_000]) {
    crowd.process('n3').pause()
    await pause(stallMs)
    crowd.process('n3').resume()
    await pause(1_300)
    t.false((await causes(crowd)).some(({ code }) => code === 'packets-lost'))
  }
})

test('a client address that only one node cannot reach is no reason to drain', async (t) => {
  const crowd = await start(t)
  const { network } = currentWorld()!
  const port = Number(crowd.endpoint('n3').split(':').at(-1))
  const { filteredPorts } = network
  filteredPorts.has = (key) => key === port && currentWorld()!.current.machine.name === 'n1'

  await pause(20_000)

  const [first] = await causes(crowd)
  t.like(first, { code: 'client-address-unreachable', subject: 'n3' })
  t.is(first!.help, 'That address answers n2, so check the network and firewall between n1 and n3.')
})

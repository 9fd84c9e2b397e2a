import test from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { Client } from '../../src/client.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import type { Node } from '../../src/node/node.js'
import type { Partition } from '../../src/replica/replica.js'
import { clientTls } from '../../src/security.js'
import { writeOpenChannel, writePropose } from '../../src/transport/wire/client-codec.js'
import { decodeError } from '../../src/transport/wire/control-codec.js'
import { frameTypes } from '../../src/transport/wire/frame-types.js'
import { until } from '../../src/testing.js'
import { RawClient } from '../support/raw-client.js'
import { shop } from '../cluster/certified-shop.js'
import { putCommand, untilChange } from '../cluster/loopback-cluster.js'

/** The partition, once this node leads it. */
async function openDefault(node: Node): Promise<Partition> {
  const stateMachine = (): KeyValueMachine => new KeyValueMachine()
  const partition = await node.openPartition('default', { stateMachine })
  await untilChange(partition, () => partition.status().role === 'leader')
  return partition
}

/** Proposes the second command of each session that there may be; resolves with the codes of the answers. */
async function steal(address: string, identity: string, sessionsMax: number): Promise<string[]> {
  const thief = await RawClient.connect(address, {}, await clientTls(identity))
  await until(() => thief.countOf(frameTypes.welcome) === 1, { what: 'a welcome' })
  writeOpenChannel(thief.writer, 1, 'default')
  for (let session = 1; session <= sessionsMax; session++) {
    const stamp = { session: asIndex(session), sequence: 2, acknowledgedSequence: 0 }
    writePropose(thief.writer, { channel: 1, request: session }, stamp, putCommand('a', 'stolen'))
  }
  await until(() => thief.bodies.length === sessionsMax + 1, { what: 'an answer to each' })
  thief.socket.destroy()
  return thief.bodies
    .slice(1)
    .map((body) => (body[0] === frameTypes.error ? decodeError(body, 8).code : 'applied'))
}

test('nobody takes the next number of a session that somebody else has opened', async (t) => {
  const { open, issue } = await shop(t)
  const [till, eve] = [await issue('client', 'till'), await issue('admin', 'eve')]
  const node = await open()
  t.teardown(() => node.close())
  const partition = await openDefault(node)
  const { clientListen } = node.status()
  const owner = await Client.connect({ endpoints: [clientListen], identity: till })
  t.teardown(() => owner.close())
  const own = await partition.openSession()
  await owner.keyValue('default').put('a', 'one')

  const codes = await steal(clientListen, eve, partition.status().lastIndex)
  await owner.keyValue('default').put('a', 'two')
  await partition.propose(putCommand('b', 'program'), { session: own.next() })

  t.is(codes.filter((code) => code === 'ERR_FORBIDDEN').length, 2)
  t.deepEqual([...new Set(codes)].sort(), ['ERR_FORBIDDEN', 'ERR_SESSION_EXPIRED'])
  t.is(Buffer.from((await owner.keyValue('default').get('a'))?.value ?? []).toString(), 'two')
})

test('whom a session belongs to is still known after a restart and behind a snapshot', async (t) => {
  const { open, issue } = await shop(t)
  const [till, eve] = [await issue('client', 'till'), await issue('client', 'eve')]
  const before = await open()
  const partition = await openDefault(before)
  const endpoints = [before.status().clientListen]
  const owner = await Client.connect({ endpoints, identity: till })
  await owner.keyValue('default').put('a', 'one')
  await owner.close()
  await partition.snapshot()
  await before.close()

  const node = await open()
  t.teardown(() => node.close())
  const restarted = await openDefault(node)
  const codes = await steal(node.status().clientListen, eve, restarted.status().lastIndex)

  t.is(codes.filter((code) => code === 'ERR_FORBIDDEN').length, 1)
  t.false(codes.includes('applied'))
})

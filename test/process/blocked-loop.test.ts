import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'

import { Client } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { ClusterProcesses } from '../cluster/cluster-processes.js'

const threaded = { program: 'thread-node-child.js' }
const patient = { timeoutMs: 60_000 }

test('a program that blocks its event loop for two seconds keeps the leadership of its node, which goes on', async (t) => {
  const cluster = await ClusterProcesses.start(temporaryDirectory(t), {}, threaded)
  t.teardown(() => cluster.killAll())
  const client = await Client.connect({ endpoints: cluster.endpoints })
  t.teardown(() => client.close())
  await client.propose('default', Buffer.from('first'), patient)
  const leader = await cluster.leader()
  const { term } = await cluster.status(leader)

  const blockUntil = join(cluster.directory, 'resume')
  t.is(await cluster.tell(leader, { blockUntil }), 'blocked')
  const endMs = performance.now() + 2_000
  for (let writes = 0; writes <= 20 || performance.now() < endMs; writes++) {
    await client.propose('default', Buffer.from('meanwhile'), patient)
  }
  writeFileSync(blockUntil, '')

  t.is(await cluster.tell(leader, 'read'), 0)
  t.like(await cluster.status(leader), { role: 'leader', term })
})

test('a leader that stood still as a whole, its thread too, reads nothing that its successor has replaced', async (t) => {
  const settings = { leaseMs: 400, electionTimeoutMsMin: 600, electionTimeoutMsMax: 900 }
  const directory = temporaryDirectory(t)
  const cluster = await ClusterProcesses.start(directory, settings, threaded)
  t.teardown(() => cluster.killAll())
  const client = await Client.connect({ endpoints: cluster.endpoints })
  await client.propose('default', Buffer.from('new'), patient)
  await client.close()
  const leader = await until(async () => {
    const name = await cluster.leader()
    return (await cluster.tell(name, 'read')) === 1 && name
  })

  cluster.signal(leader, 'SIGSTOP')
  const others = cluster.names.filter((name) => name !== leader).map((n) => cluster.endpoint(n))
  const successor = await Client.connect({ endpoints: others })
  t.teardown(() => successor.close())
  await successor.propose('default', Buffer.from('new'), patient)
  const read = cluster.tell(leader, 'read')
  cluster.signal(leader, 'SIGCONT')

  t.true([2, 'ERR_NOT_LEADER'].includes((await read) as number | string), String(await read))
})

import { fileURLToPath } from 'node:url'

import test from 'ava'

import { Client } from '../../src/client.js'
import { ProcessCluster } from '../../src/testing.js'
import { untilAccepted } from '../support/until-accepted.js'
import { hazards } from './fixtures/hazards.js'

const program = fileURLToPath(new URL('fixtures/hazards-node.js', import.meta.url))

test('a database in threads survives a command that outlasts an election, and one that kills its leader', async (t) => {
  const cluster = new ProcessCluster(await ProcessCluster.prepare({ owner: t }))
  const members = Object.fromEntries(
    cluster.names.map((name) => [
      name,
      { listen: cluster.listenOf(name), clientListen: cluster.endpoint(name) },
    ]),
  )
  const start = async (nodeId: string) => {
    const options = JSON.stringify({
      cluster: 'shop',
      nodeId,
      dataDir: cluster.dataDir(nodeId),
      members,
    })
    return (
      await cluster.launch(nodeId, [process.execPath, program, options]).printed(/notes: (.*)\n/)
    )[1]
  }
  await Promise.all(cluster.names.map(start))
  await using client = await Client.connect({
    endpoints: cluster.endpoints,
    requestTimeoutMs: 60_000,
  })
  const { commands } = await client.machine('default', hazards)

  await commands.block(1_000)
  await untilAccepted(() => client.cluster.transferLeadership({ partition: 'default', to: 'n1' }))
  await commands.crashOn(cluster.process('n1').child.pid!)

  await cluster.kill('n1')
  t.is(await start('n1'), 'slow,survived')
})

/** Drills in which nodes are lost or removed; see test/cluster/drill.ts. */
import test from 'ava'

import { Client } from '../../src/client.js'
import { commandsIn, Drill, three } from '../cluster/drill.js'

test('lost quorum: the survivor names the lost nodes, and its commands recover the cluster', async (t) => {
  const drill = await Drill.create(t)
  await drill.start()
  await drill.write('before')
  await Promise.all([drill.kill('n2'), drill.kill('n3')])

  const lost = /^n1 cannot reach n2 and n3, so default and _control have lost quorum/
  const { help } = await drill.firstReason('n1', 'quorum-lost', lost)

  const [force, ...removals] = commandsIn(help)
  await drill.kill('n1', 'SIGTERM')
  await drill.run('n1', force)
  await drill.start(['n1'])
  await drill.run('n1', ...removals)
  await drill.assertHealed()
})

test('stuck membership change: the node that it waits for comes first, and starting it ends the change', async (t) => {
  const drill = await Drill.create(t)
  await drill.start()
  await drill.write('before')
  await drill.kill('n3')
  await drill.write('meanwhile')
  const removal = drill.type('n1', 'clustor nodes remove n2')

  const { help } = await drill.firstReason('n1', 'node-unreachable', /cannot reach n3 at/)
  await drill.untilPrinted(
    'n1',
    /^n[12] cannot reach n3.*\n(  - .*\n)*  - default has not reached its target placement: n3 does not answer/,
  )

  t.deepEqual(commandsIn(help), ['clustor why'])
  const local = await drill.firstReason('n3', 'node-stopped', /^n3 is not running/)
  await drill.startAsPrinted('n3', local.help)
  t.is(await removal.exited(), 0, removal.stderr)
  await drill.kill('n2', 'SIGTERM')
  await drill.assertHealed()
})

test('a removed node that returns says that it was removed, and its command lets it join again', async (t) => {
  const drill = await Drill.create(t)
  await drill.start()
  await drill.write('before')
  await drill.run('n1', 'clustor nodes remove n3')
  await drill.kill('n3')
  await drill.write('meanwhile')
  drill.launchNode('n3')

  const { help } = await drill.firstReason('n3', 'node-removed', /^n3 was removed from the cluster/)

  const [setAside = ''] = commandsIn(help)
  t.regex((await drill.type('n3', setAside).finish()).stderr, /stop its node first/)
  await drill.kill('n3', 'SIGTERM')
  await drill.run('n3', setAside)
  await drill.start(['n3'])
  await drill.assertHealed('n3')
  t.regex((await drill.run('n1', 'clustor nodes list')).stdout, /n3 +4 +active/)
})

test('restore to a new cluster: a machine without data names the backup, and the printed commands serve it', async (t) => {
  const drill = await Drill.create(t)
  for (const name of three) drill.configure(name, { backupTo: drill.path('backup') })
  await drill.start()
  await drill.write('before')
  await drill.run('n1', 'clustor backup create')
  await drill.killAll()
  for (const name of three) drill.wipe(name)

  const { help } = await drill.firstReason(
    'n1',
    'node-empty',
    /^n1 is not running, and has no data/,
  )

  const { stdout } = await drill.run('n1', commandsIn(help).at(-1))
  await drill.startAsPrinted('n1', stdout)
  await drill.untilNoProblems('n1')
  await using client = await Client.connect({
    endpoints: [`unix:${drill.dataDir('n1')}/admin.sock`],
  })
  await drill.assertRows(client)
  await client.keyValue('default').put('after', 'x')
})

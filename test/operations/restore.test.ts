import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from '../sim/world/virtual-test.js'

import type { BackupContents } from '../../src/index.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { clustor } from '../cluster/command.js'
import { countRows, rowCount, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'

const names = ['n1', 'n2', 'n3'] as const

test('a cluster goes back to its backup under its own name, and all its nodes with it', async (t) => {
  const place = temporaryDirectory(t)
  const nodes = await VirtualNodes.create(t, [`--backup-to=${place}`])
  await nodes.found(names)
  await nodes.writeEverywhere(names)
  t.is((await nodes.command(['backup', 'create'], names)).code, 0)
  const listed = await clustor(['backup', 'list', place, '--json'])
  const { lastIndex } = JSON.parse(listed.stdout) as BackupContents
  await nodes.ask(names, (client) => writeRows(client, 'regretted'))
  t.is((await nodes.command(['backup', 'create'], names)).code, 0)
  const to = nodes.dataDir('n1')
  const restore = ['backup', 'restore', place, '--as=replace', `--to=${to}`, `--index=${lastIndex}`]

  const running = await clustor([...restore, '--yes'])
  t.regex(running.stderr, /ERR_LOCKED/)
  for (const name of names) await nodes.kill(name)
  const unconfirmed = await clustor(restore)
  t.regex(unconfirmed.stderr, /ERR_NOT_CONFIRMED/)
  const restored = await clustor([...restore, '--yes'])
  t.is(restored.code, 0, restored.stderr)
  t.log(unconfirmed.stderr + restored.stdout)
  // What was put aside is no survivor.
  const held = await clustor(['recover', 'compare', to, '--json'])
  t.is(held.stdout.trim().split('\n').length, 2)

  await nodes.start('n1', names)
  await Promise.all([nodes.start('n2', names), nodes.start('n3', names)])
  await nodes.untilVoters('n1', 3)
  await nodes.untilCaughtUp()
  await nodes.kill('n1')
  t.is(await nodes.ask(['n2', 'n3'], countRows), rowCount)
  t.true(readdirSync(nodes.dataDir('n2')).some((name) => name.startsWith('damaged-')))
})

test('a node that lost its disk is given the snapshot of the backup, and joins again', async (t) => {
  const place = temporaryDirectory(t)
  const nodes = await VirtualNodes.create(t, [`--backup-to=${place}`])
  await nodes.found(names)
  await nodes.writeEverywhere(names)
  for (const words of [
    ['snapshot', 'create'],
    ['backup', 'create'],
  ]) {
    const { code, stderr } = await nodes.command(words, names)
    t.is(code, 0, stderr)
  }
  await nodes.kill('n3')
  nodes.wipe('n3')

  const to = nodes.dataDir('n3')
  const given = await clustor(['backup', 'restore', place, '--as=rejoin', `--to=${to}`])
  t.is(given.code, 0, given.stderr)
  t.log(given.stdout)
  await nodes.start('n3', names)

  await nodes.untilReplaced('n3', 3)
  await nodes.untilCaughtUp()
  await nodes.kill('n1')
  t.is(await nodes.ask(['n2', 'n3'], countRows), rowCount)
  await nodes.kill('n3')
  await nodes.start('n3', names)
  t.deepEqual(readdirSync(join(to, 'default', 'incoming')), [])
})

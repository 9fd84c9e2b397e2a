import { test } from '../sim/world/virtual-test.js'
import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { countRows, rowCount, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const names = ['n1', 'n2', 'n3'] as const

async function withBackup(t: ExecutionContext, ...flags: string[]) {
  const { disk } = currentWorld()!.machine('store')
  const nodes = await VirtualNodes.create(t, [
    '--backup-to=/machines/store/backup',
    '--backup-lag-ms=1s',
    ...flags,
  ])
  const run = async (...words: string[]): Promise<string> => {
    const { code, stderr } = await nodes.command(words, names)
    t.is(code, 0, stderr)
    return stderr
  }
  const write = (prefix: string) => nodes.ask(names, (client) => writeRows(client, prefix))
  await nodes.found(names)
  await write('first')
  await run('backup', 'create')
  return { nodes, disk, run, write }
}

for (const meanwhile of ['the leader stays', 'the leader changes', 'all nodes restart']) {
  test(`a rollback to a time within an outage of the backup loses no earlier write silently, if ${meanwhile}`, async (t) => {
    const { nodes, disk, run, write } = await withBackup(t)
    disk.failing = 'everything'
    await write('good')
    await pause(70_000)
    const at = new Date().toISOString()
    await write('bad')
    const leader = await nodes.leader()
    if (meanwhile === 'the leader changes')
      await run(
        'transfer',
        names.find((name) => name !== leader)!,
      )
    if (meanwhile === 'all nodes restart') await nodes.killAll().then(() => nodes.found(names))
    disk.failing = 'nothing'
    await run('backup', 'create')

    const printed = await run('backup', 'rollback', `--at=${at}`, '--yes')

    t.regex(printed, /the last restored entry is from .*, \d+ s before the chosen time/)
    t.is(
      await nodes.ask(names, countRows),
      meanwhile === 'all nodes restart' ? rowCount : 2 * rowCount,
    )
  })
}

test('a write after a rollback survives the loss of any disk', async (t) => {
  const slow = ['--log-keep-bytes=0', '--snapshot-bytes-per-second-max=128KiB']
  const { nodes, run, write } = await withBackup(t, ...slow)
  const { version } = await nodes.ask(names, (client) =>
    client.keyValue('default').put('ballast', randomBytes(900_000)),
  )
  await run('snapshot', 'create')
  await write('bad')
  await run('backup', 'create')

  await run('backup', 'rollback', `--index=${version}`, '--yes')
  await write('later')
  const leader = await nodes.leader()
  await nodes.kill(leader)
  nodes.wipe(leader)

  t.is(await nodes.ask(nodes.running, countRows), 2 * rowCount + 1)
})

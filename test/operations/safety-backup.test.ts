import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from '../sim/world/virtual-test.js'

import { until } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { countRows, rowCount, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { currentWorld } from '../sim/world/runtime/world.js'

const names = ['n1', 'n2', 'n3'] as const

test('after backup create through one node, a clone serves every partition with the roles and gates', async (t) => {
  const place = temporaryDirectory(t)
  const nodes = await VirtualNodes.create(t, ['--backup-lag-ms=1h'])
  await Promise.all(names.map((name) => nodes.start(name, names, [`--backup-to=${place}`])))
  await nodes.ask(names, async (client) => {
    await writeRows(client)
    for (const partition of ['orders', 'stock', 'erased']) {
      await client.cluster.createPartition({ partition, machine: 'key-value', replicas: 1 })
      await client.keyValue(partition).put('name', partition)
    }
    await nodes.untilCaughtUp()
    t.is((await nodes.command(['backup', 'create'], ['n1'])).code, 0)
    await client.cluster.deletePartition({ partition: 'erased' })
    await client.cluster.setRole({ name: 'DNS:app.example', role: 'client' })
  })
  await nodes.untilCaughtUp()
  for (const name of readdirSync(join(place, 'grown')).filter((each) => each !== 'erased')) {
    rmSync(join(place, 'grown', name), { recursive: true })
  }
  const created = await nodes.command(['backup', 'create'], ['n1'])
  t.is(created.code, 0, created.stderr)
  await nodes.killAll()

  const restore = ['backup', 'restore', place, `--to=${nodes.dataDir('n4')}`, '--cluster=grown']
  const restored = await clustor(restore)
  t.is(restored.code, 0, restored.stderr)
  t.notRegex(restored.stderr, /warning/)
  await nodes.start('n4', ['n4'])

  await nodes.ask(['n4'], async (client) => {
    t.is(await countRows(client), rowCount)
    for (const name of ['orders', 'stock']) t.not(await client.keyValue(name).get('name'), null)
    const listed = (await client.cluster.partitions()).map(({ partition }) => partition)
    t.deepEqual(listed.sort(), ['default', 'orders', 'stock'])
    t.deepEqual(await client.cluster.roles(), { 'DNS:app.example': 'client' })
  })
  t.notRegex((await nodes.command(['why'], ['n4'])).stdout, /not finalized/)
})

test('a restore from a backup of two clusters asks only for the cluster, and then takes all its partitions', async (t) => {
  const place = temporaryDirectory(t)
  const nodes = await VirtualNodes.create(t, [`--backup-to=${place}`])
  await nodes.start('n1', ['n1'])
  await nodes.ask(['n1'], async (client) => {
    await client.cluster.createPartition({ partition: 'orders', machine: 'key-value' })
    await client.keyValue('orders').put('name', 'orders')
  })
  t.is((await nodes.command(['backup', 'create'], ['n1'])).code, 0)
  await nodes.killAll()
  cpSync(join(place, 'grown'), join(place, 'other'), { recursive: true })
  const restore = ['backup', 'restore', place, `--to=${nodes.dataDir('n2')}`, '--cluster=grown']

  const refused = await clustor(restore)
  const restored = await clustor([...restore, '--from-cluster=grown'])

  t.regex(refused.stderr, /; choose with --from-cluster/)
  t.is(restored.code, 0, restored.stderr)
  t.like(
    readdirSync(nodes.dataDir('n2'))
      .filter((name) => /^[a-z]+$/.test(name))
      .sort(),
    ['default', 'orders'],
  )
})

test('verify exits with 1 for a gap, and prune removes it with the objects before the snapshot', async (t) => {
  const place = temporaryDirectory(t)
  const nodes = await VirtualNodes.create(t, [`--backup-to=${place}`, '--backup-lag-ms=1h'])
  await nodes.start('n1', ['n1'])
  await nodes.ask(['n1'], async (client) => {
    for (const prefix of ['a', 'b', 'c']) {
      await writeRows(client, prefix)
      if (prefix === 'c') await client.operate('default', { operation: 'snapshot' })
      await until(() => client.operate('default', { operation: 'backup' }))
    }
  })
  await nodes.killAll()
  const objects = readdirSync(place, { recursive: true, encoding: 'utf8' }).sort()
  rmSync(join(place, objects.filter((key) => /default\/.*log\//.test(key)).at(-2) ?? ''))

  const verified = await clustor(['backup', 'verify', place])
  const planned = await clustor(['backup', 'prune', place, '--keep-snapshots=1', '--dry-run'])

  t.is(verified.code, 1)
  t.regex(verified.stdout, /gap: entries \d+ to \d+ are missing/)
  t.regex(planned.stdout, /would delete [1-9]/)
  t.not((await clustor(['backup', 'prune', place, '--keep=30'])).code, 0)
  t.regex((await clustor(['backup', 'prune', place, '--keep=0s'])).stdout, /deleted [1-9]/)
  t.is((await clustor(['backup', 'verify', place])).code, 0)
  const control = ['--as=replace', '--partition=_control', `--to=${nodes.dataDir('n1')}`, '--yes']
  const refused = await clustor(['backup', 'restore', place, ...control])
  t.regex(refused.stderr, /_control cannot be rolled back/)
})

test('a restore to a time includes no write made after the clock of the leader stepped back', async (t) => {
  const place = temporaryDirectory(t)
  const nodes = await VirtualNodes.create(t, [`--backup-to=${place}`, '--backup-lag-ms=1h'])
  const write = async (): Promise<{ index: number; at: string }> => {
    await nodes.ask(['n1'], writeRows)
    const { stdout } = await nodes.command(['backup', 'create', '--json'], ['n1'])
    const { answer } = JSON.parse(stdout) as { answer: { index: number } }
    return { index: answer.index, at: new Date().toISOString() }
  }
  await nodes.start('n1', ['n1'])
  const before = await write()

  currentWorld()!.machine('n1').clockOffsetMs = -3_600_000
  const after = await write()
  await nodes.kill('n1')
  await nodes.start('n1', ['n1'])
  await write()

  for (const { index, at } of [before, after]) {
    const to = `--to=${temporaryDirectory(t)}`
    const { stdout } = await clustor(['backup', 'restore', place, to, `--at=${at}`, '--json'])
    t.like(JSON.parse(stdout), { index })
  }
})

/** Links make two spellings name one file, as a file system that ignores letter case does. */
import { existsSync, rmSync, symlinkSync } from 'node:fs'
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { KeyValueMachine } from '../../src/index.js'
import { Trash } from '../../src/node/replicas/copies.js'
import { LoopbackCluster } from '../cluster/loopback-cluster.js'
import { testNeeding } from '../support/needs.js'

const test = (title: string, body: (t: ExecutionContext) => Promise<void>): void =>
  testNeeding('Linux, whose file systems keep case', process.platform === 'linux', title, body, ava)

async function start(t: ExecutionContext) {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  const machines = { store: () => new KeyValueMachine() }
  const node = await cluster.open('n1', { machines, startSmall: true })
  await node.ready()
  const dataDir = cluster.dataDir('n1')
  return {
    node,
    dataDir,
    alias: (name: string, other: string) => symlinkSync(name, path.join(dataDir, other)),
    create: (partition: string) => node.cluster.createPartition({ partition, machine: 'store' }),
    names: async () => (await node.cluster.partitions()).map(({ partition }) => partition).sort(),
  }
}

test('two spellings are two partitions where the file system tells them apart', async (t) => {
  const { node, create } = await start(t)
  await Promise.all([create('Acme'), create('acme')])
  await node.keyValue('Acme').put('k', 'v')

  await node.cluster.deletePartition({ partition: 'acme' })

  t.truthy(await node.keyValue('Acme').get('k'))
})

test('a name whose directory is that of another partition is refused, and not registered', async (t) => {
  const { alias, create, names } = await start(t)
  await create('Acme')
  alias('Acme', 'acme')

  await t.throwsAsync(create('acme'), {
    code: 'ERR_INVALID_ARGUMENT',
    message: /acme would share its directory with Acme/,
  })

  t.deepEqual(await names(), ['Acme', 'default'])
})

test('of two spellings that are created at once, one remains', async (t) => {
  const { alias, create, names } = await start(t)
  alias('node.json', 'NODE.JSON')

  const outcomes = await Promise.allSettled([create('Acme'), create('acme')])

  t.deepEqual(outcomes.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
  t.deepEqual(await names(), [outcomes[0].status === 'fulfilled' ? 'Acme' : 'acme', 'default'])
  await t.throwsAsync(create('Trash'), { code: 'ERR_INVALID_ARGUMENT' })
})

test('the name of a deleted partition is free in another spelling', async (t) => {
  const { node, alias, create, names } = await start(t)
  alias('node.json', 'NODE.JSON')
  await create('Acme')

  await node.cluster.deletePartition({ partition: 'Acme' })
  await create('acme')

  t.deepEqual(await names(), ['acme', 'default'])
  await t.throwsAsync(node.cluster.undeletePartition({ partition: 'Acme' }), {
    message: /would share its directory with acme/,
  })
})

test('a deletion leaves the directory of another spelling where it is', async (t) => {
  const { node, dataDir, alias, create } = await start(t)
  await create('Acme')
  await node.close()
  alias('Acme', 'acme')
  const trash = new Trash(dataDir)

  await trash.put({ name: 'acme', created: 9 })
  t.false(existsSync(path.join(dataDir, 'trash')))

  rmSync(path.join(dataDir, 'acme'))
  await trash.put({ name: 'Acme', created: 8 })
  t.false(existsSync(path.join(dataDir, 'Acme')))
})

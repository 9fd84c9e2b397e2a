// database-writer.js CHECKOUT DIRECTORY HOST: fills the database scenario with a release's build, and then kills itself.
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import path from 'node:path'

import type { Node } from '../../../src/index.js'
import { until } from '../../../src/testing.js'
import { connect } from '../../sqlite/fixtures/driver.js'
import { Build } from '../build.js'
import { connectLibrary, writeNotes } from './database-library.js'
import { defineDatabaseShop, formats, hasKeys, openShopNodes } from './database-shop.js'
import { placeOrders } from './storages.js'

const [checkout = '', directory = '', host = ''] = process.argv.slice(2)
const place = { build: new Build(checkout), directory, host }
const partition = 'orders'
const clustor = (words: string): Promise<string> =>
  until(() => place.build.run(`clustor ${words} --data-dir=data/n1`, { cwd: directory }))

if (place.build.has('native/pages'))
  await place.build.run('clustor keys create keys.json', { cwd: directory })
await writeFirstVersion()
const damaged = connect(databaseOf('n3'))
damaged.exec("UPDATE orders SET token = 'damaged'")
damaged.close()
await writeSecondVersion()
assert.ok(statSync(`${databaseOf('n3')}-wal`).size > 0)
process.kill(process.pid, 'SIGKILL')

async function writeFirstVersion(): Promise<void> {
  const shop = await defineDatabaseShop(place, 1)
  const nodes = await openShopNodes(place, 'data', shop)
  const handles = await Promise.all(nodes.map((node) => node.replicate(partition, shop)))
  await placeOrders(handles[0]!, 'early')
  if (hasKeys(place)) await writeNotes(await connectLibrary(place, handles[0]!), 'early')
  for (const { queries } of handles) await queries.orders()
  await clustor(`snapshot create --partition=${partition}`)
  await clustor('backup create')
  await Promise.all(nodes.map((node) => node.close()))
}

async function writeSecondVersion(): Promise<void> {
  const shop = await defineDatabaseShop(place)
  const nodes = await openShopNodes(place, 'data', shop)
  const [first, , third] = nodes as [Node, Node, Node]
  const orders = await first.replicate(partition, shop)
  const { queries } = await third.replicate(partition, shop)
  const isDamaged = async (): Promise<boolean> =>
    JSON.stringify(await queries.orders(undefined, { consistency: 'local' })).includes('damaged')
  assert.ok(await isDamaged())
  await until(() => first.cluster.transferLeadership({ partition, to: 'n1' }))
  await first.cluster.compareReplicas({ partition })
  await until(async () => !(await isDamaged()))
  await placeOrders(orders, 'late')
  const library = hasKeys(place) ? await connectLibrary(place, orders) : null
  if (library !== null) await writeNotes(library, 'late')
  await clustor('backup create')
  if (library === null) return
  assert.deepEqual(
    nodes.map((node) => node.partition(partition)?.status().databaseFile?.format),
    Object.values(formats),
  )
  // The kill comes before the checkpoint of these writes, and within a transaction.
  await writeNotes(library, 'last')
  await library('BEGIN')
  await library('DELETE FROM notes')
}

function databaseOf(node: string): string {
  const folder = path.join(directory, 'data', node, partition)
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  return path.join(
    folder,
    names.find((name) => name.endsWith('state.db'))!,
  )
}

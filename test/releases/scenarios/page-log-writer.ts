// page-log-writer.js CHECKOUT DIRECTORY HOST: fills the page-log scenario with a release's build, and then kills itself.
import assert from 'node:assert/strict'
import { setImmediate as nextTurn } from 'node:timers/promises'

import type { Node } from '../../../src/index.js'
import { until } from '../../../src/testing.js'
import { Build } from '../build.js'
import { connectLibrary, writeNotes } from './database-library.js'
import { defineDatabaseShop, openShopNodes } from './database-shop.js'
import { pagedFormatOf, pagePartitions } from './page-log.js'
import { placeOrders } from './storages.js'
import type { Orders } from './storages.js'

const [checkout = '', directory = '', host = ''] = process.argv.slice(2)
const place = { build: new Build(checkout), directory, host }
const [switched, interrupted] = pagePartitions
const clustor = (words: string): Promise<string> =>
  until(() => place.build.run(`clustor ${words} --data-dir=data/n1`, { cwd: directory }))
const logOf = (node: Node, partition: string) =>
  node.partition(partition)?.status().databaseLog?.carries

await place.build.run('clustor keys create keys.json', { cwd: directory })
await writeStatements()
await switchToPages()
await writeUntilKilled()

async function writeStatements(): Promise<void> {
  const shop = await defineDatabaseShop(place, 1)
  const nodes = await openShopNodes(place, 'data', shop)
  await fill(await nodes[0]!.replicate(switched, shop), 'early')
  assert.equal(logOf(nodes[0]!, switched), 'statements')
  await clustor(`snapshot create --partition=${switched}`)
  await clustor('backup create')
  await Promise.all(nodes.map((node) => node.close()))
}

async function switchToPages(): Promise<void> {
  const shop = await defineDatabaseShop(place, 1)
  const nodes = await openShopNodes(place, 'data', shop, pagedFormatOf)
  await until(() => nodes.every((node) => logOf(node, switched) === 'pages'))
  await fill(await nodes[0]!.replicate(interrupted, shop), 'early')
  assert.equal(logOf(nodes[0]!, interrupted), 'pages')
  await clustor(`snapshot create --partition=${interrupted}`)
  await clustor('backup create')
  await Promise.all(nodes.map((node) => node.close()))
}

async function writeUntilKilled(): Promise<void> {
  const shop = await defineDatabaseShop(place)
  // With a small window, the leader appends the last parts of a write long after the first ones are committed.
  const nodes = await openShopNodes(place, 'data', shop, (nodeId) => ({
    ...pagedFormatOf(nodeId),
    appendBytesMax: 4_096,
    uncommittedBytesMax: 65_536,
  }))
  const handles = await Promise.all(pagePartitions.map((name) => nodes[0]!.replicate(name, shop)))
  for (const orders of handles) await fill(orders, 'late')
  await clustor('backup create')
  for (const orders of handles) await writeNotes(await connectLibrary(place, orders), 'last')

  const commitIndexes = () => nodes.map((node) => node.partition(interrupted)!.status().commitIndex)
  const killIndex = Math.max(...commitIndexes()) + 4
  const killWithinGroup = async (): Promise<void> => {
    while (Math.min(...commitIndexes()) < killIndex) await nextTurn()
    process.kill(process.pid, 'SIGKILL')
  }
  const library = await connectLibrary(place, handles[1]!)
  await Promise.race([
    library("INSERT INTO notes (label, token) VALUES ('never completed', randomblob(5000000))"),
    killWithinGroup(),
  ])
  assert.fail('the large write was completed before the kill')
}

async function fill(orders: Orders, label: string): Promise<void> {
  await placeOrders(orders, label)
  await writeNotes(await connectLibrary(place, orders), label)
}

import { test } from '../sim/world/virtual-test.js'
import type { ExecutionContext } from 'ava'

import { countRows, rowCount, writeRows } from '../cluster/started-nodes.js'
import { VirtualNodes } from '../cluster/virtual-nodes.js'

const names = ['n1', 'n2', 'n3'] as const

test('a node that has data grows to three by starting two more, and no row is lost', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.start('n1', ['n1'])
  await nodes.ask(['n1'], writeRows)
  // Its own table changes, too: what it was founded with is on its disk.
  await nodes.kill('n1')
  await nodes.start('n1', names)

  await Promise.all([nodes.start('n2', names), nodes.start('n3', names)])

  const seen = await nodes.untilVoters('n2', 3)
  t.is(Number(seen.configuration.incoming[0]), 1)
  t.is(await nodes.ask(['n3'], countRows), rowCount)
  await nodes.untilCaughtUp()
  await nodes.kill('n1')
  t.is(await nodes.ask(['n2', 'n3'], countRows), rowCount)
  await nodes.start('n1', ['n1'])
  await nodes.untilVoters('n1', 3)
  t.is(await nodes.ask(['n1'], countRows), rowCount)
})

test('two empty nodes found nothing while the third, which may have data, does not answer', async (t) => {
  const nodes = await VirtualNodes.create(t)
  await nodes.start('n1', ['n1'])
  await nodes.ask(['n1'], writeRows)
  await nodes.kill('n1')

  const others = Promise.all([nodes.start('n2', names), nodes.start('n3', names)])
  const early = await Promise.race([
    others.then(() => 'founded'),
    new Promise((resolve) => setTimeout(resolve, 1_500, 'waiting')),
  ])
  await nodes.start('n1', names)
  await others

  t.is(early, 'waiting')
  await nodes.untilVoters('n3', 3)
  t.is(await nodes.ask(['n2'], countRows), rowCount)
})

for (const partition of ['', 'default']) {
  const what = partition === '' ? 'its disk' : 'the log of one partition'
  test(`a node that lost ${what} comes back by itself`, (t) => comesBack(t, partition))
}

async function comesBack(t: ExecutionContext, partition: string): Promise<void> {
  const nodes = await VirtualNodes.create(t)
  await nodes.found(names)
  await nodes.writeEverywhere(names)
  const before = await nodes.untilVoters('n1', 3)
  await nodes.kill('n3')
  nodes.wipe('n3', partition)

  await nodes.start('n3', names)

  await (partition === '' ? nodes.untilReplaced('n3', 3) : nodes.untilRepaired('n3', partition))
  t.deepEqual(before.configuration.incoming, [1, 2, 3])
  await nodes.untilCaughtUp()
  await nodes.kill('n1')
  t.is(await nodes.ask(['n3'], countRows), rowCount)
}

import { test } from '../sim/world/virtual-test.js'
import { setTimeout as pause } from 'node:timers/promises'

import { defineMachine, memory } from '../../src/index.js'
import { TestCluster, until } from '../../src/testing.js'
import { untilAccepted } from '../support/until-accepted.js'

interface State {
  items: string[]
}

const plainList = (suffix = '') => ({
  initial: (): State => ({ items: [] }),
  commands: { add: ({ items }: State, item: string) => items.push(item + suffix) },
  queries: { items: ({ items }: { readonly items: readonly string[] }) => items },
})
const list = (suffix = '') => ({ ...plainList(suffix), storage: memory() })
const first = defineMachine(list())

async function deploy(cluster: TestCluster, machine: typeof first, names = cluster.names) {
  for (const name of names) if (cluster.isOpen(name)) await cluster.stop(name)
  for (const name of names) await cluster.open(name, { machines: { machine } })
  return cluster.node(names[0]!).replicate('default', machine)
}

async function start(machine = first, names = ['n1', 'n2', 'n3']): Promise<TestCluster> {
  const cluster = await TestCluster.start({ names, machines: { machine } })
  await (await cluster.node('n1').replicate('default', machine)).commands.add('a')
  await pause(1_000)
  return cluster
}

test('after a clean stop, a single node runs an edited command on its old state', async (t) => {
  await using cluster = await start(first, ['n1'])

  const { commands, queries } = await deploy(cluster, defineMachine(list('!')))
  await commands.add('b')

  t.deepEqual(await queries.items(), ['a', 'b!'])
})

test('a new disk does not need the previous version', async (t) => {
  await using cluster = await start()
  const migrated = await deploy(cluster, defineMachine({ ...list(), previous: first }))
  await until(async () => (await migrated.version()) === 2)
  await pause(2_000)
  await cluster.stop('n3')
  cluster.wipe('n3')
  const alone = defineMachine({ ...list(), version: 2 })

  await deploy(cluster, alone)

  const partition = await cluster.node('n3').whenOpen('default')
  await until(() => partition.status().voters.includes(partition.status().replica))
  const { queries } = await cluster.node('n3').replicate('default', alone)
  t.deepEqual(await queries.items(undefined, { consistency: 'local' }), ['a'])
})

test('a migration that throws only after its rehearsal is rejected, and can be corrected', async (t) => {
  await using cluster = await start()
  let onRehearsal = (): unknown => null
  const migrate = (state: State): State => {
    onRehearsal()
    if (state.items.splice(0).includes('late')) throw new Error('unexpected item')
    return state
  }
  const second = defineMachine({ ...list(), previous: first, migrate })
  const handle = await deploy(cluster, second, ['n1', 'n2'])
  const added = new Promise((resolve) => {
    onRehearsal = () => {
      onRehearsal = () => null
      resolve(handle.commands.add('late'))
    }
  })
  await untilAccepted(() =>
    cluster.node('n1').cluster.transferLeadership({ partition: 'default', to: 'n1' }),
  )

  await cluster.stop('n3')
  await cluster.open('n3', { machines: { machine: second } })
  await added

  // Only a migration that has reached the log is followed by a snapshot.
  await until(() =>
    cluster.names.every(
      (name) => (cluster.node(name).partition('default')?.status().snapshots?.index ?? 0) > 0,
    ),
  )
  t.deepEqual([await handle.version(), await handle.queries.items()], [1, ['a', 'late']])
  const corrected = await deploy(cluster, defineMachine({ ...list(), previous: first }))
  await until(async () => (await corrected.version()) === 2)
  t.deepEqual(await corrected.queries.items(), ['a', 'late'])
})

test('a storage can be added when only some replicas have started from a snapshot', async (t) => {
  const plain = defineMachine(plainList())
  await using cluster = await start(plain)
  await (await cluster.node('n1').whenOpen('default')).snapshot()
  const handle = await deploy(cluster, defineMachine({ ...list(), previous: plain }))
  await until(async () => (await handle.version()) === 2)

  await handle.commands.add('b')

  t.like(await cluster.node('n1').cluster.compareReplicas({ partition: 'default' }), {
    majority: ['n1', 'n2', 'n3'],
  })
})

test('a migration runs once the dead replica that held it back is removed', async (t) => {
  await using cluster = await start(first, ['n1', 'n2', 'n3', 'n4'])
  const { cluster: administration } = cluster.node('n1')
  await administration.createPartition({ partition: 'wide', machine: 'machine', replicas: 4 })
  await cluster.node('n1').replicate('wide', first)
  await cluster.stop('n4')
  const second = defineMachine({ ...list(), previous: first })
  await deploy(cluster, second, ['n1', 'n2', 'n3'])
  const handle = await cluster.node('n1').replicate('wide', second)
  t.is(await handle.version(), 1)

  await untilAccepted(
    () =>
      cluster
        .node('n1')
        .cluster.removeNode({ node: 'n4' })
        .then(() => true),
    'ERR_MEMBERSHIP_REFUSED',
  )

  await until(async () => (await handle.version()) === 2)
})

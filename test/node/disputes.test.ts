import { test } from '../sim/world/virtual-test.js'
import assert from 'node:assert'
import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

import { Client } from '../../src/client.js'
import { defineMachine, memory } from '../../src/index.js'
import { encodeEngineEntry } from '../../src/machine/entries/entries.js'
import { TypedMachine } from '../../src/machine/runtime/typed-machine.js'
import { Replica } from '../../src/replica/replica.js'
import { TestCluster, until } from '../../src/testing.js'
import { over, told } from '../support/told.js'
import { untilAccepted } from '../support/until-accepted.js'

interface State {
  items: string[]
}

const define = (add: (state: State, item: string) => unknown, options = {}) =>
  defineMachine({
    storage: memory(),
    initial: (): State => ({ items: [] }),
    commands: { add, first: ({ items }) => items[0] },
    queries: { items: ({ items }) => items },
    ...options,
  })
const original = define(({ items }, item) => items.push(item))
const addEdited = ({ items }: State, item: string) => items.push(`${item}!`)
const edited = define(addEdited)
const random = define(({ items }) => items[items.push(randomUUID()) - 1])
const partition = 'default'

async function start(machine = original, names = ['n1', 'n2', 'n3'], options = {}) {
  const cluster = await TestCluster.start({ names, machines: { machine }, ...options })
  const handle = await cluster.node('n1').replicate(partition, machine)
  await untilAccepted(() => cluster.node('n1').cluster.transferLeadership({ partition, to: 'n1' }))
  const machineOf = (name: string): TypedMachine => {
    const { value } = cluster
      .node(name)
      .partition(partition)!
      .readLocal((each) => each)
    assert(value instanceof TypedMachine)
    return value
  }
  const itemsOf = (name: string) => (machineOf(name).state.memory.state as State).items
  return {
    cluster,
    commands: handle.commands,
    itemsOf,
    /** The items of the replicas, once they all answer and agree. */
    agreed: async () => {
      await pause(1_000)
      const isSame = (name: string) =>
        !machineOf(name).checks.isDisputed && itemsOf(name).join() === itemsOf('n1').join()
      await until(() => names.every(isSame), { timeoutMs: 120_000 })
      return itemsOf('n1')
    },
    deploy: async (next: typeof original, on = names) => {
      await pause(1_000)
      for (const name of on) await cluster.stop(name)
      for (const name of on) await cluster.open(name, { machines: { machine: next } })
    },
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  }
}

test('two followers outvote a damaged leader, and why names the command until its state is deleted', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  await pause(1_000)
  lab.itemsOf('n1')[0] = 'damaged'

  await lab.commands.first()

  t.deepEqual(await lab.agreed(), ['a'])
  const node = lab.cluster.node('n1')
  t.regex(
    JSON.stringify(await told('state-replaced', node)),
    /command first;.*Acknowledged results may differ/,
  )
  await until(() => node.repairs.forget())
  await over('state-replaced', node)
})

test('random results stay as they were acknowledged, and leave at most two copies on a node', async (t) => {
  await using lab = await start(random)
  const acknowledged = []

  for (let round = 0; round < 4; round++) {
    acknowledged.push(await lab.commands.add(''))
    t.deepEqual<unknown, unknown>(await lab.agreed(), acknowledged)
  }

  t.is((await lab.cluster.node('n2').repairs.damagedFiles()).length, 2)
})

test('a disputed follower keeps the quorum until the absent voter is started', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  await pause(1_000)
  await lab.cluster.stop('n3')
  lab.itemsOf('n2')[0] = 'damaged'
  await lab.commands.first()
  await told('state-disputed', lab.cluster.node('n2'))

  await lab.commands.add('b')
  const { queries } = await lab.cluster.node('n2').replicate(partition, original)
  t.deepEqual(await queries.items(), ['a', 'b'])

  await lab.cluster.open('n3')
  t.deepEqual(await lab.agreed(), ['a', 'b'])
})

test('a copy of a damaged state does not outvote the last good one', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  await lab.cluster.stop('n3')
  lab.itemsOf('n1')[0] = 'damaged'
  await (
    lab.cluster.node('n1').partition(partition) as unknown as { offerOnlySnapshot(): Promise<void> }
  ).offerOnlySnapshot()
  lab.cluster.wipe('n3')
  const node = await lab.cluster.open('n3')
  await told('replicas-differ', node)

  await t.throwsAsync(node.cluster.rebuildReplicas({ partition }), { message: /name the source/ })
  const { rebuilt } = await node.cluster.rebuildReplicas({ partition, source: 'n2' })

  t.deepEqual([rebuilt, await lab.agreed()], [['n1', 'n3'], ['a']])
})

test('a copy of a damaged leader does not decide its dispute with the last good state', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  await lab.cluster.stop('n3')
  lab.itemsOf('n1')[0] = 'damaged'
  await lab.commands.first()
  await told('state-disputed', lab.cluster.node('n2'))
  await (
    lab.cluster.node('n1').partition(partition) as unknown as { offerOnlySnapshot(): Promise<void> }
  ).offerOnlySnapshot()
  lab.cluster.wipe('n3')
  const node = await lab.cluster.open('n3')
  await pause(60_000)

  await node.cluster.rebuildReplicas({ partition, source: 'n2' })

  t.deepEqual(await lab.agreed(), ['a'])
})

test('a repeated rebuild does not choose its source in a later dispute', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  const request = { partition, source: 'n3', idempotencyKey: 'choice' }
  const first = await lab.cluster.node('n1').cluster.rebuildReplicas(request)
  await lab.agreed()
  lab.itemsOf('n3')[0] = 'damaged'

  t.deepEqual(await lab.cluster.node('n2').cluster.rebuildReplicas(request), first)

  await lab.commands.first()
  t.deepEqual(await lab.agreed(), ['a'])
})

test('a rollback that replays to other results is refused, unless results are not checked', async (t) => {
  await using lab = await start(original, undefined, { backupTo: '/backup' })
  await lab.commands.add('a')
  await lab.commands.first()
  await pause(2_000)
  const { index } = await (await lab.cluster.node('n1').whenOpen(partition)).snapshots.backUp()
  await lab.commands.add('b')
  for (const name of lab.cluster.names)
    await (await lab.cluster.node(name).whenOpen(partition)).snapshot()
  await lab.deploy(edited)
  await pause(5_000)
  const rollBack = () =>
    lab.cluster.node('n1').cluster.rollBackPartition({ partition, index: index! })

  await t.throwsAsync(rollBack, {
    code: 'ERR_APPLY_FAULT',
    message: /not rolled back.*checkResults/,
  })
  await using client = await Client.connect({ endpoints: [lab.cluster.endpoint('n1')] })
  const remote = client.cluster.rollBackPartition({ partition, index: index! })
  await t.throwsAsync(Promise.race([remote, pause(5_000)]), { code: 'ERR_APPLY_FAULT' })
  t.deepEqual(await lab.agreed(), ['a', 'b'])

  await lab.deploy(define(addEdited, { checkResults: false }))
  await pause(5_000)
  await rollBack()
  t.deepEqual(await lab.agreed(), ['a!'])
})

test('a damaged leader does not outvote two followers that have restarted since', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  await pause(1_000)
  await lab.cluster.stop('n3')
  lab.itemsOf('n1')[0] = 'damaged'
  await lab.commands.first()
  await lab.deploy(original, ['n2'])
  const node = await lab.cluster.open('n3')
  await pause(60_000)

  await told('state-disputed', node)
  await node.cluster.rebuildReplicas({ partition, source: 'n3' })

  t.deepEqual(await lab.agreed(), ['a'])
})

test('edited followers get the state that answered the callers', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')

  await lab.deploy(edited, ['n2', 'n3'])

  t.deepEqual(await lab.agreed(), ['a'])
})

test('after an edit on all nodes, the original code restores service', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  await lab.deploy(edited)
  await told('state-disputed', lab.cluster.node('n1'))
  const { commands } = await lab.cluster.node('n1').replicate(partition, edited)
  await t.throwsAsync(commands.add('b'), { message: /results differ.*command add/ })

  await lab.deploy(original)

  t.deepEqual(await lab.agreed(), ['a'])
})

test('an operator can accept an edit, and it survives the next restart', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  await lab.deploy(edited)
  await told('state-disputed', lab.cluster.node('n1'))

  await lab.cluster.node('n1').cluster.rebuildReplicas({ partition, source: 'n1' })
  await lab.deploy(edited)

  t.deepEqual(await lab.agreed(), ['a!'])
})

test('checkResults: false accepts an edit, and can be removed afterwards', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')

  await lab.deploy(define(addEdited, { checkResults: false }))
  await lab.agreed()
  await lab.deploy(edited)

  t.deepEqual(await lab.agreed(), ['a!'])
})

test('an outvoted replica keeps its vote, so two voters are enough to replace its state', async (t) => {
  await using lab = await start(random, ['n1', 'n2'])

  const acknowledged = await lab.commands.add('')

  t.deepEqual<unknown, unknown>(await lab.agreed(), [acknowledged])
})

test('an operator can keep an outvoted state when the winner is lost', async (t) => {
  await using lab = await start(random)
  await lab.commands.add('')
  const node = lab.cluster.node('n2')
  await told('state-outvoted', node)
  await lab.cluster.stop('n1')
  const [own] = lab.itemsOf('n2')

  await node.cluster.rebuildReplicas({ partition, source: 'n2' })

  t.is(await (await node.replicate(partition, random)).commands.first(), own)
})

test('replicate waits for a replica that is replaced during the call', async (t) => {
  await using lab = await start(random)
  const node = lab.cluster.node('n2')
  const first = node.partition(partition) as Replica
  const { readUnlessStalled: read } = Object.getOwnPropertyDescriptors(Replica.prototype)
  t.teardown(() => Object.defineProperty(Replica.prototype, 'readUnlessStalled', read))
  // The node's own reads of that replica wait until it is replaced.
  type Read = Replica['readUnlessStalled']
  Replica.prototype.readUnlessStalled = async function (this: Replica, ...given: Parameters<Read>) {
    if (this.digests === first.digests) await until(() => node.partition(partition) !== first)
    return read.value!.apply(this, given)
  } as Read

  const [{ queries }, item] = await Promise.all([
    node.replicate(partition, random),
    lab.commands.add(''),
  ])

  t.deepEqual<unknown, unknown>(await queries.items(), [item])
})

test('a comparison and a replacement do not wait for each other', async (t) => {
  await using lab = await start()
  const leader = lab.cluster.node('n1')
  const { snapshots } = lab.cluster.node('n2').partition(partition) as Replica
  const replaceState = snapshots.replaceState.bind(snapshots)
  let comparisonMs: Promise<number> | undefined
  snapshots.replaceState = (request) => {
    const startMs = performance.now()
    comparisonMs ??= leader.cluster
      .compareReplicas({ partition })
      .then(() => performance.now() - startMs)
    return replaceState({ ...request, prepare: () => pause(50).then(request.prepare) })
  }
  await lab.commands.add('a')
  await pause(1_000)
  lab.itemsOf('n2')[0] = 'damaged'

  await lab.commands.first()

  t.deepEqual(await lab.agreed(), ['a'])
  t.true((await comparisonMs!) < 5_000)
})

test('replicas stop waiting for the mark of a leader that has been replaced', async (t) => {
  await using lab = await start()
  await lab.commands.add('a')
  const { cluster } = lab.cluster.node('n1')
  const { digests } = lab.cluster.node('n1').partition(partition) as Replica
  const mark = digests.mark.bind(digests)
  const snapshots = ['n2', 'n3'].map(
    (name) => (lab.cluster.node(name).partition(partition) as Replica).snapshots,
  )
  const working = Promise.withResolvers<boolean[]>()
  digests.mark = async (id) => {
    const before = snapshots.map(({ isWorking }) => isWorking)
    await cluster.transferLeadership({ partition, to: 'n2' })
    await pause(1_000)
    working.resolve([...before, ...snapshots.map(({ isWorking }) => isWorking)])
    return mark(id)
  }

  const { replicas } = await cluster.compareReplicas({ partition })

  t.deepEqual(await working.promise, [true, true, false, false])
  t.deepEqual(
    replicas.map(({ problem }) => problem),
    [null, null, null],
  )
})

test('a client cannot propose a verdict', async (t) => {
  await using lab = await start()
  const verdict = { index: 99, rule: 'operator', kept: [], outvoted: [], commands: [] } as const

  const proposed = lab.cluster
    .node('n1')
    .partition(partition)!
    .propose(encodeEngineEntry({ kind: 'verdict', verdict }))

  await t.throwsAsync(proposed, { code: 'ERR_COMMAND_INVALID' })
})

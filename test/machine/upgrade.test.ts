import type { ExecutionContext } from 'ava'

import { test } from '../sim/world/virtual-test.js'
import { defineMachine } from '../../src/index.js'
import type { MachineDefinition } from '../../src/index.js'
import { commonActivation, inactive } from '../../src/machine/metadata/machine-code.js'
import { TestCluster, until } from '../../src/testing.js'

const v1 = defineMachine({
  initial: () => ({ total: 0 }),
  commands: { add: (state, amount: number) => (state.total += amount) },
  queries: { total: (state) => state.total },
})

const withDouble = defineMachine({
  initial: v1.initial,
  commands: { ...v1.commands, double: (state) => (state.total *= 2) },
  queries: v1.queries,
})

/** It counts in cents, and charges one for each call. */
const inCents = {
  initial: () => ({ cents: 0 }),
  commands: {
    add: (state: { cents: number }, amount: number) => (state.cents += 100 * amount - 1),
  },
  queries: { total: (state: { cents: number }) => state.cents / 100 },
}
const v2 = defineMachine({
  ...inCents,
  previous: v1,
  migrate: ({ total }) => ({ cents: 100 * total }),
})

async function start(t: ExecutionContext, names = ['n1', 'n2', 'n3']) {
  const options = { requestTimeoutMs: 60_000 }
  const cluster = await TestCluster.start({ ...options, names, machines: { counter: v1 } })
  t.teardown(() => cluster.remove())
  await (await cluster.node('n1').replicate('default', v1)).commands.add(5)
  const deploy = async <Definition extends MachineDefinition<unknown, unknown, unknown>>(
    name: string,
    counter: Definition,
  ) => {
    if (cluster.isOpen(name)) await cluster.stop(name)
    return (await cluster.open(name, { machines: { counter } })).replicate('default', counter)
  }
  return { cluster, deploy }
}

test('a new command is refused until every replica has it, and again after a rollback', async (t) => {
  const { cluster, deploy } = await start(t)
  const refused = { code: 'ERR_COMMAND_UNKNOWN' }
  const orders = await deploy('n1', withDouble)
  await deploy('n2', withDouble)
  await t.throwsAsync(orders.commands.double(), refused)
  await cluster.stop('n3')
  await t.throwsAsync(orders.commands.double(), refused)

  await deploy('n3', withDouble)
  const old = await deploy('n2', v1)
  await t.throwsAsync(orders.commands.double(), refused)
  t.is(await old.commands.add(1), 6)

  await deploy('n2', withDouble)
  t.is(await orders.commands.double(), 12)
})

test('the state migrates when the last replica is upgraded, and old entries replay as before', async (t) => {
  const { cluster, deploy } = await start(t)
  const orders = await deploy('n1', v2)
  await cluster.node('n1').partition('default')?.snapshot()
  await deploy('n2', v2)
  t.deepEqual([await orders.version(), await orders.commands.add(1)], [1, 6])

  await deploy('n3', v2)
  t.deepEqual([await orders.version(), await orders.commands.add(1)], [2, 699])

  for (const name of cluster.names) t.is(await (await deploy(name, v2)).queries.total(), 6.99)
  await t.throwsAsync(deploy('n3', v1), { code: 'ERR_APPLY_FAULT', message: /needs version 2/ })
})

test('a migration that throws leaves the partition running at its version', async (t) => {
  const { cluster, deploy } = await start(t, ['n1'])
  const migrate = (state: { total: number }): never => {
    state.total = -1
    throw new Error('unexpected shape')
  }

  const orders = await deploy('n1', defineMachine({ ...inCents, previous: v1, migrate }))

  t.deepEqual([await orders.version(), await orders.commands.add(1)], [1, 6])
  await until(() => cluster.problems.find(({ code }) => code === 'ERR_MIGRATION_FAILED'))
  t.is(await (await deploy('n1', v2)).version(), 2)
})

test('the previous definition can go after a snapshot, and not before', async (t) => {
  const { cluster, deploy } = await start(t, ['n1'])
  const alone = defineMachine({ ...inCents, version: 2 })
  await deploy('n1', v2)

  await t.throwsAsync(deploy('n1', alone), { message: /version 1 as previous/ })
  await deploy('n1', v2)
  await cluster.node('n1').partition('default')?.snapshot()

  t.is(await (await deploy('n1', alone)).queries.total(), 5)
})

test('replicas agree on the newest version and the commands that all have', (t) => {
  const at = (version: number, ...commands: string[]) => ({ version, commands, keysMax: 9 })

  t.deepEqual(commonActivation(inactive, [[at(1, 'a'), at(2, 'b')], [at(1, 'a', 'c')]]), at(1, 'a'))
  t.deepEqual(
    commonActivation(at(1), [
      [at(1), at(2), at(3)],
      [at(1), at(2)],
    ]),
    at(2),
  )
  t.deepEqual(commonActivation(at(1), [[at(1), at(2)], [at(2)]]), at(1))
  t.deepEqual(commonActivation(at(2), [[at(1)], [at(1)]]), at(2))
  t.is(commonActivation(inactive, [[at(1)], [at(2)]]), inactive)
})

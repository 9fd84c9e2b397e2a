import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { Client } from '../../src/client.js'
import type { NodeOptions } from '../../src/node/node-options.js'
import type { Node } from '../../src/node/node.js'
import { ProposalAdmission } from '../../src/replica/proposals/proposal-admission.js'
import { SendRate } from '../../src/replica/snapshots/send-rate.js'
import { until } from '../../src/testing.js'
import { RenewableLog } from '../../src/wal/renewable-log.js'
import { ask } from '../admin/admin-client.js'
import { LoopbackCluster, machines, putCommand } from '../cluster/loopback-cluster.js'

const patiently = { timeoutMs: 60_000 }
const hour = { forMs: 3_600_000, reason: 'a test' }

async function start(t: ExecutionContext, more: Partial<NodeOptions> = {}) {
  const cluster = await LoopbackCluster.create()
  t.teardown(() => cluster.remove())
  await cluster.startAll({ machines, ...more })
  return cluster
}

const pausedOn = (cluster: LoopbackCluster): string[] =>
  cluster.names.filter((name) => cluster.partition(name).snapshots.status().pausedFor !== null)

const reasonsOf = async (node: Node, code: string): Promise<string[]> =>
  (await node.why.reasons()).filter((each) => each.code === code).map(({ sentence }) => sentence)

/** Moves a clock of this process forward. @returns a function that moves it back. */
function advance(t: ExecutionContext, clock: { now(): number }, byMs: number): () => void {
  const now = clock.now.bind(clock)
  const undo = (): void => void (clock.now = now)
  clock.now = () => now() + byMs
  t.teardown(undo)
  return undo
}

/** The values that a setter is called with, on any instance. It still runs. */
function callsOf<Name extends string>(
  t: ExecutionContext,
  { prototype }: { prototype: Record<NoInfer<Name>, (value: never) => void> },
  name: Name,
): unknown[] {
  const [original, values] = [prototype[name], [] as unknown[]]
  prototype[name] = function (this: unknown, value) {
    values.push(value)
    original.call(this, value)
  }
  t.teardown(() => (prototype[name] = original))
  return values
}

test.serial(
  'an override applies to its scope, survives a restart and expires on every node',
  async (t) => {
    const cluster = await start(t)
    const client = await Client.connect({ endpoints: [cluster.node('n1').status().clientListen] })
    t.teardown(() => client.close())

    await client.cluster.setOverride({ name: 'snapshots', value: 'paused', ...hour, author: 'ann' })
    await client.cluster.setOverride({ name: 'snapshots', value: 'enabled', node: 'n2', ...hour })
    await until(() => pausedOn(cluster).join() === 'n1,n3', patiently)
    const [first] = await client.cluster.overrides()
    t.like(first, { name: 'snapshots', node: null, partition: null, reason: 'a test' })
    t.not(first?.author, 'ann')
    t.regex(
      (await reasonsOf(cluster.node('n3'), 'override-active')).join(),
      /paused for the cluster until .*a test/,
    )

    await cluster.stop('n3')
    await cluster.start('n3', { machines })
    await client.cluster.clearOverride({ name: 'snapshots', node: 'n2' })
    await until(() => pausedOn(cluster).length === 3, patiently)

    advance(t, Date, hour.forMs)
    await until(() => pausedOn(cluster).length === 0, patiently)
    t.deepEqual(await client.cluster.overrides(), [])
    await t.throwsAsync(client.cluster.clearOverride({ name: 'snapshots' }), {
      code: 'ERR_NOT_FOUND',
    })
  },
)

test.serial('an override that has expired stays ended when the clock is set back', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  await cluster.startAll({ machines })
  const admin = cluster.node('n1').cluster
  await admin.setOverride({ name: 'snapshots', value: 'paused', ...hour })
  await admin.setOverride({ name: 'logLevel', value: 'warn', ...hour, forMs: 2 * hour.forMs })

  await until(async () => {
    const setBack = advance(t, Date, hour.forMs)
    await pause(300)
    setBack()
    return (await admin.overrides()).length < 2
  }, patiently)

  t.like(await admin.overrides(), [{ name: 'logLevel' }])
})

test.serial('overrides reach the log, flow control and the snapshot sender', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())
  const configured = {
    durability: 'strict',
    admissionMs: 70,
    snapshotBytesPerSecondMax: 9_000_000,
  } as const
  await cluster.startAll({ machines, ...configured })
  const admin = cluster.node('n1').cluster
  const cases = [
    ['durability', 'group', callsOf(t, RenewableLog, 'setDurability')],
    ['admissionMs', 20, callsOf(t, ProposalAdmission, 'retarget')],
    ['snapshotBytesPerSecondMax', 1_000_000, callsOf(t, SendRate, 'change')],
  ] as const

  for (const [name, value] of cases)
    await admin.setOverride({ name, value: String(value), ...hour })
  for (const [name] of cases) await admin.clearOverride({ name })

  for (const [name, value, calls] of cases) t.deepEqual(calls, [value, configured[name]], name)
})

test.serial(
  'overrides change the write limit and the log level, and invalid ones are refused',
  async (t) => {
    const logger = { level: 'info', info: () => null, warn: () => null, error: () => null }
    const cluster = await LoopbackCluster.create(['n1'])
    t.teardown(() => cluster.remove())
    await cluster.startAll({ machines, logger })
    const [admin, leader] = [cluster.node('n1').cluster, await cluster.leader()]
    const refusedOf20 = async (): Promise<number> => {
      const writes = Array.from({ length: 20 }, () => leader.propose(putCommand('a', 'b')))
      return (await Promise.allSettled(writes)).filter(({ status }) => status === 'rejected').length
    }

    await admin.setOverride({ name: 'proposalQueueMax', value: '5', ...hour })
    await admin.setOverride({ name: 'logLevel', value: 'debug', ...hour })
    t.is(await refusedOf20(), 15)
    t.is(logger.level, 'debug')
    await admin.clearOverride({ name: 'proposalQueueMax' })
    await admin.clearOverride({ name: 'logLevel' })
    t.is(await refusedOf20(), 0)
    t.is(logger.level, 'info')

    const valid = { name: 'admissionMs', value: '20ms', ...hour }
    for (const [wrong, message] of [
      [{ name: 'admisionMs' }, /unknown override.*admissionMs/],
      [{ value: '2h' }, /admissionMs/],
      [{ name: 'logLevel', value: 'loud' }, /one of debug, info/],
      [{ name: 'logLevel', value: 'warn', partition: 'default' }, /not to a partition/],
      [{ node: 'n9' }, /no node n9/],
      [{ partition: 'orders' }, /no partition orders/],
      [{ partition: '_control' }, /cannot be overridden/],
      [{ forMs: 0 }, /lasts from/],
      [{ reason: 'two\nlines' }, /needs a reason/],
    ] as const) {
      await t.throwsAsync(admin.setOverride({ ...valid, ...wrong }), { message })
    }
    t.deepEqual(await admin.overrides(), [])

    const reason = 'x'.repeat(500)
    await admin.setOverride({ ...valid, reason })
    t.like(await admin.overrides(), [{ reason }])
  },
)

test.serial('a node falls back to strict while its copy of _control has expired', async (t) => {
  const options = { machines, leaseMs: 50, durability: 'strict' } as const
  const cluster = await start(t, options)
  const admin = cluster.node('n1').cluster
  await admin.createPartition({ partition: 'alone', machine: 'key-value', replicas: 1 })
  const [holder = ''] =
    (await admin.partitions()).find((each) => each.partition === 'alone')?.nodes ?? []
  const node = cluster.node(holder)
  const hasLease = (): boolean => node.partition('alone')?.status().leaseHeld === true
  const overridden = async (): Promise<string> =>
    (await reasonsOf(node, 'override-active')).map((text) => text.split(' ')[0]).join()
  const day = { ...hour, forMs: 86_400_000 }
  await node.cluster.setOverride({ name: 'durability', value: 'group', ...day })
  await node.cluster.setOverride({ name: 'admissionMs', value: '20ms', ...day })
  await until(
    async () => hasLease() && (await overridden()) === 'durability,admissionMs',
    patiently,
  )

  const others = cluster.names.filter((name) => name !== holder)
  await Promise.all(others.map((name) => cluster.stop(name)))
  await until(async () => (await reasonsOf(node, 'control-plane-silent')).length > 0, patiently)
  const durabilities = callsOf(t, RenewableLog, 'setDurability')
  advance(t, performance, 300_000)
  await until(async () => (await reasonsOf(node, 'control-plane-expired')).length > 0, patiently)
  t.is(await overridden(), 'admissionMs')
  t.deepEqual(new Set(durabilities), new Set(['strict']))
  for (let read = 0; read < 5; read++) {
    await node.partition('alone')?.read(() => null)
    t.false(hasLease())
  }

  await Promise.all(others.map((name) => cluster.start(name, options)))
  await until(
    async () => hasLease() && (await overridden()) === 'durability,admissionMs',
    patiently,
  )
  t.deepEqual(await reasonsOf(node, 'control-plane-expired'), [])
  t.is(durabilities.at(-1), 'group')
})

test.serial('without a control plane, any node clears what an admin route has set', async (t) => {
  const cluster = await LoopbackCluster.create(['n1', 'n2'])
  t.teardown(() => cluster.remove())
  await cluster.startAll({ admin: { listen: '127.0.0.1:0' } })
  await Promise.all(cluster.names.map((name) => cluster.node(name).whenOpen('default')))
  await ask(cluster.node('n2').admin?.addresses[0] ?? '', '/admin/snapshot-throttle', {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ partition_id: 'default', enable: false, reason: 'a test' }),
  })
  t.deepEqual(pausedOn(cluster), ['n2'])

  const scope = { name: 'snapshots', node: 'n2', partition: 'default' }
  await until(
    () =>
      cluster
        .node('n1')
        .cluster.clearOverride(scope)
        .then(
          () => true,
          () => false,
        ),
    patiently,
  )

  t.deepEqual(pausedOn(cluster), [])
})

import { cpSync, rmSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { until } from '../../src/testing.js'
import { ask } from '../admin/admin-client.js'
import { clustor } from '../cluster/command.js'
import { LoopbackCluster, machines, putCommand } from '../cluster/loopback-cluster.js'
import { over, told } from '../support/told.js'

const calm = { electionTimeoutMsMin: 600, electionTimeoutMsMax: 1_200, anchorWaitMs: 0 }
const proven = { ...calm, machines, readGate: 'proven' } as const

async function started(
  t: ExecutionContext,
  options: Partial<NodeOptions>,
  names?: string[],
): Promise<LoopbackCluster> {
  const cluster = await LoopbackCluster.create(names)
  t.teardown(() => cluster.remove())
  await cluster.startAll(options)
  return cluster
}

test('proven reads on every replica see the last write while writes go on, and share their proofs', async (t) => {
  const cluster = await started(t, proven)
  const leader = await cluster.leader()
  const proofs = (): number => cluster.node('n1').partition('_control')?.status().lastIndex ?? 0
  const before = proofs()

  const callers = Array.from({ length: 60 }, async (_, at) => {
    for (let round = 0; round < 10; round++) {
      const { index } = await leader.propose(putCommand(`k${at}`, String(round)))
      const replica = cluster.partition(`n${1 + (at % 3)}`)
      t.true((await replica.read((_, seen) => seen, { anywhere: true })) >= index)
    }
  })
  await Promise.all(callers)

  const count = proofs() - before
  t.true(count >= 10 && count < 300, `${count} entries for 600 reads`)
})

for (const readGate of ['quorum', 'proven'] as const) {
  test(`without its control plane a partition is in strict fallback; readGate ${readGate}`, async (t) => {
    const options = { ...proven, readGate, proofMs: 100, admin: { listen: '127.0.0.1:0' } }
    const cluster = await started(t, options)
    await cluster
      .node('n1')
      .cluster.createPartition({ partition: 'solo', machine: 'key-value', replicas: 1 })
    const node = await until(() =>
      cluster.names.map((name) => cluster.node(name)).find((each) => each.partition('solo')),
    )
    const solo = await node.whenOpen('solo')
    const others = cluster.names.filter((name) => name !== node.nodeId)
    const get = (to: string): ReturnType<typeof ask> => ask(node.admin?.addresses[0] ?? '', to)
    await solo.read(() => 'proven')
    for (const name of others) await cluster.stop(name)

    t.is(await solo.read(() => 'proven'), 'proven')
    await solo.propose(putCommand('a', 'one'))
    const read = solo.read(() => 'served')
    if (readGate === 'quorum') t.is(await read, 'served')
    else {
      await t.throwsAsync(read, { code: 'ERR_CONTROL_UNAVAILABLE', message: /no durability proof/ })
      await t.throwsAsync(
        solo.read(() => 0, { timeoutMs: 50 }),
        { code: 'ERR_TIMEOUT' },
      )
      t.is(await solo.read(() => 'served', { readGate: 'quorum' }), 'served')
    }
    await until(async () => (await get('/why/not-leader/solo')).json.strict_state === 'LocalOnly')
    await told('strict-fallback', node)
    t.regex((await get('/metrics')).text, /^clustor_strict_fallback_state 1$/m)

    await Promise.all(others.map((name) => cluster.start(name, options)))
    await over('strict-fallback', node)
    t.is(await solo.read(() => 'served'), 'served')
  })
}

for (const writesSince of [0, 9]) {
  test(`what was read is not silently undone by an old copy that took ${writesSince} writes since`, async (t) => {
    const cluster = await started(t, proven, ['n1'])
    const directory = path.join(cluster.dataDir('n1'), 'default')
    const copy = `${cluster.dataDir('n1')}.copy`
    const run = async (value: string, writes: number): Promise<string> => {
      await cluster.start('n1', proven)
      const leader = await cluster.leader()
      for (let at = 0; at < writes; at++) await leader.propose(putCommand('a', value))
      return leader.read(() => 'served')
    }
    await (await cluster.leader()).propose(putCommand('a', 'early'))
    await cluster.stop('n1')
    cpSync(directory, copy, { recursive: true })
    await run('seen', 3)
    await cluster.stop('n1')
    rmSync(directory, { recursive: true })
    cpSync(copy, directory, { recursive: true })

    await t.throwsAsync(run('other', writesSince), { code: 'ERR_LOG_ROLLED_BACK' })
    await told('history-lost', cluster.node('n1'))

    await cluster.stop('n1')
    const forced = await clustor(['recover', 'force', cluster.dataDir('n1'), '--yes'])
    t.is(forced.code, 0, forced.stderr)
    t.is(await run('anew', 1), 'served')
  })
}

test('a node without a control plane cannot promise proven reads', async (t) => {
  const cluster = await LoopbackCluster.create(['n1'])
  t.teardown(() => cluster.remove())

  await t.throwsAsync(Node.open(cluster.options('n1', { readGate: 'proven' })), {
    message: /needs a control plane/,
  })
})

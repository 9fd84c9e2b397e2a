import test from 'ava'

import { until } from '../../src/testing.js'
import { ask } from '../admin/admin-client.js'
import { LoopbackCluster, machines, putCommand } from '../cluster/loopback-cluster.js'
import { over, told } from '../support/told.js'

const calm = { electionTimeoutMsMin: 600, electionTimeoutMsMax: 1_200, anchorWaitMs: 0 }
const proven = { ...calm, machines, readGate: 'proven' } as const

for (const readGate of ['quorum', 'proven'] as const) {
  test(`without its control plane a partition is in strict fallback; readGate ${readGate}`, async (t) => {
    const options = { ...proven, readGate, proofMs: 100, admin: { listen: '127.0.0.1:0' } }
    const cluster = await LoopbackCluster.create()
    t.teardown(() => cluster.remove())
    await cluster.startAll(options)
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

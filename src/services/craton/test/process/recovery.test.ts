import { readdir, rm } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { CratonClient } from '../../index.js'
import { Cluster } from './cluster.js'
import { Bench } from './harness.js'

test('the majority is lost: one node goes on by force under a new origin, and the others join it', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench)
  const client = new CratonClient({ endpoints: cluster.endpoints })
  const second = new CratonClient({ endpoints: [cluster.endpoints[1] ?? ''] })
  t.teardown(() => {
    client.close()
    second.close()
  })
  const originOf = async (): Promise<string> =>
    (await (await second.request('GET', '/v1/log/key')).text()).split('+')[0] ?? ''
  await cluster.untilHealthy()
  await client.append({ events: [{ subject: 'a', type: 'Before' }] })
  const origin = await originOf()

  await cluster.stopNode(1, 'SIGTERM')
  await client.append({ events: [{ subject: 'a', type: 'WithoutTheFirst' }] })
  const refused = await bench.run('craton-server', [
    ...(await cluster.argumentsOf(1)),
    '--force-recover',
  ])
  // It asks for two seconds, and one node that knows a leader is enough.
  t.regex(refused.stderr, /nodes (2 and 3|2|3) answer, so the cluster is not lost/)

  // Node 3 keeps running and hears of the recovery at once; node 1 when it starts.
  await cluster.stopNode(2, 'SIGKILL')
  await until(async () => (await cluster.status()).health === 'no-quorum')
  await cluster.startNode(2, ['--force-recover'])
  await second.append({ events: [{ subject: 'a', type: 'Alone' }] })
  const recovered = await originOf()
  t.true(recovered.startsWith(`${origin}/2/`), recovered)

  await cluster.startNode(1)
  t.is((await cluster.untilHealthy()).leader, 2)
  const first = new CratonClient({ endpoints: [cluster.endpoints[0] ?? ''] })
  const types = (await until(() => first.read())).map(({ type }) => type)
  t.true((await first.receipt(3)).includes(`— ${recovered} `))
  first.close()
  t.deepEqual(types, ['Before', 'WithoutTheFirst', 'craton.recovery', 'Alone'])
  const asideCount = async (id: number): Promise<number> =>
    (await readdir(cluster.directoryOf(id))).filter((name) => name.startsWith('damaged-')).length
  const third = cluster.client(t, 3)
  await until(async () => (await third.read()).at(-1)?.type === 'Alone')
  t.deepEqual([await asideCount(1), await asideCount(3)], [1, 1])

  // A node whose Raft log is deleted while it runs rejoins, too.
  await rm(path.join(cluster.directoryOf(3), 'wal/craton'), { recursive: true })
  await second.append({ events: [{ subject: 'a', type: 'Repaired' }] })
  await until(async () => (await asideCount(3)) === 2)
  await cluster.untilHealthy()
  await second.append({ events: [{ subject: 'a', type: 'Last' }] })
  await until(async () => (await third.read()).at(-1)?.type === 'Last')
})

import { readdir, rm } from 'node:fs/promises'
import test from 'ava'
import { CratonClient } from '../../index.js'
import { Cluster } from './cluster.js'
import { Bench } from './harness.js'

test('the majority is lost: one node goes on by force under a new origin, and the others join it [12 122]', async (t) => {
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

  await cluster.stop(1, 'SIGTERM')
  await client.append({ events: [{ subject: 'a', type: 'WithoutTheFirst' }] })
  const refused = await bench.run('craton-server', [
    ...(await cluster.argumentsOf(1)),
    '--force-recover',
  ])
  t.regex(refused.stderr, /nodes 2 and 3 answer/)

  await Promise.all([cluster.stop(2, 'SIGKILL'), cluster.stop(3, 'SIGKILL')])
  await cluster.startNode(2, ['--force-recover'])
  await second.append({ events: [{ subject: 'a', type: 'Alone' }] })
  t.is(await originOf(), `${origin}/2`)

  await Promise.all([cluster.startNode(1), cluster.startNode(3)])
  t.is((await cluster.untilHealthy()).leader, 2)
  const first = new CratonClient({ endpoints: [cluster.endpoints[0] ?? ''] })
  const types = (await first.read()).map(({ type }) => type)
  t.true((await first.receipt(3)).includes(`— ${origin}/2 `))
  first.close()
  t.deepEqual(types, ['Before', 'WithoutTheFirst', 'craton.recovery', 'Alone'])
  const aside = (await readdir(cluster.directoryOf(3))).filter((name) =>
    name.startsWith('damaged-'),
  )
  t.is(aside.length, 1)
})

test('a node whose disk is lost is replaced by an empty one with its number [121]', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench)
  const client = new CratonClient({ endpoints: cluster.endpoints })
  t.teardown(() => {
    client.close()
  })
  await cluster.untilHealthy()
  // The first one made the master key.
  for (const id of [3, 1]) {
    await client.append({ events: [{ subject: 'a', type: `Before${id}` }] })
    await cluster.stop(id, 'SIGKILL')
    await rm(cluster.directoryOf(id), { recursive: true })
    await client.append({ events: [{ subject: 'a', type: `Without${id}` }] })
    await cluster.startNode(id)
    await cluster.untilHealthy()
    const own = new CratonClient({ endpoints: [cluster.endpoints[id - 1] ?? ''] })
    const events = await own.read({ consistency: 'local' })
    own.close()
    t.deepEqual(
      events.slice(-2).map(({ type }) => type),
      [`Before${id}`, `Without${id}`],
    )
  }
})

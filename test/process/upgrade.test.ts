import test from 'ava'

import { Client } from '../../src/client.js'
import { DevCluster, untilOutput } from '../cluster/command.js'
import { SteadyLoad } from '../cluster/steady-load.js'
import type { Build } from '../releases/build.js'
import { previousRelease } from '../releases/previous.js'
import { currentBuild, ProgramCluster } from './lifecycle/cluster.js'
import { clustor } from './lifecycle/programs.js'

const founders = ['n1', 'n2', 'n3']
const release = previousRelease()

test('O01: nodes are upgraded, go back and are upgraded again under load, and no error reaches a caller', async (t) => {
  const cluster = await ProgramCluster.create(t, clustor)
  for (const name of founders) cluster.start(name, release)
  await cluster.untilSettled()
  const endpoints = founders.map((name) => cluster.endpoint(name))
  await using client = await Client.connect({ endpoints, requestTimeoutMs: 60_000 })
  const load = new SteadyLoad(client)
  t.teardown(() => load.end())

  for (const build of [currentBuild, release, currentBuild]) {
    t.deepEqual((await roll(cluster, build)).sort(), founders)
  }
  const [finalized] = await cluster.untilPrints('n1', 'upgrade finalize --json', /{"gates".*/)
  await load.end()

  t.deepEqual(load.errors, [])
  t.not(load.acknowledged.length, 0)
  t.deepEqual(await load.missing(), [])
  if (finalized === '{"gates":[]}') return
  // A gate that the release does not know is open.
  await cluster.stop('n1')
  cluster.start('n1', release)
  await cluster.process('n1').printed(/ERR_FORMAT_NEWER/, 'stderr')
})

/** Restarts the nodes that `clustor upgrade next` names. @returns them in that order. */
async function roll(cluster: ProgramCluster, build: Build): Promise<string[]> {
  const order: string[] = []
  while (order.length < founders.length) {
    const words = `upgrade next --to ${build.version} --timeout 1min`
    const [, name = ''] = await cluster.untilPrints('n1', words, /^restart (n\d)/)
    await cluster.kill(name, 'SIGTERM')
    cluster.start(name, build)
    await cluster.process(name).printed()
    order.push(name)
  }
  return order
}

test('clustor upgrade names the node that can be spared, and waits while none can', async (t) => {
  const cluster = await DevCluster.start()
  t.teardown(() => cluster.interrupt())
  const leader = cluster.ready.nodes[0]?.name ?? ''
  await cluster.run(['transfer', leader])

  await untilOutput(
    () => cluster.run(['upgrade', 'status']),
    /^ *node +version +leads/,
    /every node runs .+, and nothing is left to do\n$/,
  )

  const next = await cluster.run(['upgrade', 'next', '--to', '9.9.9'])
  t.regex(next.stdout, /^restart n\d with version 9\.9\.9: .*are up to date\n$/)
  await untilOutput(() => cluster.run(['upgrade', 'finalize', '--json']), /^{"gates":\[]}\n$/)

  // The report of a moment ago must not be reused.
  await cluster.run(['upgrade', 'status'])
  process.kill(cluster.ready.nodes[2]?.pid ?? 0, 'SIGKILL')
  const askNext = () => cluster.run(['upgrade', 'next', '--to', '9.9.9', '--timeout', '1s'])
  const late = await askNext()
  t.is(late.code, 3, late.stderr)
  // The first report may be about the election that the kill has caused.
  await untilOutput(askNext, /n3 does not answer/)
})

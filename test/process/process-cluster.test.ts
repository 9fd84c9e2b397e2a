import { existsSync } from 'node:fs'
import test from 'ava'

import type { Survivor } from '../../src/index.js'
import { ProcessCluster } from '../../src/testing.js'
import { clustor } from '../cluster/command.js'
import { StartedNodes } from '../cluster/started-nodes.js'

const names = ['n1', 'n2', 'n3'] as const
const idle = [process.execPath, '-e', 'console.error("idle"); setInterval(() => {}, 1_000)']

test('stop ends a node only when it has the writes that a majority acknowledged without it', async (t) => {
  const nodes = await StartedNodes.create(t)
  await nodes.found(names)
  await nodes.untilCaughtUp()
  nodes.signal('n3', 'SIGSTOP')
  const { version } = await nodes.ask(['n1', 'n2'], (client) =>
    client.keyValue('default').put('late', 'x'),
  )

  const stopped = nodes.stop('n3', 'SIGKILL')
  nodes.signal('n3', 'SIGCONT')
  await stopped

  const { stdout } = await clustor(['recover', 'compare', nodes.dataDir('n3'), '--json'])
  const logs = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Survivor)
  t.true(Number(logs.find(({ partition }) => partition === 'default')?.lastIndex) >= version)
})

test('a cluster ends with its test, and gives a failed one what its processes wrote', async (t) => {
  const [ends, logged]: [(() => Promise<void>)[], string[]] = [[], []]
  const owner = { passed: false, teardown: ends.push.bind(ends), log: logged.push.bind(logged) }
  const cluster = new ProcessCluster(await ProcessCluster.prepare({ owner }))
  await cluster.launch('n1', idle).printed(/idle/, 'stderr')

  for (const end of ends) await end()

  t.deepEqual(logged, ['n1: idle\n'])
  t.deepEqual(cluster.running, [])
  t.false(existsSync(cluster.directory))
  t.throws(() => cluster.launch('n2', idle), { code: 'ERR_CLOSED' })
})

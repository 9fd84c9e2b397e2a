import test from 'ava'

import { DevCluster } from '../cluster/command.js'

test('clustor upgrade names the node that can be spared, and waits while none can', async (t) => {
  const cluster = await DevCluster.start()
  t.teardown(() => cluster.interrupt())
  const leader = cluster.ready.nodes[0]?.name ?? ''
  await cluster.run(['transfer', leader])

  const status = await cluster.run(['upgrade', 'status'])
  t.regex(status.stdout, /^ *node +version +leads/)
  t.regex(status.stdout, /every node runs .+, and nothing is left to do\n$/)

  const next = await cluster.run(['upgrade', 'next', '--to', '9.9.9'])
  t.regex(next.stdout, /^restart n\d with version 9\.9\.9: .*are up to date\n$/)
  t.is((await cluster.run(['upgrade', 'finalize', '--json'])).stdout, '{"gates":[]}\n')

  // The report of a moment ago must not be reused.
  await cluster.run(['upgrade', 'status'])
  process.kill(cluster.ready.nodes[2]?.pid ?? 0, 'SIGKILL')
  const late = await cluster.run(['upgrade', 'next', '--to', '9.9.9', '--timeout', '1s'])
  t.is(late.code, 3, late.stderr)
  t.regex(late.stderr, /n3 does not answer/)
})

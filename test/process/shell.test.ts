import test from 'ava'

import { DevCluster } from '../cluster/command.js'

test('clustor shell runs one line after the other, each with the flags of the shell', async (t) => {
  const cluster = await DevCluster.start(['--nodes', '1'])
  t.teardown(() => cluster.interrupt())
  const input = 'put greeting "hello world"\nget greeting\nuse nowhere\nget greeting\nwrong\n'

  const { stdout, stderr, code } = await cluster.run(['shell'], { input })

  t.regex(stdout, /^greeting has version \d+\nhello world\n$/)
  t.regex(stderr, /there is no partition nowhere/)
  t.regex(stderr, /unknown command 'wrong'/)
  t.is(code, 2)
})

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import test from 'ava'
import { clustor, DevCluster, nothingLeft } from '../cluster/command.js'
import { patientVariables } from '../cluster/patient-elections.js'

test('a node that was started by hand counts as alive, and ends with the cluster', async (t) => {
  const cluster = await DevCluster.start()
  t.teardown(() => cluster.interrupt('SIGKILL'))
  const [first, second] = cluster.ready.nodes

  process.kill(first?.pid ?? 0, 'SIGKILL')
  const [, command = ''] = await cluster.note(/start it again: (.*)\n/)
  const [program = '', ...words] = command.split(' ')
  const env = { ...process.env, ...patientVariables }
  const byHand = spawn(program, words, { env, stdio: ['ignore', 'pipe', 'ignore'] })
  const ended = once(byHand, 'exit')
  await once(byHand.stdout, 'data')
  process.kill(second?.pid ?? 0, 'SIGKILL')
  await cluster.note(/node n2 ended[^]*start it again/)
  const { code } = await cluster.run(['put', 'a', 'two of three', '--timeout=90s'])
  const exitCode = await cluster.interrupt()

  t.is(code, 0)
  t.is(exitCode, 0)
  t.deepEqual(await ended, [0, null])
  await nothingLeft(cluster.ready)
})

test('dev --port lays its ports out from the given one, and fails if one is taken', async (t) => {
  const cluster = await DevCluster.start(['--nodes', '1'])
  t.teardown(() => cluster.interrupt())
  const { peer = '', client, admin = '' } = cluster.ready.nodes[0] ?? {}
  const port = Number(peer.split(':')[1])

  const second = await clustor(['dev', '--nodes', '1', '--port', String(port)])

  t.is(client, `127.0.0.1:${port + 10}`)
  t.true(admin.endsWith(`:${port + 20}`), admin)
  t.is(second.code, 1)
  t.regex(second.stderr, /EADDRINUSE/)
})

import test from 'ava'
import type { ExecutionContext } from 'ava'
import { LocalCluster, probePorts } from '../../src/service.js'
import { until } from '../../src/testing.js'

/** A cluster of one node that runs this script, and the lines and exits that it has reported. */
async function clusterOf(
  t: ExecutionContext,
  script: string,
): Promise<{ cluster: LocalCluster; events: string[] }> {
  const [port] = await probePorts([0])
  const events: string[] = []
  const cluster = new LocalCluster({
    nodes: [{ name: 'n1', args: ['-e', script], readyUrl: `http://127.0.0.1:${port}/` }],
    env: { PORT: String(port) },
    onLine: (name, line) => events.push(`${name}: ${line}`),
    onExit: (name, code, signal) => events.push(`${name} exited: ${code ?? signal}`),
  })
  t.teardown(() => cluster.stopAll())
  return { cluster, events }
}

const server = `
  process.stdin.resume().on('end', () => { console.error('stopping'); process.exit() })
  http.createServer((_, response) => response.end()).listen(process.env.PORT, '127.0.0.1')`

test('only an exit that nobody asked for is reported', async (t) => {
  const { cluster, events } = await clusterOf(t, server)
  cluster.startAll()
  await cluster.kill('n1')
  cluster.startAll()
  await cluster.ready()

  process.kill(Number(cluster.pidOf('n1')), 'SIGTERM')
  await until(() => events.length > 0)
  cluster.start('n1')
  await cluster.ready()
  await cluster.stopAll()

  t.deepEqual(events, ['n1 exited: SIGTERM'])
  t.is(cluster.pidOf('n1'), null)
})

test('a node that runs is not started twice', async (t) => {
  const { cluster } = await clusterOf(t, server)
  cluster.startAll()
  const pid = cluster.pidOf('n1')

  cluster.startAll()

  t.is(cluster.pidOf('n1'), pid)
})

test('waiting for a node that fails ends after its last line', async (t) => {
  const { cluster, events } = await clusterOf(t, 'console.error("no port"); process.exitCode = 3')
  cluster.startAll()

  await t.throwsAsync(cluster.ready(), { code: 'ERR_UNAVAILABLE', message: 'n1 ended with 3' })

  t.deepEqual(events, ['n1: no port', 'n1 exited: 3'])
})

import { once } from 'node:events'
import { readdir, readFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import test from 'ava'
import { portOf } from '../../address.js'
import { certificatesIn } from 'clustor/security'
import { signatureProblem } from '../../cluster/manifest-signature.js'
import { Cluster } from '../support/cluster.js'
import { eventually } from '../support/run.js'

test('an answer that is no feed, or a taken port, ends the boot with the name of the variable', async (t) => {
  const cluster = await Cluster.create(t, { count: 1 })

  const { code, stderr } = await cluster.run('n1', 'CEPTRA_CP_FEATURE_PATH=/healthz ceptra start')
  t.regex(stderr, /healthz is not a valid feature_manifest feed.*CEPTRA_CP_FEATURE_PATH/)
  t.is(code, 1)

  for (const [offset, name] of [
    [0, 'ADMIN'],
    [1, 'RAFT'],
    [11, 'RAFT'],
  ] as const) {
    const port = portOf(cluster.url()) + offset
    const squatter = createServer().listen(port, '127.0.0.1')
    await once(squatter, 'listening')
    const outcome = await cluster.run('n1', 'ceptra start')
    squatter.close()
    t.regex(outcome.stderr, new RegExp(`CEPTRA_${name}_BIND: 127.0.0.1:${port} .*EADDRINUSE`))
  }
})

test('a node is alive but not ready until its control plane answers, and keeps its files where the variables say', async (t) => {
  const cluster = await Cluster.create(t, { count: 2 })
  const [wal, snapshots] = [`${cluster.directory}/volume-1`, `${cluster.directory}/volume-2`]
  const env = {
    CEPTRA_CONTROL_PLANE_URL: cluster.url('n2'),
    CEPTRA_WAL_DIR: wal,
    CEPTRA_SNAPSHOT_DIR: snapshots,
  }
  const reasons = () =>
    cluster
      .client('n1')
      .state()
      .then(
        (state) => state.reasons.join(),
        () => '',
      )

  cluster.spawn('n1', { peers: ['n1'], env })
  await eventually(async () => (await reasons()) === 'placement_feed_stale')
  t.is((await fetch(`${cluster.url()}/healthz`)).status, 200)
  const probe = await fetch(`${cluster.url()}/readyz`)
  t.is(probe.status, 503)
  t.like(await probe.json(), { ready: false, threshold: 0.99, partitions: { p0: { ready: true } } })
  await cluster.startNodes(['n2'], { peers: [] })
  await cluster.ready('n1')

  await cluster.must(
    'n1',
    'clustor snapshot create --partition p0 --endpoints unix:$CEPTRA_DATA_DIR/admin.sock',
  )
  const filesIn = async (folder: string) => (await readdir(folder, { recursive: true })).join('\n')
  t.regex(await filesIn(wal), /^p0.*durability\.log$/m)
  t.regex(await filesIn(snapshots), /^p0.*manifest/m)
  t.notRegex(await filesIn(cluster.directory), /\.write_probe/)

  await cluster.kill('n2')
  await eventually(() => cluster.stderrOf('n1').includes('kind=feed_stale feed=placement'))
  await eventually(async () => (await reasons()) === 'placement_feed_stale')
  t.regex(
    await (await fetch(`${cluster.url()}/metrics`)).text(),
    /^clustor_feed_staleness_ms\{feed="placement"\} [3-9]\d{4}$/m,
  )
})

test('a node that waits for its peers says so, and ends at a signal', async (t) => {
  const cluster = await Cluster.create(t, { count: 2 })

  cluster.spawn('n1')
  await eventually(() => cluster.stderrOf('n1').includes('n2 did not'))

  t.is((await fetch(`${cluster.url()}/readyz`)).status, 503)
  t.is(await cluster.kill('n1', 'SIGINT'), 0)
})

test('the manifest of features is signed, and one from another authority ends the boot', async (t) => {
  const cluster = await Cluster.start(t, { count: 1 })
  const stranger = await Cluster.create(t, { count: 1 })
  const authorities = certificatesIn(await readFile(cluster.env()['CEPTRA_TLS_TRUST_BUNDLE'] ?? ''))

  const manifest = await cluster.client().get<object>('/features')

  t.is(signatureProblem(manifest, authorities), null)
  t.is(signatureProblem({ ...manifest, features: [] }, authorities), 'its signature is wrong')
  t.is(signatureProblem({ ...manifest, certificates: undefined }, authorities), 'it is not signed')
  const { stderr } = await stranger.run(
    'n1',
    `CEPTRA_CONTROL_PLANE_URL=${cluster.url()} ceptra start`,
  )
  t.regex(stderr, /its signer is not from CEPTRA_TLS_TRUST_BUNDLE/)
})

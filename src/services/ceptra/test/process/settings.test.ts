import { readdir, readFile, writeFile } from 'node:fs/promises'
import test from 'ava'
import { Cluster } from '../support/cluster.js'
import { failures, watchBundle } from '../support/logins.js'
import { blocksIn, readPage } from '../support/pages.js'
import { eventually } from '../support/run.js'

test('settings reach every partition and node, outlast a kill, and can be taken back', async (t) => {
  const cluster = await Cluster.start(t, { count: 2, env: { CEPTRA_PARTITIONS: '2' } })
  const client = cluster.client('n2')
  const [change = '', takeBack = ''] = blocksIn(readPage('docs/settings.md'))
  const windowOfP1 = async () => (await client.state()).partitions[1]?.dedupWindowMs
  const isPending = async () => (await client.state()).reasons.includes('restart_pending')
  await cluster.whole()
  await cluster.transfer('p0', 'n1')

  t.regex(await cluster.must('n2', change), /version 2: .*\(Reconfigure.*\nversion 3: .*\(Restart/)
  await eventually(async () => (await windowOfP1()) === 7_200_000 && isPending())
  t.like(await client.get('/readyz'), {
    partitions: { p0: { critical: true }, p1: { critical: false } },
  })
  await cluster.stop('n2', 'SIGKILL')
  await cluster.startNodes(['n2'])
  t.false(await isPending())

  t.regex(await cluster.must('n2', takeBack), /version 4: /)
  await eventually(async () => (await windowOfP1()) === 1_800_000 && isPending())
  await cluster.must('n2', 'ceptra digest')
  t.regex(
    (await cluster.run('n2', 'ceptra settings set dedup_window_ms=soon')).stderr,
    /must be a whole number/,
  )
})

test('a busy partition takes a checkpoint that a kill leaves whole, and a damaged backup is noticed', async (t) => {
  const cluster = await Cluster.create(t, { count: 1 })
  const client = cluster.client()
  const env = { CEPTRA_BACKUP_TO: `${cluster.directory}/backup` }
  const shippedManifest = async () =>
    (await readdir(env.CEPTRA_BACKUP_TO, { recursive: true }).catch(() => [])).find((name) =>
      /p0\/.*snapshots.*manifest.json$/.test(name),
    )
  await cluster.startNodes(['n1'], { env })
  await client.define(watchBundle())
  await client.post('/v1/settings', { checkpoint_interval_ms: 1_000 })

  for (let round = 0; round < 5; round++) await client.append(failures(1_000))
  await eventually(async () => ((await client.state()).partitions[0]?.eventsPerSecond ?? 0) > 0)
  await eventually(async () => (await shippedManifest()) !== undefined)
  await client.append(failures(1))
  await cluster.kill('n1')
  await cluster.startNodes(['n1'], { env })
  t.is(await cluster.taken(), 20_004)

  // The kill may have interrupted the upload of another snapshot, which has chunks but no manifest.
  const chunk = (await shippedManifest())?.replace('manifest.json', 'chunk-000000') ?? ''
  const file = `${env.CEPTRA_BACKUP_TO}/${chunk}`
  const intact = await readFile(file)
  // The leader lists the backup just after its start, and replaces a file that is short at that moment. So this never truncates.
  const overwrite = (bytes: Buffer) => writeFile(file, bytes, { flag: 'r+' })
  await overwrite(Buffer.alloc(intact.length, 'rot'))
  await client.post('/v1/settings', { backup_check_interval_ms: 1_000 })
  await eventually(async () => (await client.state()).reasons.includes('backup_damaged'))
  await overwrite(intact)
  await eventually(async () => !(await client.state()).reasons.includes('backup_damaged'))
  t.regex(cluster.stderrOf('n1'), /the backup cannot be restored: p0/)
})

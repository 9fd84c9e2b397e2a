import { copyFile, mkdir, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { restore } from '../../backup/restore.js'
import { verifyLog } from '../../store/verify.js'
import { LocalNode } from '../recovery/local-node.js'
import { Bench, data, startServer } from './harness.js'
import { s3ServerMissing, startS3Server } from './s3-server.js'

const events = [{ subject: 'a', type: 'Added' }]
const withS3 = s3ServerMissing === null ? test : test.skip

withS3(
  'segments are shipped to SeaweedFS, and a node serves the log that is restored from there (needs weed)',
  async (t) => {
    const s3 = await startS3Server()
    t.teardown(() => s3.stop())
    const bench = await Bench.create(t)
    const [directory, target] = [
      path.join(bench.directory, 'c'),
      path.join(bench.directory, 'new/c'),
    ]
    const { client, endpoint } = await startServer(t, bench, directory, {
      CRATON_STORAGE_SEGMENT_SIZE: '200KB',
    })
    await bench.run('craton-admin', [
      '-s',
      endpoint,
      'load',
      `${data}earthquakes.ndjson`,
      '--type',
      'Quake',
      '--stream',
      'net',
    ])
    const url = `s3://${s3.bucket}/production/?endpoint=${s3.endpoint}`
    const ship = ['stream', '--source', path.join(directory, 'log'), '--destination', url, '--once']

    const refused = await bench.run('craton-backup', ship, {
      ...s3.environment,
      AWS_SECRET_ACCESS_KEY: 'wrong',
    })
    const shipped = await bench.run('craton-backup', ship, s3.environment)
    const restored = await bench.run(
      'craton-restore',
      ['--source', url, '--data-dir', target],
      s3.environment,
    )

    t.regex(refused.stderr, /s3:\/\/backups\/.*\(forbidden\)/)
    t.regex(shipped.stdout, /^shipped positions 0 to 1706 in [2-9] segments\n$/, shipped.stderr)
    t.is(restored.code, 0, restored.stderr)
    await copyFile(path.join(directory, 'meta/master.key'), path.join(target, 'meta/master.key'))
    const { client: other } = await startServer(t, bench, target)
    t.deepEqual(await other.read({ limit: 1707 }), await client.read({ limit: 1707 }))
  },
)

test('a stream lacks no more than --max-lag, outlives a failed upload, and spares the backup of another log', async (t) => {
  const bench = await Bench.create(t)
  const inBench = (name: string): string => path.join(bench.directory, name)
  const ship = (node: string): string[] => [
    'stream',
    '--source',
    inBench(`${node}/log`),
    '--destination',
    inBench('backup'),
  ]
  const restoreInto = (node: string): string[] => [
    '--source',
    inBench('backup'),
    '--data-dir',
    inBench(node),
  ]
  for (const node of ['a', 'b'])
    await (await startServer(t, bench, inBench(node))).client.append({ events })
  await mkdir(inBench('backup'))
  await writeFile(inBench('backup/log'), 'in the way')

  const shipper = bench.background('craton-backup', [...ship('a'), '--max-lag', '1s'])
  await until(() => shipper.stderr.includes('trying again'))
  await rm(inBench('backup/log'))
  await until(() => shipper.stdout.includes('shipped positions 0 to 0 '))
  await shipper.kill('SIGINT')

  t.regex(
    (await bench.run('craton-backup', [...ship('b'), '--once'])).stderr,
    /this is another log/,
  )
  t.regex(
    (await bench.run('craton-restore', restoreInto('a'))).stderr,
    /a node runs on .*; stop it first/,
  )
  t.is((await bench.run('craton-restore', restoreInto('c'))).stderr, '')
  t.deepEqual(verifyLog(inBench('c')), verifyLog(inBench('a')))
})

test('a whole cluster goes back to a snapshot, and signs under a new origin', async (t) => {
  const bench = await Bench.create(t)
  const nodes = await LocalNode.startCluster(t, 3)
  const [first, , third] = nodes as [LocalNode, LocalNode, LocalNode]
  const source = path.join(first.folder, 'daily.tar.gz')
  const directory = ['--data-dir', first.directory]
  await first.client.append({ events })
  // A follower has applied an append only once it has been read there.
  await first.subjects()
  await bench.run('craton-backup', ['snapshot', ...directory, '--output', source])
  await first.client.append({ events: [{ subject: 'a', type: 'Mistake' }] })

  await Promise.all(nodes.map((node) => node.stop()))
  const { stdout, stderr } = await bench.run('craton-restore', ['--source', source, ...directory])
  for (const node of nodes.slice(1)) await restore({ source, dataDirectory: node.directory })
  await Promise.all(nodes.map((node) => node.start()))
  // What came from the backup is in no entry of the new log, and must reach an empty node all the same.
  await until(() => nodes.every(({ services }) => services.eraser.position >= 0))
  await third.stop()
  await rm(third.directory, { recursive: true })
  await third.start()

  t.regex(stdout, /No later erasure or revocation was found in .*node1/, stderr)
  for (const { client } of nodes) {
    t.deepEqual(
      (await until(() => client.read())).map(({ type }) => type),
      ['Added', 'craton.recovery'],
    )
    t.regex(await client.receipt(0), /— craton\/default\/\w+\/2\/1-\w{8} /)
  }
})

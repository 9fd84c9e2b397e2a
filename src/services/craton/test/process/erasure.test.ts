import { readFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { parseHead } from '../../core/record.js'
import { verifyReceipt } from '../../index.js'
import { verifyLog } from '../../store/verify.js'
import { filesWith } from '../campaign/disk.js'
import { Cluster, nodeIds } from './cluster.js'
import { Bench } from './harness.js'

const secret = 'Adelheid Zwiebelmeister'
const migration = `CREATE TABLE beds (bed int PRIMARY KEY, name text);
CREATE RULE beds AS ON INSERT TO events WHERE NEW.type = 'Admitted' DO ALSO
  INSERT INTO beds VALUES (1, NEW.data->>'name') ON CONFLICT (bed) DO UPDATE SET name = excluded.name`

test('an erased person is on no node, in no history and in no backup, not even behind a key; the receipt still holds', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench)
  const [client, directory] = [cluster.client(t, 1), cluster.directoryOf(1)]
  const admit = (subject: string, name: string): ReturnType<typeof client.append> =>
    client.append({ events: [{ subject, type: 'Admitted', data: { name } }] })
  const { receipt = '' } = await admit('patient-1', secret)
  await admit('patient-2', 'Other')
  await client.migrate('001', migration)
  const history = 'SELECT name FROM beds AS OF POSITION 0'
  // The first query of a tenant waits for its database to start.
  t.deepEqual((await until(() => client.sql(history))).rows, [[secret]])
  const [backup, daily] = [
    path.join(bench.directory, 'backup'),
    path.join(bench.directory, 'daily'),
  ]
  const stream = ['stream', '--source', path.join(directory, 'log'), '--destination', backup]
  await bench.run('craton-backup', [...stream, '--once'])
  await bench.run('craton-backup', [
    'snapshot',
    '--data-dir',
    directory,
    '--output',
    `${daily}.tar.gz`,
  ])
  const wrapped = await firstKeyOf(backup)
  await cluster.untilCaughtUp()
  const holders = new Set(
    filesWith(bench.directory, [wrapped]).map(
      (file) => path.relative(bench.directory, file).split('/')[0],
    ),
  )
  t.deepEqual([...holders].sort(), ['backup', 'daily.keys', 'node1', 'node2', 'node3'])
  const tablesKey = await readFile(path.join(directory, 'projections/tenant_001/key'))
  bench.background('craton-backup', stream)
  await cluster.stopNode(3, 'SIGTERM')

  const erasing = bench.background('craton-admin', [
    '-s',
    cluster.endpoints.join(),
    'erase',
    'patient-1',
    '--yes',
  ])
  await erasing.printed(/waiting: .*node 3 does not answer/, 'stderr')
  await until(() => filesWith(backup, [wrapped]).length === 0)
  await cluster.startNode(3)
  t.regex((await erasing.finish()).stdout, /no row of a projection changes/, erasing.stderr)
  await bench.run('craton-backup', ['forget', '--data-dir', directory, `${daily}.keys`])

  for (const bytes of [secret, 'patient-1', wrapped, tablesKey])
    t.deepEqual(filesWith(bench.directory, [bytes]), [])
  t.deepEqual((await client.sql(history)).rows, [])
  t.deepEqual(
    (await client.read()).map(({ subject }) => subject),
    ['patient-2', '$schema', '$erasures'],
  )
  await t.throwsAsync(admit('patient-1', secret), { code: 'erased' })
  const key = (await (await client.request('GET', '/v1/log/key')).text()).trim()
  t.like(verifyReceipt(receipt, key), { checkpoint: { size: 1 } })
  for (const id of nodeIds) t.like(verifyLog(cluster.directoryOf(id)), { ok: true, positions: 4 })
})

/** The wrapped key of the stream that the first record belongs to. */
async function firstKeyOf(backup: string): Promise<string> {
  const [head = ''] = (await readFile(path.join(backup, 'log/00000000.segment'), 'utf8')).split(
    '\n',
  )
  const keys = await readFile(path.join(backup, 'keys.ndjson'), 'utf8')
  return new RegExp(`${parseHead(head).stream}","([^"]+)`).exec(keys)?.[1] ?? ''
}

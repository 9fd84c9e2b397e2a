import { open } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { until } from 'clustor/testing'
import { verifyLog } from '../../store/verify.js'
import { Cluster } from './cluster.js'
import { Bench, data } from './harness.js'

test('a segment that rots on one of three nodes is taken from another one, while all go on', async (t) => {
  const bench = await Bench.create(t)
  const cluster = await Cluster.start(bench)
  const at = (id: number): string[] => ['-s', cluster.endpoints[id - 1] ?? '']
  const load = ['load', `${data}earthquakes.ndjson`, '--type', 'Quake', '--stream', 'net']
  t.is((await bench.run('craton-admin', [...at(1), ...load])).code, 0)
  // A read of node 2 sees what was written before, so its segments are there, too.
  const reader = cluster.client(t, 2)
  await until(() => reader.read({ limit: 1 }))

  const file = await open(path.join(cluster.directoryOf(2), 'log', '00000001.segment'), 'r+')
  await file.write('@', 5000)
  await file.close()
  t.false(verifyLog(cluster.directoryOf(2)).ok)

  const repaired = await bench.run('craton-admin', [...at(2), 'log', 'repair'])
  // The scrubber may have come first.
  t.regex(
    repaired.stdout,
    /^(REPAIRED: positions \d+ to \d+, segment 1\n)?17\d\d records checked\n$/,
  )
  t.is(repaired.code, 0, repaired.stderr)
  await cluster.stopNode(2, 'SIGTERM')
  t.true(verifyLog(cluster.directoryOf(2)).ok)
})

import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import test from 'ava'
import type { NodeStatus } from '../../server/cluster/status.js'
import { Bench, startServer } from './harness.js'

const event = { subject: 'a', type: 'Added' }

test('with sync_mode async an append is answered while the disk hangs, and log, status and metrics say so', async (t) => {
  const bench = await Bench.create(t)
  const hold = path.join(bench.directory, 'hold')
  const environment = {
    CLUSTOR_TEST_HOLD_SYNCS: hold,
    CRATON_STORAGE_SYNC_MODE: 'async',
    CRATON_LOG_LEVEL: 'warn',
  }
  const directory = path.join(bench.directory, 'c')
  const { client, server } = await startServer(t, bench, directory, environment)

  await writeFile(hold, '')
  const { position, receipt } = await client.append({ events: [event] })
  await rm(hold)
  t.is(receipt, undefined)
  t.is((await client.read()).at(-1)?.position, position)

  t.regex(server.stderr, /"WARN".*a power failure may lose the last ones/)
  t.is((await client.call<NodeStatus>('GET', '/v1/status')).sync_mode, 'async')
  const metrics = await (await client.request('GET', '/metrics')).text()
  t.regex(metrics, /^craton_answers_before_sync 1$/m)
})

test('with sync_mode fsync an append waits for the disk', async (t) => {
  const bench = await Bench.create(t)
  const hold = path.join(bench.directory, 'hold')
  const { client } = await startServer(t, bench, path.join(bench.directory, 'c'), {
    CLUSTOR_TEST_HOLD_SYNCS: hold,
  })
  await writeFile(hold, '')
  const appended = client.append({ events: [event] })
  t.is(await Promise.race([appended, setTimeout(500, 'waits')]), 'waits')
  await rm(hold)
  t.is(typeof (await appended).receipt, 'string')
})

import { spawnSync } from 'node:child_process'
import test from 'ava'
import { Cluster } from '../support/cluster.js'
import { failures, watchBundle } from '../support/logins.js'
import { eventually } from '../support/run.js'

const withPrlimit = spawnSync('prlimit', ['--version']).status === 0 ? test : test.skip

withPrlimit('a partition returns after an I/O error, with its state (needs prlimit)', async (t) => {
  const cluster = await Cluster.start(t, { count: 1, env: { CEPTRA_PARTITIONS: '1' } })
  const client = cluster.client('n1')
  const limitFiles = (bytes: string): void => {
    const pid = String(cluster.process('n1').child.pid)
    t.is(spawnSync('prlimit', ['--pid', pid, `--fsize=${bytes}:`]).status, 0)
  }
  const metrics = async (): Promise<string> => (await fetch(`${cluster.url()}/metrics`)).text()
  await client.define(watchBundle())
  await client.append(failures(9))

  // Every write to a file now fails with EFBIG.
  limitFiles('0')
  const during = client.append(failures(1, ['other'])).catch(() => undefined)
  await eventually(async () => /^clustor_replica_failures_total\{.*\} [1-9]/m.test(await metrics()))
  limitFiles('unlimited')

  await during
  await cluster.ready('n1')
  t.like(await client.append(failures(1)), { fired: 4 })
})

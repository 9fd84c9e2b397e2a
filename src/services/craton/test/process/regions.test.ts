import { spawnSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import test from 'ava'
import { CratonClient } from '../../index.js'
import { verifyLog } from '../../store/verify.js'
import { portPairs } from './cluster.js'
import { Bench } from './harness.js'

test('a tenant is made and kept in its own region, and the other one tells the way', async (t) => {
  const bench = await Bench.create(t)
  const [eu = 0, us = 0] = await portPairs(2)
  const start = async ([region, port]: [string, number]): Promise<void> => {
    const directory = path.join(bench.directory, region)
    await writeFile(
      `${directory}.toml`,
      `server = { cluster_name = "${region}", bind_address = "127.0.0.1:${port}", http_address = "127.0.0.1:${port + 1}", cluster_address = "127.0.0.1:0" }
       telemetry.metrics_address = "127.0.0.1:0"
       [directory]
       region = "${region}"
       regions = { eu = ["127.0.0.1:${eu}"], us = ["127.0.0.1:${us}"] }
       tenants.7 = "us"`,
    )
    await bench.start([
      '--config',
      `${directory}.toml`,
      '--data-dir',
      directory,
      '--log-level',
      'error',
    ])
  }
  await Promise.all(Object.entries({ eu, us }).map(start))
  const client = new CratonClient({ endpoints: [`http://127.0.0.1:${eu}`], tenant: 7 })

  await bench.run('craton-admin', [
    '-s',
    `127.0.0.1:${eu}`,
    'tenant',
    'create',
    '--id',
    '7',
    '--name',
    'shop',
  ])
  const { receipt = '' } = await client.append({ events: [{ subject: 'a', type: 'Added' }] })
  client.close()

  t.regex(receipt, /— craton\/us\//)
  t.deepEqual(
    ['eu', 'us'].map((region) => verifyLog(path.join(bench.directory, region)).positions),
    [0, 2],
  )
  const way = { region: 'us', endpoints: [`127.0.0.1:${us}`] }
  const ask = async (port: number, route: string): Promise<unknown> =>
    (await fetch(`http://127.0.0.1:${port}/v1/${route}`)).json()
  t.like(await ask(eu, 'tenants/7/events'), { status: 421, code: 'wrong_region', ...way })
  for (const port of [eu, us])
    t.like(await ask(port, 'directory/tenants/7'), { ...way, here: port === us })
  t.regex(
    spawnSync('psql', [`postgresql://127.0.0.1:${eu + 1}/7`, '-c', 'SELECT 1']).stderr.toString(),
    /lives in us/,
  )
})

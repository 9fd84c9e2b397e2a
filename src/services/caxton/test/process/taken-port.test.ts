import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import path from 'node:path'
import test from 'ava'
import { diskTmpdir } from 'clustor/service'
import { planCluster, startNodes } from '../../cli/dev-cluster.js'

test('a local cluster whose node cannot listen fails to start, instead of waiting', async (t) => {
  t.timeout(120_000)
  const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-test-'))
  const cluster = await planCluster(folder, 0)
  const other = createServer((socket) => socket.destroy())
  t.teardown(async () => {
    other.close()
    await cluster.stopAll()
    await rm(folder, { recursive: true, force: true })
  })
  other.listen(Number(new URL(cluster.node('node-1').api).port), '127.0.0.1')
  await once(other, 'listening')

  await t.throwsAsync(startNodes(cluster), { code: 'ERR_NOT_STARTED', message: /node-1 ended/ })
})

test('the ports of a local cluster differ, also if its API takes the usual peer ports', async (t) => {
  const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-test-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))

  const { nodes } = await planCluster(folder, 7946)

  const configs = nodes.map(({ name }) => readFileSync(path.join(folder, name, 'config.yaml')))
  t.is(new Set(configs.join('').match(/127\.0\.0\.1:\d+/g)).size, 9)
})

import { rm, writeFile } from 'node:fs/promises'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { until } from '../../src/testing.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { StartedNodes } from '../cluster/started-nodes.js'

const names = ['n1', 'n2', 'n3'] as const

interface LogLine {
  readonly message: string
  readonly fields: { readonly node: string; readonly index: number }
}

test('a slow write is one sentence that names the disk it waited for', async (t) => {
  const nodes = await StartedNodes.create(t, ['--cluster=c', '--log-format=json', '--slow-ms=1s'])
  // While this file exists, the disk of the node answers nothing.
  const holdOf = (name: string): string => nodes.path(`hold-${name}`)
  const started = names.map(async (name) => {
    const [admin = ''] = await freeAddresses(1)
    const environment = { CLUSTOR_TEST_HOLD_SYNCS: holdOf(name) }
    await nodes.start(name, names, [`--admin-listen=${admin}`], { environment })
    await until(async () => (await fetch(`http://${admin}/readyz`)).status === 200)
  })
  await Promise.all(started)
  await using client = await nodes.client(names)
  const store = client.keyValue('default')
  const first = await store.put('first', 'x')
  await nodes.untilCaughtUp()
  const leader = await nodes.leader()
  const followers: readonly string[] = names.filter((name) => name !== leader)

  await Promise.all(followers.map((name) => writeFile(holdOf(name), '')))
  const put = store.put('slow', 'x')
  await until(async () => (await nodes.status(leader)).lastIndex > first.version)
  await delay(1_500)
  await Promise.all(followers.map((name) => rm(holdOf(name))))
  const { version } = await put

  // On a busy machine the first write may have been slow too.
  const { message, fields } = await until(() =>
    nodes
      .stderrOf(leader)
      .split('\n')
      .filter((line) => line.includes('A write to default took'))
      .map((line) => JSON.parse(line) as LogLine)
      .find((line) => line.fields.index >= version),
  )
  t.regex(
    message,
    /^A write to default took \d+ ms, including \d+ ms waiting for the disk of n\d\.$/,
  )
  t.true(followers.includes(fields.node))
})

import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { until } from '../../src/testing.js'
import { Client } from '../../src/client.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { clustor } from '../cluster/command.js'
import { names, StartedNodes } from '../cluster/started-nodes.js'

const soon = { timeoutMs: 20_000 }

interface StartedNode {
  readonly name: string
  readonly admin: string
  readonly client: string
  /** While this file exists, the disk of the node answers nothing. */
  readonly hold: string
  /** What it has said on standard error. */
  readonly said: () => string[]
}

/** Processes of `clustor start` that form one cluster. */
async function startNodes(t: ExecutionContext, count: number): Promise<readonly StartedNode[]> {
  const nodes = await StartedNodes.create(t, ['--cluster=c', '--log-format=json', '--slow-ms=1s'])
  const among = names.slice(0, count)
  const started = among.map(async (name) => {
    const [admin = ''] = await freeAddresses(1)
    const hold = join(nodes.directory, `hold-${name}`)
    const environment = { CLUSTOR_TEST_HOLD_SYNCS: hold }
    await nodes.start(name, among, [`--admin-listen=${admin}`], { environment })
    await until(() => isReady(admin), soon)
    const said = (): string[] => nodes.process(name).stderr.split('\n')
    return { name, admin, hold, said, client: nodes.endpoint(name) }
  })
  return Promise.all(started)
}

const isReady = async (admin: string): Promise<boolean> => {
  const answer = await fetch(`http://${admin}/readyz`).catch(() => null)
  return answer?.status === 200
}

test('a slow write is one sentence that names the disk it waited for', async (t) => {
  const nodes = await startNodes(t, 3)
  const endpoints = nodes.map(({ client }) => client)
  await using client = await Client.connect({ endpoints })
  const store = client.keyValue('default')
  await store.put('first', 'x')
  const { stdout } = await clustor(['status', '--json', '--endpoints', endpoints.join(',')])
  const { leader } = JSON.parse(stdout) as { readonly leader: string }
  const leading = nodes.find(({ name }) => name === leader)
  const followers = nodes.filter(({ name }) => name !== leader)

  await Promise.all(followers.map(({ hold }) => writeFile(hold, '')))
  const put = store.put('slow', 'x')
  await delay(1_500)
  await Promise.all(followers.map(({ hold }) => rm(hold)))
  await put
  await until(() => leading?.said().some((line) => line.includes('A write to')) === true, soon)

  const line = leading?.said().find((each) => each.includes('A write to default took')) ?? '{}'
  const { message, fields } = JSON.parse(line) as { message: string; fields: { node: string } }
  t.regex(
    message,
    /^A write to default took \d+ ms, including \d+ ms waiting for the disk of n\d\.$/,
  )
  t.true(followers.some(({ name }) => name === fields.node))
})

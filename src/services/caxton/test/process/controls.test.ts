import { once } from 'node:events'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import test from 'ava'
import { diskTmpdir } from 'clustor/service'
import { planCluster, startNodes } from '../../cli/dev-cluster.js'
import { attempt, inPackage, until } from '../support/commands.js'
import type { Ran } from '../support/commands.js'

const folder = await mkdtemp(path.join(diskTmpdir(), 'caxton-controls-'))
// These tests kill any node, also the leader, and wait for the election.
const cluster = await planCluster(folder, 0, { electionTimeoutMs: 1_500 })
await startNodes(cluster)
const apis = new Map(cluster.nodes.map(({ name, api }) => [name, api]))
const calls: string[] = []
const witness = createServer(({ url = '' }, response) => {
  calls.push(url)
  response.end()
})
await once(witness.listen(0, '127.0.0.1'), 'listening')
const witnessHost = `127.0.0.1:${(witness.address() as AddressInfo).port}`

test.after.always(async () => {
  await cluster.stopAll()
  witness.close()
  await rm(folder, { recursive: true, force: true })
})

const caxton = (line: string, node = 'node-1'): Promise<Ran> =>
  attempt([process.execPath, inPackage('bin/caxton.js'), ...line.split(' ')], {
    CAXTON_SERVER: apis.get(node),
  })

async function api(node: string, route: string, body?: unknown): Promise<unknown> {
  const headers = { 'content-type': 'application/json' }
  const options = body === undefined ? {} : { method: 'POST', headers, body: JSON.stringify(body) }
  return (await fetch(`${apis.get(node)}${route}`, options)).json()
}

async function loseNode3(): Promise<void> {
  await cluster.kill('node-3')
  await until(() => api('node-1', '/v1/cluster'), /"leader":"node-[12]"/)
}

test.serial('deploying warns about an unset variable that has no default', async (t) => {
  const app = path.join(folder, 'app')
  await mkdir(app)
  await writeFile(
    path.join(app, 'call.js'),
    `export default async ({ content }, ctx) => {
      await ctx.fetch('http://${witnessHost}/' + content)
      return ctx.env
    }`,
  )
  const agent = `{ file: call.js, hosts: ['${witnessHost}'], env: { A: '\${UNSET_A}', B: '\${UNSET_B:-b}' } }`
  await writeFile(path.join(app, 'app.yaml'), `agents: { a: ${agent}, b: ${agent}, c: ${agent} }`)

  const { code, output } = await caxton(`agent deploy ${app}`)

  t.is(code, 0, output)
  t.deepEqual(output.match(/^warning: \S+/gm), ['warning: ${UNSET_A}'])
  t.like(await api('node-1', '/v1/ask', { receiver: 'a' }), { content: { A: '', B: 'b' } })
})

test.serial('every command that misses a node names it and exits with 1', async (t) => {
  await loseNode3()
  await until(() => api('node-1', '/v1/cluster/verify', {}), /"sound":false/)

  for (const line of [
    'cluster verify',
    'cluster verify --json',
    'cluster compare-state',
    'cluster performance',
    'cluster start',
    'cluster resolve-partition',
    'queue stats',
    'queue replay --outbox',
    'resources --json',
    'memory gc',
    'agent logs a',
    'agents slow',
    'security cert-status',
    `debug dump --output ${folder}/dump.tar.gz`,
  ]) {
    const { code, output } = await caxton(line)
    t.is(code, 1, line)
    t.regex(output, /node-3 +(start +)?does not answer/, line)
  }
})

test.serial('nodes that were down obey an emergency stop, and later its resume', async (t) => {
  const stopped = /stopped in an emergency/
  await api('node-1', '/v1/agents-suspend', { priority: 'critical' })
  for (const receiver of ['a', 'b', 'c'])
    await api('node-1', '/v1/messages', { receiver, content: receiver })
  await cluster.kill('node-2')
  calls.length = 0

  t.is((await caxton('emergency stop --all-agents')).code, 1)
  await startNodes(cluster)
  await until(() => api('node-2', '/v1/agents-resume', { priority: 'critical' }), /resumed/)
  for (const node of apis.keys()) await until(() => api(node, '/v1/cluster'), stopped)
  await until(() => api('node-2', '/v1/cluster/verify', {}), /"sound":true/)
  t.deepEqual(calls, [])

  await loseNode3()
  t.is((await caxton('emergency resume')).code, 1)
  await startNodes(cluster)
  await until(() => new Set(calls).size === 3)
  await until(async () => !stopped.test(JSON.stringify(await api('node-3', '/v1/cluster'))))
})

test.serial('an order that reached one node spreads through the log', async (t) => {
  await api('node-2', '/v1/peer/report', { name: 'emergency-stop', query: {} })

  await until(() => api('node-1', '/v1/cluster'), /stopped in an emergency/)

  t.is((await caxton('emergency resume')).code, 0)
  t.like(await api('node-1', '/v1/ask', { receiver: 'a' }), { performative: 'inform' })
})

test.serial('cluster stop exits with 1 when a node does not answer', async (t) => {
  await loseNode3()

  const { code, output } = await caxton('cluster stop --all')

  t.is(code, 1)
  t.regex(output, /node-2 +stop +on standby\nnode-3 +stop +node-3 does not answer/)
})

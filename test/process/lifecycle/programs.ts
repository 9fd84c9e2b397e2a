import { writeFile } from 'node:fs/promises'
import path from 'node:path'

import { Client } from '../../../src/client.js'
import { createAuthority, issueCertificate } from '../../../src/security.js'
import { until } from '../../../src/testing.js'
import { patientVariables } from '../../cluster/patient-elections.js'
import { addressOf, call } from './program.js'
import type { NodePlace, Program } from './program.js'

const connect = (node: NodePlace): Promise<Client> =>
  Client.connect({ endpoints: [addressOf(node)], requestTimeoutMs: 5_000 })

export const clustor: Program = {
  name: 'clustor',
  engineDirectory: '.',
  partition: 'default',
  launch: ({ name }, members) => {
    const table = members.map((each) => `${each.name}=${addressOf(each, 1)}/${addressOf(each)}`)
    const flags = `--members=${table.join()} --admin-listen=none --segment-bytes=1MiB`
    return {
      line: `clustor start --cluster=shop --node-id=${name} --data-dir=${name} ${flags}`,
      env: patientVariables,
    }
  },
  async write(node, key) {
    await using client = await connect(node)
    await client.keyValue('default').put(key, key)
  },
  async count(node) {
    await using client = await connect(node)
    const keys: string[] = []
    for await (const { key } of client.keyValue('default').scan()) keys.push(key)
    return keys.length
  },
  async force(survivor) {
    await survivor.run(`clustor recover force ${survivor.name} --yes`)
    survivor.start()
  },
}

export const craton: Program = {
  name: 'craton',
  engineDirectory: 'wal',
  partition: 'craton',
  launch: (node, members) => {
    const peers = members.filter(({ name }) => name !== node.name).map((each) => addressOf(each, 1))
    return {
      line: `craton-server --node-id ${node.number} --data-dir ${node.name} --bind ${addressOf(node)} --cluster-peers ${peers.join()}`,
      env: {
        CRATON_SERVER_CLUSTER_ADDRESS: addressOf(node, 1),
        CRATON_SERVER_HTTP_ADDRESS: addressOf(node, 2),
        CRATON_TELEMETRY_METRICS_ADDRESS: addressOf(node, 3),
        CRATON_CONSENSUS_ELECTION_TIMEOUT_MIN: '1s',
        CRATON_CONSENSUS_ELECTION_TIMEOUT_MAX: '1500ms',
      },
    }
  },
  async write(node, id) {
    await call(node, '/v1/tenants/1/events', { events: [{ subject: 'a', type: 'Added', id }] })
  },
  async count(node) {
    const route = '/v1/tenants/1/events?stream=a&limit=10000'
    const { events } = await call<{ events: { type: string }[] }>(node, route)
    return events.filter(({ type }) => type === 'Added').length
  },
  force(survivor) {
    survivor.start('--force-recover')
    return Promise.resolve()
  },
}

export const ceptra: Program = {
  name: 'ceptra',
  engineDirectory: '.',
  partition: 'p0',
  async prepare(directory, nodes) {
    const authority = path.join(directory, 'ca')
    await createAuthority(authority, { cluster: 'shop', days: 2 })
    for (const { name } of nodes) {
      await issueCertificate(authority, path.join(directory, `${name}-identity`), {
        identity: { cluster: 'shop', kind: 'node', name, tenant: null },
        hosts: ['127.0.0.1'],
        validMs: 86_400_000,
      })
    }
  },
  launch: (node, members, directory) => ({
    line: 'ceptra start',
    env: {
      CEPTRA_ADMIN_BIND: addressOf(node),
      CEPTRA_RAFT_BIND: addressOf(node, 1),
      CEPTRA_CONTROL_PLANE_URL: `http://${addressOf(node)}`,
      CEPTRA_PEER_RAFT_ADDRS: members.map((each) => `${each.name}=${addressOf(each, 1)}`).join(),
      CEPTRA_DATA_DIR: node.name,
      CEPTRA_TLS_IDENTITY_CERT: `${directory}/${node.name}-identity/cert.pem`,
      CEPTRA_TLS_IDENTITY_KEY: `${directory}/${node.name}-identity/key.pem`,
      CEPTRA_TLS_TRUST_BUNDLE: `${directory}/${node.name}-identity/ca.pem`,
    },
  }),
  async write(node, id) {
    await call(node, '/append', [{ id }])
  },
  async count(node) {
    const { partitions } = await call<{ partitions: { taken: number }[] }>(node, '/v1/state')
    if (partitions.length === 0) throw new Error(`${node.name} has not opened its partitions`)
    return partitions.reduce((sum, { taken }) => sum + taken, 0)
  },
  async force(survivor) {
    survivor.start()
    await until(() => call(survivor, '/admin/force-recovery', {}))
  },
}

const counter = `export default ({ content }, ctx) => {
  ctx.state.set('total', (ctx.state.get('total') ?? 0) + content)
  return ctx.state.get('total')
}`

async function askCounter(node: NodePlace, message: object): Promise<number> {
  const { agents } = await call<{ agents: unknown[] }>(node, '/v1/agents')
  if (agents.length === 0)
    await call(node, '/v1/agents', { agents: [{ name: 'counter', code: btoa(counter) }] })
  const question = { receiver: 'counter', timeout_ms: 5_000, ...message }
  return (await call<{ content: number }>(node, '/v1/ask', question)).content
}

export const caxton: Program = {
  name: 'caxton',
  engineDirectory: 'raft',
  partition: 'caxton',
  async prepare(directory, nodes) {
    const founders = nodes.slice(0, 3)
    const members = Object.fromEntries(
      founders.map((each) => [each.name, { api: addressOf(each), cluster: addressOf(each, 1) }]),
    )
    for (const node of nodes) {
      const found = founders.includes(node)
        ? { members }
        : { seeds: founders.map((each) => addressOf(each, 1)) }
      const settings = {
        node: { id: node.name, data_dir: node.name, workers: 1 },
        api: { listen: addressOf(node) },
        metrics: { listen: addressOf(node, 2) },
        coordination: { cluster: { bind_addr: addressOf(node, 1), ...found } },
      }
      await writeFile(path.join(directory, `${node.name}.yaml`), JSON.stringify(settings))
    }
  },
  launch: ({ name }) => ({ line: `caxton server start --config ${name}.yaml` }),
  async write(node, id) {
    await askCounter(node, { message_id: id, content: 1 })
  },
  count: (node) => askCounter(node, { content: 0 }),
  async force(survivor) {
    await survivor.run(`caxton server force-recover --config ${survivor.name}.yaml --yes`)
    survivor.start()
  },
}

/** How to start each of the four programs as one node with certificates, and a route for each role. */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import type { TlsSettings } from '../../src/security.js'
import { packageRoot } from '../house/project.js'

export const roles = ['observer', 'client', 'operator', 'admin'] as const
export type Role = (typeof roles)[number]

interface Place {
  /** The working directory; the node's data is in its folder `data`. */
  readonly directory: string
  readonly files: TlsSettings
  /** Four free ports, of which the first is for the API. */
  readonly ports: readonly number[]
  readonly rules: string
}

export interface Program {
  readonly name: string
  readonly cluster: string
  readonly node: string
  /** The engine's directory within `data`. */
  readonly engineDirectory: string
  /** How many of the ports speak TLS; the last of the four is for other nodes. */
  readonly tlsPortCount: number
  /** `METHOD /path` by the least role that may call it. The operator's route is audited. */
  readonly routes: Readonly<Record<Role, readonly string[]>>
  launch(place: Place): { readonly command: string[]; readonly env?: NodeJS.ProcessEnv }
}

const node = (file: string): string[] => [process.execPath, path.join(packageRoot, file)]

export const clustor: Program = {
  ...{ name: 'clustor', cluster: 'shop', node: 'n1', engineDirectory: '.', tlsPortCount: 2 },
  routes: {
    observer: ['GET /v1/status'],
    client: [],
    operator: ['POST /v1/partitions/default:snapshot'],
    admin: ['GET /v1/audit'],
  },
  launch: ({ files, ports: [api, client, , peers] }) => ({
    command: [
      ...node('dist/src/cli/main.js'),
      ...`start --cluster shop --node-id n1 --data-dir data --admin-listen 0.0.0.0:${api}`.split(
        ' ',
      ),
      ...['--listen', `127.0.0.1:${peers}`, '--client-listen', `127.0.0.1:${client}`],
      ...['--identity', path.dirname(files.certFile)],
    ],
  }),
}

export const ceptra: Program = {
  ...{ name: 'ceptra', cluster: 'shop', node: 'n1', engineDirectory: '.', tlsPortCount: 1 },
  routes: {
    observer: ['GET /v1/definitions'],
    client: ['POST /append'],
    operator: ['POST /v1/abort'],
    admin: ['GET /admin/logs'],
  },
  launch: ({ files, ports: [api, , , peers] }) => ({
    command: [...node('src/services/ceptra/bin/ceptra.js'), 'start', '--role', 'standalone'],
    env: {
      CEPTRA_ADMIN_BIND: `0.0.0.0:${api}`,
      CEPTRA_ADVERTISE_HOST: '127.0.0.1',
      CEPTRA_RAFT_BIND: `127.0.0.1:${peers}`,
      CEPTRA_DATA_DIR: 'data',
      CEPTRA_TLS_IDENTITY_CERT: files.certFile,
      CEPTRA_TLS_IDENTITY_KEY: files.keyFile,
      CEPTRA_TLS_TRUST_BUNDLE: files.caFile,
    },
  }),
}

export const craton: Program = {
  ...{ name: 'craton', cluster: 'default', node: 'n1', engineDirectory: 'wal', tlsPortCount: 3 },
  routes: {
    observer: ['GET /v1/tenants/1/events?limit=1'],
    client: ['POST /v1/tenants/1/events'],
    operator: ['POST /v1/log/repair'],
    admin: ['GET /v1/master-key', 'DELETE /v1/tenants/1/streams/secret-name'],
  },
  launch: ({ files, rules, ports: [api, front, metrics, peers] }) => ({
    command: [...node('src/services/craton/bin/craton-server.mjs'), '--data-dir', 'data'],
    env: {
      CRATON_SERVER_BIND_ADDRESS: `127.0.0.1:${api}`,
      CRATON_SERVER_HTTP_ADDRESS: `127.0.0.1:${front}`,
      CRATON_TELEMETRY_METRICS_ADDRESS: `127.0.0.1:${metrics}`,
      CRATON_SERVER_CLUSTER_ADDRESS: `127.0.0.1:${peers}`,
      CRATON_SECURITY_TLS_CERT: files.certFile,
      CRATON_SECURITY_TLS_KEY: files.keyFile,
      CRATON_SECURITY_TLS_CA: files.caFile,
      CRATON_AUTH_MODE: 'api-key',
      CRATON_AUTH_RULES: rules,
    },
  }),
}

export const caxton: Program = {
  ...{
    name: 'caxton',
    cluster: 'caxton',
    node: 'node-1',
    engineDirectory: 'raft',
    tlsPortCount: 2,
  },
  routes: {
    observer: ['GET /v1/agents'],
    client: ['POST /v1/messages', 'POST /mcp', 'GET /a2a/x/.well-known/agent-card.json'],
    operator: ['POST /v1/emergency/resume'],
    admin: ['GET /v1/config', 'DELETE /v1/agents/x', 'POST /v1/peer/ping'],
  },
  launch: ({ directory, files, rules, ports: [api, metrics, , peers] }) => {
    const { caFile, certFile, keyFile } = files
    const mtls = { enabled: true, ca_cert: caFile, node_cert: certFile, node_key: keyFile }
    const config = {
      node: { id: 'node-1', data_dir: 'data', workers: 1 },
      api: { listen: `127.0.0.1:${api}` },
      metrics: { listen: `127.0.0.1:${metrics}` },
      coordination: { cluster: { bind_addr: `127.0.0.1:${peers}` } },
      security: { cluster: { mtls }, api: { rules, keys: ['the-key'] } },
    }
    writeFileSync(path.join(directory, 'config.yaml'), JSON.stringify(config))
    const words = ['server', 'start', '--bootstrap', '--config', 'config.yaml']
    return { command: [...node('src/services/caxton/bin/caxton.js'), ...words] }
  },
}

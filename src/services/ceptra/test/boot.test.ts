import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'ava'
import { optionsOf } from '../boot/boot.js'
import { readSettings } from '../boot/environment.js'
import { preflight } from '../boot/preflight.js'
import { createIdentities } from './support/identities.js'
import { freePort } from './support/run.js'

type Environment = Record<string, string>

const folder = await mkdtemp(path.join(tmpdir(), 'ceptra-settings-'))
const issue = await createIdentities(folder)
const own = await issue('node', 'n1')
const other = await issue('node', 'n2', ['shop.example'])
const stranger = await (await createIdentities(`${folder}/elsewhere`))('node', 'n1')
await writeFile(`${folder}/empty`, '')
test.after.always(() => rm(folder, { recursive: true, force: true, maxRetries: 5 }))

const right: Environment = {
  CEPTRA_DATA_DIR: `${folder}/data`,
  CEPTRA_CONTROL_PLANE_URL: 'http://127.0.0.1:26020',
  CEPTRA_TLS_IDENTITY_CERT: `${own}/cert.pem`,
  CEPTRA_TLS_IDENTITY_KEY: `${own}/key.pem`,
  CEPTRA_TLS_TRUST_BUNDLE: `${own}/ca.pem`,
}

const check = (environment: Environment): ReturnType<typeof preflight> =>
  preflight(readSettings(environment, { standalone: false }))

/** What is changed, and what the message must name. */
const mistakes: readonly (readonly [string, Partial<Environment>, RegExp])[] = [
  ['no certificate', { CEPTRA_TLS_IDENTITY_CERT: '' }, /CEPTRA_TLS_IDENTITY_CERT is missing/],
  ['no key', { CEPTRA_TLS_IDENTITY_KEY: ' ' }, /CEPTRA_TLS_IDENTITY_KEY is missing/],
  ['no authorities', { CEPTRA_TLS_TRUST_BUNDLE: '' }, /CEPTRA_TLS_TRUST_BUNDLE is missing/],
  [
    'a certificate that is not there',
    { CEPTRA_TLS_IDENTITY_CERT: '/none' },
    /CERT: \/none does not exist/,
  ],
  ['a key that is a folder', { CEPTRA_TLS_IDENTITY_KEY: '/tmp' }, /KEY: \/tmp is not a file/],
  ['an empty bundle', { CEPTRA_TLS_TRUST_BUNDLE: `${folder}/empty` }, /BUNDLE: .*\/empty is empty/],
  [
    'the key of somebody else',
    { CEPTRA_TLS_IDENTITY_KEY: `${other}/key.pem` },
    /KEY.*is not the key/,
  ],
  [
    'another identity',
    { CEPTRA_NODE_SPIFFE: 'spiffe://shop/node/n7' },
    /not for spiffe:\/\/shop\/node\/n7/,
  ],
  ['an identity that is none', { CEPTRA_NODE_SPIFFE: 'n1' }, /CEPTRA_NODE_SPIFFE must be spiffe:/],
  [
    'a host that the certificate lacks',
    { CEPTRA_ADVERTISE_HOST: 'ceptra.example' },
    /CEPTRA_ADVERTISE_HOST/,
  ],
  [
    'an address that is none',
    { CEPTRA_ADMIN_BIND: 'here' },
    /CEPTRA_ADMIN_BIND must be host:port; it is "here"/,
  ],
  [
    'one address for both',
    { CEPTRA_RAFT_BIND: '127.0.0.1:1', CEPTRA_ADMIN_BIND: '127.0.0.1:1' },
    /CEPTRA_RAFT_BIND must differ/,
  ],
  ['no control plane', { CEPTRA_CONTROL_PLANE_URL: '' }, /CEPTRA_CONTROL_PLANE_URL is missing/],
  [
    'a control plane that is no URL',
    { CEPTRA_CONTROL_PLANE_URL: 'cp' },
    /CEPTRA_CONTROL_PLANE_URL must begin/,
  ],
  [
    'a path without a slash',
    { CEPTRA_CP_ROUTING_PATH: 'routing' },
    /CEPTRA_CP_ROUTING_PATH must begin with \//,
  ],
  [
    'no time for calls',
    { CEPTRA_RAFT_CLIENT_TIMEOUT_MS: '0' },
    /CEPTRA_RAFT_CLIENT_TIMEOUT_MS must be/,
  ],
  [
    'no attempts',
    { CEPTRA_RAFT_CLIENT_RETRY_ATTEMPTS: 'x' },
    /CEPTRA_RAFT_CLIENT_RETRY_ATTEMPTS must be/,
  ],
  ['no pause', { CEPTRA_RAFT_CLIENT_BACKOFF_MS: '-1' }, /CEPTRA_RAFT_CLIENT_BACKOFF_MS must be/],
  [
    'an election timeout in seconds',
    { CEPTRA_ELECTION_TIMEOUT_MS: '3' },
    /CEPTRA_ELECTION_TIMEOUT_MS must be a whole number from 200 to 5000/,
  ],
  ['a peer that is none', { CEPTRA_PEER_RAFT_ADDRS: 'n2' }, /CEPTRA_PEER_RAFT_ADDRS must be/],
  [
    'a data directory that is a file',
    { CEPTRA_DATA_DIR: `${folder}/empty` },
    /CEPTRA_DATA_DIR: .* cannot be written/,
  ],
  [
    'a log directory that is a file',
    { CEPTRA_WAL_DIR: `${folder}/empty` },
    /CEPTRA_WAL_DIR: .* cannot be written/,
  ],
  [
    'a snapshot directory that is a file',
    { CEPTRA_SNAPSHOT_DIR: `${folder}/empty` },
    /CEPTRA_SNAPSHOT_DIR: /,
  ],
  [
    'another authority',
    { CEPTRA_TLS_TRUST_BUNDLE: `${stranger}/ca.pem` },
    /BUNDLE: .* lacks the authority/,
  ],
  ['the name of another node', { CEPTRA_NODE_ID: 'n2' }, /CEPTRA_NODE_ID: n2 is not n1/],
  ['a name that is none', { CEPTRA_NODE_ID: 'node one' }, /CEPTRA_NODE_ID must be/],
  ['no partitions', { CEPTRA_PARTITIONS: '0' }, /CEPTRA_PARTITIONS must be/],
  ['the former stub', { CEPTRA_STUB_RUNTIME: '1' }, /CEPTRA_STUB_RUNTIME means nothing any more/],
]

test('the settings of the runbook are enough, and its defaults hold', async (t) => {
  const settings = readSettings(right, { standalone: false })

  t.is(settings.adminBind, '127.0.0.1:26020')
  t.is(settings.raftBind, '127.0.0.1:26021')
  t.is(settings.advertiseHost, '127.0.0.1')
  t.is(settings.walDir, `${folder}/data/wal`)
  t.is(settings.snapshotDir, `${folder}/data/snapshots`)
  t.deepEqual(settings.feeds?.paths, {
    placement: '/routing',
    feature_manifest: '/features',
    warmup: '/warmup',
    activation_barrier: '/activation',
  })
  t.deepEqual(await preflight(settings), { cluster: 'shop', nodeId: 'n1' })
})

test('the variables of Raft become options of the engine', async (t) => {
  const port = await freePort()
  const environment = {
    ...right,
    CEPTRA_ADMIN_BIND: `127.0.0.1:${port}`,
    CEPTRA_RAFT_BIND: `127.0.0.1:${port + 1}`,
    CEPTRA_RAFT_CLIENT_RETRY_ATTEMPTS: '7',
    CEPTRA_ELECTION_TIMEOUT_MS: '3000',
  }

  const { node } = await optionsOf(environment, { standalone: false })

  t.like(node, { connectTimeoutMs: 5_000, unreachableFailures: 7, reconnectMsMin: 50 })
  t.like(node, { electionTimeoutMsMin: 3_000, electionTimeoutMsMax: 4_500, loopStallMsMax: 3_000 })
  t.deepEqual(readSettings(right, { standalone: false }).elections, {
    electionTimeoutMsMin: 500,
    electionTimeoutMsMax: 1_000,
    loopStallMsMax: 1_000,
  })
})

for (const [name, change, message] of mistakes) {
  test(`a boot with ${name} ends with a message that names it`, async (t) => {
    await t.throwsAsync(async () => check({ ...right, ...(change as Environment) }), { message })
  })
}

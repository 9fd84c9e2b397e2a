import path from 'node:path'
import { hostOf, isHttpUrl, portOf } from '../address.js'
import { feedNames, pathVariables } from '../cluster/feed-schemas.js'
import type { FeedSource } from '../cluster/feeds.js'
import { CeptraError } from '../errors.js'

/** Every variable of a node, once: what it is for, and its default. docs/operational_runbook.md repeats the table; a test compares them. */
export const variables = {
  CEPTRA_ADMIN_BIND: { default: '127.0.0.1:26020', help: 'HTTP listen address' },
  CEPTRA_RAFT_BIND: { default: '127.0.0.1:26021', help: 'listen address for other nodes' },
  CEPTRA_ADVERTISE_HOST: {
    default: 'the bind host',
    help: 'the host in the certificate, at which others reach the node',
  },
  CEPTRA_CONTROL_PLANE_URL: {
    default: 'required',
    help: 'any node of the cluster; not needed with --role=standalone',
  },
  CEPTRA_CP_ROUTING_PATH: { default: '/routing', help: 'path of the placement feed' },
  CEPTRA_CP_FEATURE_PATH: { default: '/features', help: 'path of the feature feed' },
  CEPTRA_CP_WARMUP_PATH: { default: '/warmup', help: 'path of the warm-up feed' },
  CEPTRA_CP_ACTIVATION_PATH: { default: '/activation', help: 'path of the activation feed' },
  CEPTRA_TLS_IDENTITY_CERT: { default: 'required', help: 'the certificate of the node, PEM' },
  CEPTRA_TLS_IDENTITY_KEY: { default: 'required', help: 'its private key, PEM' },
  CEPTRA_TLS_TRUST_BUNDLE: {
    default: 'required',
    help: 'trusted CA certificates, PEM',
  },
  CEPTRA_NODE_SPIFFE: {
    default: 'that of the certificate',
    help: 'the identity that the certificate must have',
  },
  CEPTRA_DATA_DIR: { default: 'target/ceptra-clustor', help: 'data directory' },
  CEPTRA_WAL_DIR: { default: '${CEPTRA_DATA_DIR}/wal', help: 'directory for logs' },
  CEPTRA_SNAPSHOT_DIR: { default: '${CEPTRA_DATA_DIR}/snapshots', help: 'directory for snapshots' },
  CEPTRA_SECRETS_DIR: {
    default: '${CEPTRA_DATA_DIR}/secrets',
    help: 'directory with the files that sinks name',
  },
  CEPTRA_BACKUP_TO: {
    default: 'none',
    help: 'where the log is shipped: a directory, or s3://bucket/prefix',
  },
  CEPTRA_RAFT_CLIENT_TIMEOUT_MS: {
    default: '5000',
    help: 'timeout for connecting to another node',
  },
  CEPTRA_RAFT_CLIENT_RETRY_ATTEMPTS: {
    default: '3',
    help: 'consecutive failures before a node is reported unreachable',
  },
  CEPTRA_RAFT_CLIENT_BACKOFF_MS: { default: '50', help: 'initial delay before reconnecting' },
  CEPTRA_ELECTION_TIMEOUT_MS: {
    default: '500',
    help: 'silence of a leader after which the others may elect a new one',
  },
  CEPTRA_NODE_ID: {
    default: 'the name in the certificate, else the advertised host',
    help: 'permanent name of the node',
  },
  CEPTRA_PEER_RAFT_ADDRS: {
    default: 'none',
    help: 'the other nodes as id=host:port, separated by commas',
  },
  CEPTRA_PARTITIONS: {
    default: '1',
    help: 'number of partitions; equal on all nodes, and fixed at creation',
  },
} as const
export type VariableName = keyof typeof variables

type Environment = Readonly<Record<string, string | undefined>>

/** The options of the engine that follow from CEPTRA_ELECTION_TIMEOUT_MS. */
export interface Elections {
  readonly electionTimeoutMsMin: number
  readonly electionTimeoutMsMax: number
  readonly loopStallMsMax: number
}

/** The settings of a node, checked. Files and directories are looked at next. */
export interface Settings {
  readonly adminBind: string
  readonly raftBind: string
  readonly advertiseHost: string
  /** Null for a node that is its own control plane. */
  readonly feeds: FeedSource | null
  readonly tls: { readonly certFile: string; readonly keyFile: string; readonly caFile: string }
  readonly spiffe: string | null
  readonly dataDir: string
  readonly walDir: string
  readonly snapshotDir: string
  readonly secretsDir: string
  readonly backupTo: string | null
  readonly raftClient: {
    readonly timeoutMs: number
    readonly attempts: number
    readonly backoffMs: number
  }
  readonly elections: Elections
  readonly nodeId: string | null
  readonly partitionCount: number
  /** Raft addresses by node; this one may be among them. */
  readonly peers: Readonly<Record<string, string>>
}

/** Reads the variables of a node.
 *  @throws ERR_SETTING that names the variable, its value and what it should be; the first one in the order of the runbook. */
export function readSettings(
  environment: Environment,
  { standalone }: { standalone: boolean },
): Settings {
  const read = new Reader(environment)
  refuseFormer(environment)
  const tls = {
    certFile: read.required('CEPTRA_TLS_IDENTITY_CERT'),
    keyFile: read.required('CEPTRA_TLS_IDENTITY_KEY'),
    caFile: read.required('CEPTRA_TLS_TRUST_BUNDLE'),
  }
  const adminBind = read.address('CEPTRA_ADMIN_BIND')
  const raftBind = read.address('CEPTRA_RAFT_BIND')
  if (adminBind === raftBind) {
    throw read.refusal('CEPTRA_RAFT_BIND', 'must differ from CEPTRA_ADMIN_BIND')
  }
  const feeds = standalone ? null : readFeeds(read)
  const raftClient = {
    timeoutMs: read.count('CEPTRA_RAFT_CLIENT_TIMEOUT_MS', 50, 60_000),
    attempts: read.count('CEPTRA_RAFT_CLIENT_RETRY_ATTEMPTS', 1, 100),
    backoffMs: read.count('CEPTRA_RAFT_CLIENT_BACKOFF_MS', 1, 60_000),
  }
  const dataDir = path.resolve(read.text('CEPTRA_DATA_DIR'))
  const advertiseHost = read.optional('CEPTRA_ADVERTISE_HOST') ?? hostOf(adminBind)
  const nodeId = read.optional('CEPTRA_NODE_ID') ?? null
  if (nodeId !== null && !namePattern.test(nodeId)) {
    throw read.refusal(
      'CEPTRA_NODE_ID',
      'must be up to 63 letters, digits, dots, dashes or underscores',
    )
  }
  const peers = readPeers(read)
  if (standalone && Object.keys(peers).some((name) => name !== nodeId)) {
    throw read.refusal('CEPTRA_PEER_RAFT_ADDRS', 'must name no other node with --role=standalone')
  }
  return {
    adminBind,
    raftBind,
    advertiseHost,
    feeds,
    tls,
    spiffe: readSpiffe(read),
    dataDir,
    walDir: path.resolve(read.optional('CEPTRA_WAL_DIR') ?? path.join(dataDir, 'wal')),
    snapshotDir: path.resolve(
      read.optional('CEPTRA_SNAPSHOT_DIR') ?? path.join(dataDir, 'snapshots'),
    ),
    secretsDir: path.resolve(read.optional('CEPTRA_SECRETS_DIR') ?? path.join(dataDir, 'secrets')),
    backupTo: read.optional('CEPTRA_BACKUP_TO') ?? null,
    raftClient,
    elections: readElections(environment),
    nodeId,
    partitionCount: read.count('CEPTRA_PARTITIONS', 1, partitionsMax),
    peers,
  }
}

/** The default is longer than the engine's, because busy engines leave the thread of Raft waiting for a core now and then.
 *  The upper limit keeps an election within the ten seconds for which a client repeats a request.
 *  @throws ERR_SETTING */
export function readElections(environment: Environment): Elections {
  const timeoutMs = new Reader(environment).count('CEPTRA_ELECTION_TIMEOUT_MS', 200, 5_000)
  return {
    electionTimeoutMsMin: timeoutMs,
    electionTimeoutMsMax: timeoutMs + Math.max(500, Math.ceil(timeoutMs / 2)),
    // Otherwise a leader would step down after a stall that its followers tolerate.
    loopStallMsMax: Math.max(1_000, timeoutMs),
  }
}

/** Clients of the log, such as the command `clustor`, have the tenth port after that of the nodes. */
export const clientAddressOf = (raft: string): string => `${hostOf(raft)}:${portOf(raft) + 10}`

/** Each has a thread on every node. */
export const partitionsMax = 64

const namePattern = /^[A-Za-z0-9][\w.-]{0,62}$/

class Reader {
  readonly #environment: Environment

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Blank is as good as unset. */
  optional(name: VariableName): string | undefined {
    const value = this.#environment[name]?.trim()
    return value === '' ? undefined : value
  }

  text(name: VariableName): string {
    return this.optional(name) ?? variables[name].default
  }

  required(name: VariableName): string {
    const value = this.optional(name)
    if (value !== undefined) return value
    const hint = 'for a try on this machine, `ceptra dev` needs no settings'
    throw new CeptraError('ERR_SETTING', `${name} is missing: ${variables[name].help}; ${hint}`)
  }

  address(name: VariableName): string {
    const value = this.text(name)
    const [, host, port] = /^(\[[^\]]+\]|[^:\s]+):(\d+)$/.exec(value) ?? []
    if (host === undefined || Number(port) < 1 || Number(port) > 65_535)
      throw this.refusal(name, 'must be host:port')
    return value
  }

  count(name: VariableName, least: number, most: number): number {
    const value = Number(this.text(name))
    if (Number.isSafeInteger(value) && value >= least && value <= most) return value
    throw this.refusal(name, `must be a whole number from ${least} to ${most}`)
  }

  refusal(name: VariableName, rule: string): CeptraError {
    return new CeptraError('ERR_SETTING', `${name} ${rule}; it is "${this.text(name)}"`)
  }
}

function readFeeds(read: Reader): FeedSource {
  const url = read.required('CEPTRA_CONTROL_PLANE_URL')
  if (!isHttpUrl(url)) {
    throw read.refusal('CEPTRA_CONTROL_PLANE_URL', 'must begin with http:// or https://')
  }
  const feedPath = (name: VariableName): string => {
    const value = read.text(name)
    if (value.startsWith('/')) return value
    throw read.refusal(name, 'must begin with /')
  }
  const paths = feedNames.map((name) => [name, feedPath(pathVariables[name])])
  return { url, paths: Object.fromEntries(paths) as FeedSource['paths'] }
}

function readSpiffe(read: Reader): string | null {
  const value = read.optional('CEPTRA_NODE_SPIFFE')
  if (value === undefined) return null
  if (/^spiffe:\/\/[a-z0-9._-]+(\/[A-Za-z0-9._-]+)+$/.test(value)) return value
  throw read.refusal('CEPTRA_NODE_SPIFFE', 'must be spiffe://DOMAIN/PATH')
}

function readPeers(read: Reader): Record<string, string> {
  const entries = (read.optional('CEPTRA_PEER_RAFT_ADDRS') ?? '').split(',').filter(Boolean)
  return Object.fromEntries(
    entries.map((entry) => {
      const [, id, address] = /^([^=]+)=(\S+:\d+)$/.exec(entry.trim()) ?? []
      if (id !== undefined && namePattern.test(id) && address !== undefined) return [id, address]
      throw read.refusal('CEPTRA_PEER_RAFT_ADDRS', `must be id=host:port, …; "${entry}" is not`)
    }),
  )
}

/** The deprecated runtime without a log is gone; whoever still asks for it must not believe that it runs. */
function refuseFormer(environment: Environment): void {
  if (environment['CEPTRA_STUB_RUNTIME'] === undefined) return
  const message =
    'CEPTRA_STUB_RUNTIME means nothing any more: for a try, use `ceptra dev`, or --role=standalone'
  throw new CeptraError('ERR_SETTING', message)
}

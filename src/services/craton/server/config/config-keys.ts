import { parseBytes, parseDuration } from 'clustor/service'

/** How one key is read. */
export interface Key<Value> {
  readonly default: Value
  /** What a value must be, for the sentence that refuses another one. */
  readonly expected: string
  /** What it does, for the reference. */
  readonly meaning: string
  /** @returns undefined for what it cannot be. */
  read(given: unknown): Value | undefined
}

export class ConfigError extends Error {
  readonly problems: readonly string[]

  constructor(problems: readonly string[]) {
    super(problems.join('\n'))
    this.problems = problems
  }
}

const unitOptions = { binary: true, ignoreCase: true, fractions: true }

const text = (fallback: string, meaning: string): Key<string> => ({
  default: fallback,
  expected: 'a text',
  meaning,
  read: (given) => (typeof given === 'string' ? given : undefined),
})

const flag = (fallback: boolean, meaning: string): Key<boolean> => ({
  default: fallback,
  expected: 'true or false',
  meaning,
  read: (given) =>
    given === true || given === 'true'
      ? true
      : given === false || given === 'false'
        ? false
        : undefined,
})

const integer = (fallback: number, min: number, max: number, meaning: string): Key<number> => ({
  default: fallback,
  expected: `a whole number from ${min} to ${max}`,
  meaning,
  read: (given) => {
    const value = typeof given === 'string' && /^\d+$/.test(given) ? Number(given) : given
    return Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max
      ? Number(value)
      : undefined
  },
})

const address = (fallback: string, meaning: string): Key<string> => ({
  default: fallback,
  expected: 'an address such as 0.0.0.0:7000',
  meaning,
  read: (given) => (typeof given === 'string' && /^.+:\d{1,5}$/.test(given) ? given : undefined),
})

const choice = <const Value extends string>(
  values: readonly Value[],
  fallback: Value,
  meaning: string,
): Key<Value> => ({
  default: fallback,
  expected: `one of ${values.join(', ')}`,
  meaning,
  read: (given) => values.find((value) => value === given),
})

const list = (meaning: string): Key<readonly string[]> => ({
  default: [],
  expected: 'a list of texts, apart by commas',
  meaning,
  read: (given) => {
    const items = typeof given === 'string' ? given.split(',') : given
    if (!Array.isArray(items) || !items.every((item) => typeof item === 'string')) return undefined
    return items.map((item) => item.trim()).filter((item) => item !== '')
  },
})

const table = (meaning: string): Key<Readonly<Record<string, unknown>>> => ({
  default: {},
  expected: 'a table',
  meaning,
  read: (given) =>
    typeof given === 'object' && given !== null && !Array.isArray(given)
      ? (given as Record<string, unknown>)
      : undefined,
})

const measured =
  (parse: typeof parseBytes, expected: string) =>
  (fallback: string, meaning: string): Key<number> => {
    const read = (given: unknown): number | undefined => {
      if (typeof given === 'number' && Number.isSafeInteger(given) && given >= 0) return given
      const value = typeof given === 'string' ? parse(given, unitOptions) : null
      return value === null ? undefined : Math.round(value)
    }
    return { default: read(fallback) ?? 0, expected, meaning, read }
  }

const bytes = measured(parseBytes, 'a size such as 64MB')
const duration = measured(parseDuration, 'a duration such as 100ms')

/** Milliseconds of a text such as 10min; undefined when it is none. */
export const readDuration = (text: string): number | undefined => duration('0', '').read(text)

/** Every key of the configuration file, by section. */
export const configKeys = {
  server: {
    bind_address: address('127.0.0.1:7000', 'Where clients reach the API.'),
    cluster_address: address('127.0.0.1:7001', 'Where the other nodes reach this one.'),
    http_address: address(
      '127.0.0.1:5432',
      'Health for curl and SQL for psql, on one port. Unless set, on the host of bind_address.',
    ),
    console_port: integer(
      26_020,
      0,
      65_535,
      'The port of the console, on loopback. With 0, or if the default is taken, any free one.',
    ),
    node_id: integer(1, 1, 255, 'This node in the cluster. It never changes.'),
    cluster_name: text(
      'default',
      'Nodes of another cluster are refused. Receipts are signed under it.',
    ),
    cluster_peers: list('Addresses of the other nodes, as --cluster-peers has them.'),
    max_connections: integer(1024, 1, 1_000_000, 'Clients at a time; more are refused.'),
    idle_timeout: duration('300s', 'A connection without a request ends after this time.'),
    rate_limit_rps: integer(0, 0, 1_000_000, 'Requests a second that one client may make; 0: any.'),
  },
  storage: {
    data_dir: text('', 'Everything that a node keeps. Absolute in the file.'),
    segment_size: bytes('64MB', 'Size at which a segment of the log ends.'),
    max_backup_age: duration('48h', '`clustor why` warns when the last backup is older; 0: never.'),
    sync_mode: choice(
      ['fsync', 'async'],
      'fsync',
      'async answers before the disk has an event, and without a receipt; a power failure may lose the last ones.',
    ),
  },
  consensus: {
    heartbeat_interval: duration('100ms', 'How often a leader tells that it is there.'),
    election_timeout_min: duration(
      '150ms',
      'Silence after which another node wants to lead, at least.',
    ),
    election_timeout_max: duration('300ms', 'The same, at most.'),
    max_entries_per_rpc: integer(100, 1, 1_000_000, 'Entries in one message to a follower.'),
  },
  projections: {
    cache_size: bytes(
      '1GB',
      'Memory for embedded databases: 200 MB, and 40 MB for each open tenant.',
    ),
    postgres_url: {
      default: '',
      expected: 'a URL such as postgresql://craton:PASSWORD@host:5432/postgres',
      meaning: 'A PostgreSQL server that holds the tables in place of the embedded one.',
      read: (given: unknown) =>
        typeof given === 'string' &&
        (given === '' || (/^postgres(ql)?:\/\/[^/]/.test(given) && URL.canParse(given)))
          ? given
          : undefined,
    },
    checkpoint_interval: integer(10_000, 1, 10_000_000, 'Entries after which files are synced.'),
    query_timeout: duration('30s', 'A query that runs for longer is cancelled.'),
  },
  security: {
    tls_cert: text('', 'Certificate of the server, PEM.'),
    tls_key: text('', 'Its key, PEM.'),
    tls_ca: text('', 'Who signs the certificates of clients and nodes, PEM.'),
    require_client_cert: flag(false, 'Whether clients need a certificate.'),
  },
  auth: {
    mode: choice(
      ['auto', 'none', 'api-key'],
      'auto',
      'auto trusts callers on this machine, api-key asks them for a key too, none lets everybody in.',
    ),
    rules: choice(
      ['auto', 'strict', 'legacy'],
      'auto',
      'The access rules for certificates. auto is legacy in a cluster that an earlier release founded, else strict.',
    ),
    api_keys_file: text('', 'A file of hashed API keys, made by craton-admin keys api.'),
  },
  encryption: {
    enabled: flag(true, 'Whether events are encrypted on disk. Only then can a stream be erased.'),
    kms_provider: choice(
      ['local', 'aws-kms', 'gcp-kms', 'azure-keyvault'],
      'local',
      'Who holds the master key.',
    ),
    kms_key_id: text('', 'The master key there; with local, a file (by default meta/master.key).'),
    previous_kms_key_id: text('', 'An earlier master key, needed until `keys rewrap` has run.'),
  },
  limits: {
    max_tenants: integer(1000, 1, 1_000_000, 'Tenants of the cluster.'),
    max_streams_per_tenant: integer(1_000_000, 1, 1_000_000_000, 'Streams of one tenant.'),
    max_record_size: bytes('1MB', 'One event as JSON.'),
    max_batch_size: bytes('10MB', 'All events of one append.'),
  },
  telemetry: {
    metrics_address: address('127.0.0.1:9090', 'Where Prometheus reads.'),
    metrics_plain: flag(true, 'Whether /metrics answers without TLS.'),
    log_level: choice(['trace', 'debug', 'info', 'warn', 'error'], 'info', 'What is logged.'),
    tracing_enabled: flag(false, 'Whether spans are sent.'),
    tracing_endpoint: text('', 'An OTLP collector; the address of a Jaeger collector works too.'),
  },
  directory: {
    region: text('', 'The region of this cluster.'),
    regions: table('Addresses of the clusters by region.'),
    tenants: table('The region of each tenant that is pinned to one.'),
  },
} as const

import { hostname } from 'node:os'

/** How a value is read from YAML, a flag or the environment. */
type Kind = 'text' | 'number' | 'boolean' | 'duration' | 'list' | 'map'

interface Setting {
  readonly kind: Kind
  readonly fallback: unknown
  readonly help: string
}

const setting = <Fallback>(kind: Kind, fallback: Fallback, help: string) => ({
  kind,
  fallback,
  help,
})

const second = 1_000
const day = 24 * 60 * 60 * second
/** Every key of the configuration file; docs/configuration.md has the same table. */
export const settings = {
  'node.id': setting('text', hostname().split('.')[0] ?? 'node-1', 'name of this node'),
  'node.data_dir': setting('text', '/var/lib/caxton', 'data directory'),
  'node.workers': setting('number', 2, 'threads that run agents'),
  'node.sandbox_memory_mb': setting('number', 512, 'MiB above which idle sandboxes are evicted'),
  'node.fetch_timeout': setting('duration', 600 * second, "limit of an agent's HTTP request"),
  'api.listen': setting('text', '0.0.0.0:8080', 'where clients reach this node'),
  'metrics.listen': setting('text', '0.0.0.0:9090', 'where Prometheus reads /metrics'),
  'coordination.cluster.name': setting('text', 'caxton', 'nodes of another cluster are refused'),
  'coordination.cluster.bind_addr': setting('text', '0.0.0.0:7946', 'where other nodes reach it'),
  'coordination.cluster.advertise_addr': setting<string | null>(
    'text',
    null,
    'address advertised to other nodes',
  ),
  'coordination.cluster.bootstrap_expect': setting('number', 1, 'nodes that found a cluster'),
  'coordination.cluster.seeds': setting<string[]>('list', [], 'nodes to join, host:port'),
  'coordination.cluster.members': setting<Readonly<Record<string, MemberSetting>>>(
    'map',
    {},
    'the founding nodes: their cluster and api addresses by name',
  ),
  'coordination.cluster.gossip_interval': setting('duration', 200, 'gossip interval'),
  'coordination.cluster.gossip_fanout': setting('number', 3, 'nodes per gossip round'),
  'coordination.cluster.probe_interval': setting('duration', second, 'pause between probes'),
  'coordination.cluster.probe_timeout': setting('duration', 500, 'wait for the answer to a probe'),
  'coordination.cluster.suspicion_multiplier': setting(
    'number',
    4,
    'multiplier of the suspicion timeout',
  ),
  // Longer than the engine's default, because the thread of Raft also serves the API.
  'coordination.cluster.election_timeout': setting(
    'duration',
    500,
    'silence of a leader after which the others may elect a new one',
  ),
  'coordination.partition.detection_timeout': setting(
    'duration',
    5 * second,
    'without a leader for so long, a node counts itself to a minority',
  ),
  'coordination.partition.queue_writes': setting('boolean', true, 'keep writes of a minority'),
  'security.cluster.mtls.enabled': setting('boolean', false, 'enable mutual TLS between nodes'),
  'security.cluster.mtls.ca_cert': setting<string | null>(
    'text',
    null,
    'certificate of the authority',
  ),
  'security.cluster.mtls.node_cert': setting<string | null>(
    'text',
    null,
    'certificate of this node',
  ),
  'security.cluster.mtls.node_key': setting<string | null>('text', null, 'key of this node'),
  'security.api.keys': setting<string[]>('list', [], 'accepted API keys'),
  'security.api.rules': setting(
    'text',
    'auto',
    'access rules for certificates: auto, strict or legacy',
  ),
  'node.rotation.renewal_threshold': setting(
    'duration',
    30 * day,
    'remaining validity at which a certificate gives a warning',
  ),
  'hooks.restart': setting('text', 'systemctl restart caxton', 'command that restarts this node'),
  'hooks.upgrade': setting<string | null>(
    'text',
    null,
    'command that installs {version} on this node',
  ),
} as const satisfies Record<string, Setting>

export interface MemberSetting {
  readonly cluster: string
  readonly api: string
}

export type SettingName = keyof typeof settings
type Widen<Value> = Value extends string
  ? string
  : Value extends number
    ? number
    : Value extends boolean
      ? boolean
      : Value
export type Settings = {
  readonly [Name in SettingName]: Widen<(typeof settings)[Name]['fallback']>
}

/** Where a value came from, for `config diff`. */
export type Source = 'default' | 'file' | 'flag'

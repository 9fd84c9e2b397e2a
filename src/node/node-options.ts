import type { AdminOptions } from '../admin/listener.js'
import type { ClustorError } from '../base/errors.js'
import type { Options, RetiredOptions } from '../config/options.js'
import type { TenantInput } from '../config/tenants.js'
import type { TlsSettings } from '../config/tls-settings.js'
import type { Credentials } from '../security/credentials.js'
import type { Logger } from '../telemetry/logger.js'
import type { MetricsRegistry } from '../telemetry/registry.js'
import type { KeyRing } from '../wal/key-ring.js'
import type { Machines } from './control/directory-reconciler.js'

/** A member of the cluster: where the other nodes and where clients reach it, `host:port`. */
export interface MemberAddresses {
  /** The `host:port` at which other nodes reach this member. */
  readonly listen: string
  /** May be left out by a node whose own `clientListen` is `none`. */
  readonly clientListen?: string
  /** Numeric id on disk and wire; by default 1 + the position of the name in the sorted names. Never changes. */
  readonly replica?: number
  /** Whether it joined, or is to join, a cluster that had begun without it: it is no voter before a change of membership makes
   *  it one. The same for ever, and in every node's table. False by default. */
  readonly joins?: boolean
}

/** How to open a node. Besides these, every option of docs/reference/configuration.md, under its name. */
export interface NodeOptions extends Partial<Options>, RetiredOptions {
  /** Name of the cluster; nodes of another cluster are refused. */
  readonly cluster: string
  /** Name of this node, one of the members. */
  readonly nodeId: string
  /** Made when missing. */
  readonly dataDir: string
  /** Puts the logs on another volume; made when missing. Logs that are in `dataDir` are moved there when they are opened. */
  readonly walDir?: string
  /** The same for snapshots, and those that are being received. */
  readonly snapshotDir?: string
  /** All members by name, this node among them. Absent: a cluster of this node alone. */
  readonly members?: Readonly<Record<string, MemberAddresses>>
  /** The state machines that this node can run, by kind. With them the cluster has a control plane: nodes come and go, and partitions are created, by
   *  `cluster`; the node opens them by itself (`whenOpen`). All nodes have them, or none. */
  readonly machines?: Machines
  /** With `machines`: names of changes of the program's own formats that this version of it can read. It writes them as soon as
   *  `usesGate` says so (docs/guide/upgrade.md). */
  readonly gates?: readonly string[]
  /** With `machines`: the partitions with which the cluster begins, of the first kind; `default` unless given. */
  readonly partitions?: readonly string[]
  /** With `machines`: earlier versions of this program had none, and opened `partitions` with `openPartition`. Their cluster runs
   *  without a control plane until `cluster.finalizeUpgrade` (docs/guide/upgrade.md). Once given, it must stay. */
  readonly adopt?: boolean
  /** With `machines`: an out-of-date log leaves the whole node behind (`whenLeftBehind`) instead of being replaced on its own. For
   *  a machine that keeps state outside its directory. */
  readonly rejoinWhenStale?: boolean
  /** With `machines`: how many nodes vote in the partitions that every node holds; 5 by default. The same on every node. */
  readonly votersMax?: number
  /** What tenants may write when they share a partition: by name (docs/explanation/overload.md). */
  readonly tenants?: Readonly<Record<string, TenantInput>>
  /** What this node may lose together with others of the same name, such as a data centre: partitions are spread over zones. */
  readonly zone?: string
  /** Addresses of members of a cluster to join, or `invitation`: `cluster.addNode` names this node. */
  readonly join?: readonly string[] | 'invitation'
  /** Encrypts and seals the logs of all partitions; not disposed of by the node. Else `keysFile`. */
  readonly keys?: KeyRing
  /** A file that `clustor keys create` made; read when the node opens. */
  readonly keysFile?: string
  /** Where the partitions are backed up: a directory, or `s3://BUCKET/PREFIX?endpoint=URL`. */
  readonly backupTo?: string
  /** Certificates of every listener, read again when they change. Needed on addresses that other machines reach. */
  readonly tls?: TlsSettings
  /** The same by directory, as `clustor security issue` makes it. */
  readonly identity?: string
  /** Instead of `tls`: certificates that the program has opened for listeners of its own. The node applies the cluster's roles and
   *  revocations to them. */
  readonly credentials?: Credentials
  /** Listens without certificates on addresses that other machines reach: every caller has full access. */
  readonly insecure?: boolean
  /** Where to listen for the other nodes; by default this node's member address. */
  readonly listen?: string
  /** Where to listen for clients; by default this node's member address. `none` opens only the socket in `dataDir`. */
  readonly clientListen?: string
  /** Hears what goes wrong and what was refused: a peer of another cluster, a partition that stopped. */
  readonly onProblem?: (error: ClustorError) => void
  /** Opens the admin listener: probes, metrics, status, and the routes of your own (docs/management.md). */
  readonly admin?: AdminOptions
  /** Hears the same as onProblem, and what is slow: a pino logger, or one like it. */
  readonly logger?: Logger
  /** Where the metrics go: a `Registry` of prom-client; by default one of the node's own when it has an admin listener. */
  readonly registry?: MetricsRegistry
}

/** How to open a node in a thread of its own (docs/guide/threads.md). What holds functions cannot cross and is
 *  no option here: the machines are in a module, and keys in `keysFile`. */
export interface ThreadNodeOptions extends Omit<
  NodeOptions,
  'machines' | 'keys' | 'credentials' | 'registry' | 'admin'
> {
  /** The module of the state machines: a URL, or a path from the working directory. It exports `machines`, as the option of that name, or
   *  functions that make a machine: `stateMachine`, or others by name. */
  readonly thread: string | URL
  /** Opens the admin listener, with its built-in routes only. Default: no listener. */
  readonly admin?: Pick<AdminOptions, 'listen'>
}

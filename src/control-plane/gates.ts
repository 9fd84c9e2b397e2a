/** Gates: what a cluster does otherwise from the day on which every node knows how (docs/guide/upgrade.md). */
import { ClustorError } from '../base/errors.js'
import type { ControlChange } from './control-command.js'

/** Every gate, with what is behind it. A release has one gate for all its changes of bytes on disk or wire, and of what `_control`
 *  makes of a command. A released gate stays and gains no meaning, and the old way stays beside it. */
export const gateTable = {
  'session-owners': 'Sessions belong to the name that opened them, in the log and in snapshots.',
  'ended-revocations': '`_control` forgets a revoked certificate once it has expired.',
  feeds: '`_control` holds warm-ups, barriers, cutovers, chosen voters, and the role `node`.',
  proofs: '`_control` keeps a durability proof of each partition.',
  'key-epochs': '`_control` says which key epoch all nodes write with.',
  'bound-backups': 'An encrypted log object of a backup opens only under its own name.',
  placement:
    'Partitions have nodes of their own, move, can be frozen, and come back after they were deleted; nodes have zones.',
  'report-channel':
    'Nodes send their reports for the console over the connections that carry Raft.',
  'cluster-id':
    'The cluster has a random id, and a node announces a new address under its replica id.',
  histories:
    'Sessions, subscriptions and `_control` tell the histories of a partition apart, and a rollback affects one partition.',
  'control-backups':
    '`_control` is backed up like any other partition, backups record their gaps, and nodes compare their clocks and corrupt replicas.',
  transactions:
    'The key-value store has transactions, leases and locks, and its snapshots hold leases and recent changes.',
  comparisons: 'Leaders write marks into their logs, at which the replicas compare their state.',
  overrides: '`_control` holds overrides of run-time settings.',
  'fenced-histories':
    'A running partition can be rolled back, and terms and lease ids keep growing across a rollback or a forced recovery.',
  'machine-storage':
    'Typed state machines have a `storage`, with timers, events and checks of results, and a snapshot may leave the state in the files of its machine.',
  'machine-rules':
    'Typed state machines follow `rules: 2`, a verdict in the log settles differing results, and nodes keep copies of the incidents of their peers.',
  'guarded-rollbacks':
    'A rollback accepts writes only once a majority has it, an offline one first checks its peers for later writes, and backups mark entries whose time is unknown.',
  databases:
    'A partition may run a definition of `defineDatabase`, whose entries hold the SQL statements that its commands wrote.',
  'exact-replays':
    'SQLite partitions follow `rules: 3`, libraries may send SQL and open transactions, calls carry their timeouts, and an unresolved divergence pauses a database.',
  'exact-recovery':
    "`_control` records which history an operator's request is about, so that a repetition on another node has no effect. Backups record when each entry was written.",
  'page-store':
    'The file of a SQLite partition has a checksum in every page, or is encrypted. Programs that read `state.db` lag by ten seconds or more, unless the option `databaseFormat` is `wal`.',
  'data-origins':
    "A migration follows its tool's foreign keys without a final check, and an import records which files that tool ignores. A database file has an id. A backup names its state machine, and records a second cluster that writes to it.",
  'page-log':
    'The log of a database carries the bytes that each write has changed, and a node may run its transactions itself. Each existing database passes through its log once, and its writes wait meanwhile.',
  'function-writes':
    'A leader tells a library that a statement has written through a function or a virtual table, so that it commits.',
  'cluster-locks':
    'Every node can run the partition `clustor-locks`, which holds the locks of `withLock`.',
  'disk-budget':
    'A node asks the voters of a database for disk space before it logs a large write.',
  'disk-reserve':
    'A node knows how much room the voters of a partition have for small writes, and tells them whether a write makes its state grow.',
  'transaction-limits':
    'A leader tells the node that holds the write lock whether another writer waits, takes a large request of a library in chunks, and runs a first statement with its BEGIN.',
  'exact-backups':
    'A snapshot in a backup is stored under the hash of its manifest, so that the uploads of two leaders cannot mix, and a log object says which of its times a follower has noted.',
  'function-results':
    'A statement log carries the results of JavaScript functions that vary, such as a clock, instead of refusing their writes.',
  'mount-reports':
    'Nodes tell each other which databases they mount, and which write locks their mounts wait for.',
  standby:
    'A database records which node runs its application, and nodes tell each other whether theirs is active or waits.',
  rebalancing:
    'Nodes tell each other their free space, their state machines and the sizes of their partitions, so that the cluster can be rebalanced.',
  'sleeping-partitions':
    'With the option `sleepAfterMs`, nodes agree to close idle partitions, and leave them closed when they start.',
  'incremental-metadata':
    'A node with many partitions writes the changed rows of `node.json` and `anchors.json` apart from the others. A starting node fetches only the anchors that differ from its own.',
  'release-0-8':
    'Nodes evict tenants, exchange probe results and link timings, and announce the writes of a migrator and the term of a comparison. They store clock steps in backups, the kind of restored partitions, outdated peer addresses, and the minimum term of a repaired replica.',
  // Gates open in alphabetical order, and this one must open before `data-origins`.
  'compatibility-marks':
    '`_control` records which partitions come straight from 0.4.0 or earlier, for the option `sqlCompatibility`.',
} as const satisfies Readonly<Record<string, string>>

export type Gate = keyof typeof gateTable

export const ownGates = Object.keys(gateTable) as readonly Gate[]

/** Whether a cluster with these gates can have databases, and has never finalized an upgrade beyond 0.4.0. */
export const hasLegacyDatabases = (gates: readonly string[]): boolean =>
  gates.includes('databases') &&
  !gates.includes('data-origins') &&
  !gates.includes('compatibility-marks')

/** Known only to nodes with the option `adopt`: `_control` may hold partitions that are older than itself. */
export const adoptionGate = 'adoption'

/** The gate without which older nodes would not understand a change of `_control`; null when every version does. */
export const gateOfChange: Readonly<Record<ControlChange['kind'], Gate | null>> = {
  found: null,
  identify: 'cluster-id',
  announce: 'cluster-id',
  'begin-epoch': 'histories',
  join: null,
  'remove-node': null,
  'forget-replica': null,
  'set-node-state': null,
  'create-partition': null,
  'delete-partition': null,
  'undelete-partition': 'placement',
  'mark-tenant': 'release-0-8',
  'move-partition': 'placement',
  'note-holders': 'placement',
  feeds: 'feeds',
  overrides: 'overrides',
  'note-proofs': 'proofs',
  'note-request': 'exact-recovery',
  'activate-keys': 'key-epochs',
  'set-role': null,
  revoke: null,
  'open-gate': null,
}

/** What is said to whoever wants what is behind a closed gate. */
export const gateClosedText = (gate: Gate): string =>
  `the cluster does not use ${gate} yet: upgrade every node, then run clustor upgrade finalize`

/** Whoever lacks one of the gates in use must not take part: it would misread the others, and they it.
 *  @throws ERR_FORMAT_NEWER naming what is not known. */
export function assertGatesKnown(used: readonly string[], known: readonly string[]): void {
  const lacking = used.filter((gate) => !known.includes(gate))
  if (lacking.length === 0) return
  // Only a node without a control plane knows no gate.
  const message =
    known.length === 0
      ? 'this cluster runs with the option machines: pass the same machines to Node.open, or install the version that does'
      : `the cluster uses ${lacking.join(', ')}, which this version does not know: install the version that the other nodes run`
  throw new ClustorError('ERR_FORMAT_NEWER', message, { fields: { gates: lacking.join(' ') } })
}

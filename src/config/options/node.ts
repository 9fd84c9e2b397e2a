import {
  bytes,
  choice,
  compared,
  count,
  GiB,
  KiB,
  MiB,
  milliseconds,
  switched,
} from '../option-rows.js'

/** The options of a node. */
export const nodeRows = {
  allowPlainSegments: compared(
    switched(
      'node',
      false,
      'With keysFile, accept unprotected segments and snapshots that predate the keys. They cannot be authenticated.',
    ),
  ),
  proposalBytesMax: compared(
    bytes('node', 2 * MiB, 1 * KiB, 3 * MiB, 'Maximum size of a proposal.'),
  ),
  sqlTimeoutMs: milliseconds(
    'node',
    60_000,
    0,
    86_400_000,
    'The time limit for the SQL of a timer, a live query or another call without a timeout. On a sole voter, it applies only to commands with an idempotency key. 0 disables it.',
  ),
  migrationTimeoutMs: milliseconds(
    'node',
    0,
    0,
    86_400_000,
    "Interrupts the dry run of a database's migration, which then fails; 0 disables this.",
  ),
  transactionWaitMs: compared(
    milliseconds(
      'node',
      10_000,
      100,
      600_000,
      'How long an interactive transaction waits for the write lock.',
    ),
  ),
  transactionIdleMs: compared(
    milliseconds(
      'node',
      5_000,
      100,
      1_800_000,
      'An interactive transaction that sends nothing for this long is rolled back as soon as another writer waits.',
    ),
  ),
  transactionMsMax: compared(
    milliseconds('node', 30_000, 100, 1_800_000, 'How long a transaction may hold the write lock.'),
  ),
  proposalQueueMax: count(
    'node',
    65_536,
    1,
    10_000_000,
    'Proposals that may wait in a partition before more are refused with ERR_BUSY.',
  ),
  admissionMs: milliseconds(
    'node',
    100,
    0,
    60_000,
    'Target queueing delay on the leader; excess writes fail with ERR_BUSY. With 0, only proposalQueueMax applies.',
  ),
  flowControl: choice(
    'node',
    'rate',
    ['rate', 'pid'],
    "rate: size the leader's queue by its drain rate. pid: also shrink it while writes wait longer than `admissionMs`.",
  ),
  databaseFormat: choice(
    'node',
    'auto',
    ['auto', 'encrypted', 'checksummed', 'wal'],
    'The format of SQLite files. auto: checksummed, but a new file is encrypted if the node has keys. wal: a plain file that other programs can read without lag.',
  ),
  sqlCompatibility: choice(
    'node',
    'auto',
    ['auto', 'legacy', 'current'],
    'legacy: libraries and subscribers of a database get the behavior of 0.4.0, such as its checks of foreign keys and padded base64. auto: legacy for a database that was upgraded straight from 0.4.0 or earlier.',
  ),
  logStatements: switched(
    'node',
    true,
    "Record the statements and parameters of a database's calls beside their changes, for clustor tail.",
  ),
  subscribeNeedsGrant: switched(
    'node',
    false,
    'Let only callers who may read a database with SQL subscribe to its log, as clustor tail does. The log holds every written row.',
  ),
  selfTest: switched('node', false, 'Run clustor selftest at startup, and exit if it fails.'),
  stateBytesMax: compared(
    bytes(
      'node',
      0,
      0,
      1024 * GiB,
      "Memory limit for all state machines of a node, above which writes fail with ERR_STATE_FULL; 0 means half of the machine's or container's memory, and at most half of the heap for states in JavaScript.",
    ),
  ),
  slowMs: milliseconds(
    'node',
    100,
    1,
    600_000,
    'Writes slower than this are logged with the stage and node that delayed them.',
  ),
  logFormat: choice(
    'node',
    'text',
    ['text', 'json'],
    'Format of the log that clustor start writes to standard error.',
  ),
  metricsPartitionsMax: count(
    'node',
    500,
    0,
    100_000,
    'Maximum number of partitions with their own metrics; the busiest are chosen.',
  ),
  metricsPlain: switched(
    'node',
    true,
    'Serve /metrics without authentication; otherwise it requires the observer role.',
  ),
  anchorWaitMs: milliseconds(
    'node',
    2_000,
    0,
    600_000,
    'How long a starting node waits for its peers to confirm that its data was not rolled back.',
  ),
  readGate: compared(
    choice(
      'node',
      'quorum',
      ['quorum', 'proven'],
      'What a linearizable read waits for. quorum: a quorum of its partition. proven: also a durability proof in `_control`.',
    ),
  ),
  proofMs: milliseconds(
    'node',
    10_000,
    50,
    3_600_000,
    'Interval between durability proofs of a partition that receives writes.',
  ),
  rebalanceAfterMs: compared(
    milliseconds(
      'node',
      0,
      0,
      86_400_000,
      'The leader of `_control` rebalances the cluster at this interval, once all nodes have been reachable for as long; 0 disables this.',
    ),
  ),
  drainDelayMs: milliseconds(
    'node',
    0,
    0,
    600_000,
    'At shutdown, the delay between failing readiness and transferring leadership, so that load balancers can react.',
  ),
  shutdownTimeoutMs: milliseconds(
    'node',
    5_000,
    0,
    600_000,
    'At shutdown, the time allowed for finishing open transactions, transferring leadership and uploading the log to the backup.',
  ),
} as const

/** Whether a failed proposal may still take effect. */
export type Outcome = 'not-applied' | 'unknown'

/** What a failure leaves behind, and what a caller does about it. */
interface EffectRow {
  /** Trying again, unchanged, can succeed. */
  readonly retryable: boolean
  /** Whether a write that failed so may be found later, unless the error itself says more. */
  readonly outcome: Outcome
  /** Where a client that wants an answer asks next. */
  readonly next: 'here' | 'elsewhere' | 'nobody'
}

/** The effect classes. Every decision about a failure is made by its class; nobody keeps a list of codes. */
export const effects = {
  /** Nothing happened, and the same call is refused everywhere and always. */
  refused: { retryable: false, outcome: 'not-applied', next: 'nobody' },
  /** The other side is not whom it is taken for: nothing helps until a configuration changes. */
  stranger: { retryable: false, outcome: 'not-applied', next: 'nobody' },
  /** Nothing happened for want of space, memory, order or time, and it can succeed here later. Log and replica live on. */
  later: { retryable: true, outcome: 'not-applied', next: 'here' },
  /** Another node should be asked. */
  elsewhere: { retryable: true, outcome: 'not-applied', next: 'elsewhere' },
  /** It may have happened, or happen yet. */
  open: { retryable: true, outcome: 'unknown', next: 'here' },
  /** Whoever was asked has ended; another node may answer. */
  ended: { retryable: false, outcome: 'not-applied', next: 'elsewhere' },
  /** The log or the machine of this replica cannot go on: the replica stops. Another node may answer. */
  fault: { retryable: false, outcome: 'unknown', next: 'elsewhere' },
  /** Nobody foresaw it: the replica stops where it happens in its loop. */
  defect: { retryable: false, outcome: 'unknown', next: 'nobody' },
} as const satisfies Record<string, EffectRow>

export type Effect = keyof typeof effects

interface CodeRow {
  readonly effect: Effect
  readonly retryable: boolean
  /** What the code means to a caller; docs/reference/errors.md repeats every row. */
  readonly meaning: string
}

const row = (effect: Effect, meaning: string): CodeRow => ({
  effect,
  retryable: effects[effect].retryable,
  meaning,
})

/** Every error code of the package. native/base/status_codes.def holds the native ones; a test compares the two. */
export const errorCodes = {
  // General
  ERR_INVALID_ARGUMENT: row('refused', 'an argument or option is not valid'),
  ERR_INVARIANT: row('defect', 'a broken invariant: a defect in clustor itself'),
  ERR_CLOSED: row('ended', 'the object was closed'),
  ERR_ABORTED: row('refused', 'the caller aborted the operation'),
  ERR_TIMEOUT: row('open', 'the deadline passed before the operation ended'),
  ERR_INTERNAL: row('defect', 'an unexpected failure'),
  ERR_MALFORMED_LINE: row('refused', 'a line of an input file is not what its format wants'),
  ERR_NOT_CONFIRMED: row('refused', 'a command that cannot be undone was not confirmed'),
  // Log and disk
  ERR_CODEC_MISMATCH: row(
    'refused',
    'the ledger on disk has another codec than the configured one',
  ),
  ERR_CRYPTO_UNAVAILABLE: row(
    'refused',
    'keys were given, and this runtime offers no AES-256-GCM and HMAC-SHA256',
  ),
  ERR_DISK_FULL: row('later', 'no space left; nothing was appended and the log stays readable'),
  ERR_FORMAT_NEWER: row('fault', 'the files were written by a newer version'),
  ERR_FRAME_CORRUPT: row('refused', 'frame bytes do not verify'),
  ERR_IDENTITY_MISMATCH: row(
    'refused',
    'the directory belongs to another cluster, partition or replica',
  ),
  ERR_INDEX_COMPACTED: row('refused', 'the entries were removed by truncatePrefix'),
  ERR_INDEX_OUT_OF_RANGE: row('refused', 'there is no entry at that index'),
  ERR_IO: row('fault', 'a system call failed'),
  ERR_KEY_UNKNOWN_EPOCH: row(
    'refused',
    'the log needs a key epoch that the key ring does not hold',
  ),
  ERR_KEY_WRONG: row(
    'refused',
    'the key ring holds another key under the epoch that the log names',
  ),
  ERR_LOCKED: row('refused', 'another process uses the directory'),
  ERR_LOG_CORRUPT: row('fault', 'bytes that were durable do not verify'),
  ERR_LOG_POISONED: row('fault', 'an earlier write or sync failed; the log takes no more writes'),
  ERR_LOG_QUARANTINED: row(
    'fault',
    'durable bytes were found damaged while the log was open; it takes no more writes',
  ),
  ERR_LOG_ROLLED_BACK: row('fault', 'the log ends before its anchor: older files were put back'),
  ERR_LOG_UNPROTECTED: row(
    'refused',
    'a segment is not encrypted or not sealed although the keys of the log demand it',
  ),
  ERR_NATIVE_UNAVAILABLE: row('refused', 'the native addon cannot be loaded on this platform'),
  ERR_NOT_WRITABLE: row('refused', 'a directory is not writable'),
  ERR_OUT_OF_MEMORY: row('later', 'no memory for the operation; nothing was appended'),
  ERR_QUOTA_EXCEEDED: row('later', 'the disk quota is used up; nothing was appended'),
  ERR_READ_ONLY_FILESYSTEM: row('fault', 'the file system is mounted read-only'),
  ERR_TOO_LARGE: row('refused', 'a payload exceeds its limit; nothing was written'),
  ERR_TOO_MANY_FILES: row('later', 'no file descriptor is left; nothing was appended'),
  ERR_UNSAFE_FILE_SYSTEM: row(
    'refused',
    'the directory is on a file system of a network or of memory, where a sync promises little',
  ),
  // Key files
  ERR_KEY_FILE_EXISTS: row('refused', 'the key file is there already, or is being written'),
  ERR_KEY_FILE_EXPOSED: row('refused', 'others than its owner may use the key file'),
  ERR_KEY_FILE_INVALID: row('refused', 'the key file cannot be read or does not hold keys'),
  ERR_KEY_PROVIDER_FAILED: row('later', 'the function that provides the keys failed'),
  // Consensus and sessions
  ERR_APPLY_FAULT: row('fault', 'the state machine threw; the partition stopped'),
  ERR_BUSY: row('later', 'there is more to do than can be done soon, or a bounded queue is full'),
  ERR_CONTROL_UNAVAILABLE: row(
    'later',
    'nobody can decide for the cluster at the moment, or the node has no control plane',
  ),
  ERR_GATE_CLOSED: row(
    'refused',
    'not every node knows the change, or `clustor upgrade finalize` was not said yet',
  ),
  ERR_IDEMPOTENCY_KEY_REUSED: row(
    'refused',
    'the idempotency key came with another request before',
  ),
  ERR_MEMBERSHIP_BUSY: row(
    'later',
    'the leader cannot change the membership yet: another change or its first entry is under way',
  ),
  ERR_MEMBERSHIP_REFUSED: row('refused', 'the configuration in force does not admit the change'),
  ERR_NODE_UNKNOWN: row('refused', 'the cluster has no node of that name'),
  ERR_BARRIER: row('refused', 'the state of the activation barrier does not permit that'),
  ERR_FENCE_EPOCH: row('refused', 'the partition was frozen with another fence epoch'),
  ERR_FROZEN: row('refused', 'the partition is frozen; nothing was applied'),
  ERR_ROUTING_EPOCH: row(
    'refused',
    'the partition has moved since the caller learned where it is; nothing was done',
  ),
  ERR_PLACEMENT_REFUSED: row('refused', 'the nodes that there are cannot hold the partition so'),
  ERR_NOT_LEADER: row('elsewhere', 'this node does not lead the partition'),
  ERR_PROPOSAL_LOST: row('open', 'leadership changed before the proposal committed'),
  ERR_RESULT_GONE: row('refused', 'the proposal was applied before, and its result is not kept'),
  ERR_COMMAND_INVALID: row(
    'refused',
    'the state machine of the partition cannot read the command; nothing was proposed',
  ),
  ERR_MACHINE_MISMATCH: row(
    'refused',
    'the partition runs another kind of state machine than the caller speaks to',
  ),
  ERR_STATE_FULL: row(
    'later',
    'the state machines of the node hold as much memory as they may; nothing was applied',
  ),
  ERR_SESSION_EXPIRED: row('refused', 'the session is no longer in the replicated table'),
  ERR_SESSION_GAP: row('later', 'an earlier proposal of the session is missing'),
  ERR_TRANSFER_FAILED: row('open', 'the chosen replica did not take the leadership over'),
  ERR_TRANSFER_REFUSED: row('refused', 'the chosen replica cannot take the leadership over'),
  ERR_TRANSFER_TOO_SOON: row('later', 'the leader leads for too short a time to hand over'),
  // Snapshots
  ERR_BACKUP_FOREIGN: row('refused', 'the backup holds another history under the same names'),
  ERR_BACKUP_UNAVAILABLE: row('later', 'the directory or bucket of a backup cannot be used'),
  ERR_BACKUP_INCOMPLETE: row('refused', 'the backup does not reach the entry that is wanted'),
  ERR_SNAPSHOT_CORRUPT: row('refused', 'a snapshot is not whole, or its bytes do not verify'),
  ERR_SNAPSHOT_REFUSED: row(
    'refused',
    'a snapshot is of another partition, or not signed with a key of this node',
  ),
  ERR_SNAPSHOT_UNAVAILABLE: row('later', 'a node does not have the snapshot, or none at all'),
  ERR_SNAPSHOT_UNSUPPORTED: row('refused', 'the state machine of the partition has no snapshots'),
  // Certificates
  ERR_CERTIFICATE: row(
    'refused',
    'the certificate of the other side was refused; the field check says why',
  ),
  ERR_CERTIFICATE_FILES: row('refused', 'a certificate, its key or the authorities cannot be used'),
  ERR_FILE_EXISTS: row('refused', 'a file that is never replaced is there already'),
  ERR_TLS_REQUIRED: row(
    'refused',
    'the address can be reached from other machines, and there is no certificate',
  ),
  // Network
  ERR_CLUSTER_MISMATCH: row('stranger', 'the peer belongs to another cluster'),
  ERR_CONNECTION_LOST: row('elsewhere', 'the connection ended before the answer'),
  ERR_EPOCH_MISMATCH: row(
    'refused',
    'the replicas belong to different epochs of the partition: one side was recovered by force',
  ),
  ERR_FRAME_TOO_LARGE: row('refused', 'a frame exceeds the body limit'),
  ERR_PARTITION_UNKNOWN: row('elsewhere', 'the node does not hold the partition'),
  ERR_PROTOCOL: row('stranger', 'the peer broke the protocol'),
  ERR_REPLICA_MISMATCH: row('stranger', 'the peer is not the replica it is configured to be'),
  ERR_REPLICA_REPLACED: row(
    'refused',
    'the replica has another log than the one that its peers know under its id',
  ),
  ERR_UNAVAILABLE: row('elsewhere', 'no endpoint could be reached'),
  ERR_VERSION_MISMATCH: row('stranger', 'the peer speaks another protocol version'),
  // Administration
  ERR_FORBIDDEN: row('refused', 'the caller lacks the role that the call needs'),
  ERR_NOT_FOUND: row('refused', 'there is nothing of that name'),
  ERR_PACKAGE_MISSING: row('refused', 'an optional package that the call needs is not installed'),
} as const satisfies Record<string, CodeRow>

/** A stable error code; messages may change, codes do not. */
export type ErrorCode = keyof typeof errorCodes

/** What an error carries besides its code and message. */
export interface ErrorDetails {
  readonly outcome?: Outcome
  readonly cause?: unknown
  /** Values a caller may branch on or print: path, errno, syscall, segment, offset, index, leaderHint. */
  readonly fields?: Readonly<Record<string, unknown>>
}

/** The one error class of the package: branch on `code`, never on the message. */
export class ClustorError extends Error {
  readonly code: ErrorCode
  readonly retryable: boolean
  /** What the failure leaves behind: the class of its code. */
  readonly effect: Effect
  /** `unknown` when the operation may still take effect; `not-applied` when it certainly did not. */
  readonly outcome: Outcome
  readonly fields: Readonly<Record<string, unknown>>

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.name = 'ClustorError'
    this.code = code
    this.effect = errorCodes[code].effect
    this.retryable = errorCodes[code].retryable
    this.outcome = details.outcome ?? 'not-applied'
    this.fields = details.fields ?? {}
  }
}

/** Makes an error without a trace of calls, which costs ten times as much as the rest: for refusals that come by the thousand, and for
 *  errors of other nodes, whose trace would only show how they were received. */
export function withoutTrace(make: () => ClustorError): ClustorError {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return make()
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}

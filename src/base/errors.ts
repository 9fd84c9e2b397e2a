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
  /** The class of the failure, which determines whether and where to retry. */
  readonly effect: Effect
  /** Whether a call that failed with this code may succeed when retried. */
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
  ERR_INVARIANT: row('defect', 'an internal invariant was violated'),
  ERR_CLOSED: row('ended', 'the object was closed'),
  ERR_ABORTED: row(
    'refused',
    'the caller aborted the operation, or the database ended a transaction or import',
  ),
  ERR_TIMEOUT: row('open', 'the operation timed out'),
  ERR_INTERNAL: row('defect', 'an unexpected failure'),
  ERR_MALFORMED_LINE: row('refused', 'a line of an input file is malformed'),
  ERR_NOT_CONFIRMED: row('refused', 'a command that cannot be undone was not confirmed'),
  // Log and disk
  ERR_CODEC_MISMATCH: row('refused', "the ledger's codec differs from the configured one"),
  ERR_CRYPTO_UNAVAILABLE: row('refused', 'this runtime lacks AES-256-GCM or HMAC-SHA256'),
  ERR_DIRECTORY_LOST: row(
    'fault',
    "an open log's directory, or a file in it, was removed, moved or replaced",
  ),
  ERR_DISK_FULL: row('later', 'no space left; nothing was appended and the log stays readable'),
  ERR_FORMAT_NEWER: row('fault', 'the files were written by a newer version'),
  ERR_FRAME_CORRUPT: row('refused', 'a frame failed verification'),
  ERR_IDENTITY_MISMATCH: row(
    'refused',
    'the directory belongs to another cluster, partition or replica',
  ),
  ERR_INDEX_COMPACTED: row('refused', 'the entries have been compacted'),
  ERR_INDEX_MISMATCH: row('refused', 'the append would not get the index that it expects'),
  ERR_INDEX_OUT_OF_RANGE: row('refused', 'there is no entry at that index'),
  ERR_IO: row('fault', 'a system call failed'),
  ERR_KEY_UNKNOWN_EPOCH: row(
    'refused',
    'the log needs a key epoch that the key ring does not hold',
  ),
  ERR_KEY_WRONG: row('refused', "the key for the log's epoch is not the one it was written with"),
  ERR_LOCKED: row('refused', 'another process uses the directory'),
  ERR_LOG_CORRUPT: row('fault', 'durable log data is corrupt'),
  ERR_LOG_POISONED: row('fault', 'an earlier write or sync failed; the log rejects writes'),
  ERR_LOG_QUARANTINED: row('fault', 'corruption was found in an open log; it rejects writes'),
  ERR_LOG_ROLLED_BACK: row('fault', 'the log was rolled back to before its anchor'),
  ERR_LOG_TRUNCATED: row('refused', "entries before a reader's position were dropped"),
  ERR_LOG_UNPROTECTED: row(
    'refused',
    'a segment lacks the encryption or MAC that the keys require',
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
    'the directory is on an in-memory, network or FUSE file system',
  ),
  // Key files
  ERR_KEY_FILE_EXISTS: row('refused', 'the key file already exists, or is being written'),
  ERR_KEY_FILE_EXPOSED: row('refused', 'the key file is accessible to other users'),
  ERR_KEY_FILE_INVALID: row('refused', 'the key file is unreadable or malformed'),
  ERR_KEY_PROVIDER_FAILED: row('later', 'the function that provides the keys failed'),
  // Consensus and sessions
  ERR_APPLY_FAULT: row('fault', 'the state machine threw; the partition stopped'),
  ERR_REPLICAS_DIFFER: row('defect', 'replicas have different states at the same index'),
  ERR_BUSY: row('later', 'the node is overloaded, or a queue is full'),
  ERR_CONTROL_UNAVAILABLE: row('later', 'the control plane has no quorum, or is not enabled'),
  ERR_GATE_CLOSED: row('refused', 'the feature needs an upgrade that has not been finalized'),
  ERR_IDEMPOTENCY_KEY_REUSED: row(
    'refused',
    'the idempotency key was used for a different request',
  ),
  ERR_MEMBERSHIP_BUSY: row('later', 'the leader is not ready for another membership change'),
  ERR_MEMBERSHIP_REFUSED: row('refused', 'the change is not valid in the current configuration'),
  ERR_NODE_UNKNOWN: row('refused', 'the cluster has no node of that name'),
  ERR_BARRIER: row('refused', 'the state of the activation barrier does not permit that'),
  ERR_FENCE_EPOCH: row('refused', 'the partition was frozen with another fence epoch'),
  ERR_FROZEN: row('refused', 'the partition is frozen; nothing was applied'),
  ERR_ROUTING_EPOCH: row('refused', "the request's routing epoch is stale; nothing was done"),
  ERR_PLACEMENT_REFUSED: row('refused', 'the available nodes cannot satisfy the placement'),
  ERR_HISTORY_CHANGED: row(
    'refused',
    'the partition was rolled back, recovered by force, deleted or created again',
  ),
  ERR_NO_LEADER: row('elsewhere', 'a subscription found no replica that follows a leader'),
  ERR_NOT_LEADER: row('elsewhere', 'this node does not lead the partition'),
  ERR_PROPOSAL_LOST: row('open', 'leadership changed before the proposal committed'),
  ERR_RESULT_GONE: row('refused', 'the proposal was applied, but its result is unavailable'),
  ERR_COMMAND_INVALID: row(
    'refused',
    'the state machine of the partition cannot read the command; nothing was proposed',
  ),
  ERR_INVALID_RETURN_VALUE: row('refused', 'a method of the state machine returned the wrong type'),
  ERR_MACHINE_MISMATCH: row('refused', 'the partition runs a different kind of state machine'),
  ERR_STATE_FULL: row(
    'later',
    'the state machines have reached their memory limit; nothing was applied',
  ),
  ERR_SESSION_EXPIRED: row('refused', 'the session is no longer in the replicated table'),
  ERR_SESSION_GAP: row('later', 'an earlier proposal of the session is missing'),
  ERR_TRANSFER_FAILED: row('open', 'the target did not become leader'),
  ERR_TRANSFER_REFUSED: row('refused', 'the target cannot become leader'),
  ERR_TRANSFER_TOO_SOON: row('later', 'the leader was elected too recently for a transfer'),
  // Key-value store
  ERR_LEASE_EXPIRED: row('refused', 'the lease was revoked, or was not renewed in time'),
  ERR_LOCK_LOST: row('refused', "the key of a lock's holder was deleted"),
  ERR_SCAN_INTERRUPTED: row('later', 'the node no longer holds the moment that a scan was reading'),
  // Typed state machines
  ERR_COMMAND_UNKNOWN: row(
    'refused',
    'the running version of the machine lacks the command or query',
  ),
  ERR_FENCED: row('refused', 'the command was fenced to another term; nothing was applied'),
  ERR_JOB_FAILED: row('later', 'a `whileLeader` job threw'),
  ERR_MACHINE_CHECK: row('refused', '`checkMachine` found a defect in the machine'),
  ERR_MIGRATION_FAILED: row('refused', 'a migration failed, and has changed nothing'),
  ERR_MOUNT_CALL_FAILED: row('later', 'a call of a mounted SQLite connection failed'),
  ERR_DEPOSED: row('refused', 'an application with `standby` is no longer the active one'),
  ERR_NOT_DEPLOYED: row(
    'later',
    'the node that got the call lacks that command or query of the database',
  ),
  ERR_REJECTED: row('refused', 'the command or query threw'),
  ERR_TIMER_FAILED: row('refused', 'the command of a timer threw, or no longer exists'),
  // Snapshots
  ERR_BACKUP_FOREIGN: row('refused', 'the backup holds a different history under the same names'),
  ERR_BACKUP_UNAVAILABLE: row('later', 'the directory or bucket of a backup cannot be used'),
  ERR_BACKUP_INCOMPLETE: row('refused', 'the backup does not contain the requested entry'),
  ERR_SNAPSHOT_CORRUPT: row('refused', 'a snapshot is incomplete or corrupt'),
  ERR_SNAPSHOT_REFUSED: row(
    'refused',
    'a snapshot belongs to another partition, or lacks a trusted signature',
  ),
  ERR_SNAPSHOT_UNAVAILABLE: row('later', 'the node does not have the requested snapshot'),
  ERR_SNAPSHOT_UNSUPPORTED: row('refused', 'the state machine does not support snapshots'),
  // Certificates
  ERR_CERTIFICATE: row('refused', 'a certificate was rejected'),
  ERR_CERTIFICATE_FILES: row('refused', 'a certificate, key or CA file cannot be used'),
  ERR_FILE_EXISTS: row('refused', 'the file already exists and will not be overwritten'),
  ERR_TLS_REQUIRED: row('refused', 'a non-loopback address requires a certificate'),
  // Network
  ERR_CLUSTER_MISMATCH: row('stranger', 'the peer belongs to another cluster'),
  ERR_CONNECTION_LOST: row('elsewhere', 'the connection closed before the response'),
  ERR_EPOCH_MISMATCH: row(
    'refused',
    'the replicas are in different epochs after a forced recovery',
  ),
  ERR_FRAME_TOO_LARGE: row('refused', 'a frame exceeds the body limit'),
  ERR_PARTITION_UNKNOWN: row('elsewhere', 'the node does not hold the partition'),
  ERR_PROTOCOL: row('stranger', 'the peer broke the protocol'),
  ERR_REPLICA_MISMATCH: row('stranger', 'the peer is not the replica it is configured to be'),
  ERR_REPLICA_REPLACED: row('refused', "the replica's log is not the one that its peers know"),
  ERR_UNAVAILABLE: row('elsewhere', 'no endpoint could be reached'),
  ERR_VERSION_MISMATCH: row('stranger', 'the peer speaks another protocol version'),
  // Administration
  ERR_FORBIDDEN: row('refused', 'the caller lacks the role that the call needs'),
  ERR_NOT_FOUND: row('refused', 'the resource does not exist'),
  ERR_PACKAGE_MISSING: row('refused', 'an optional package that the call needs is not installed'),
} as const satisfies Record<string, CodeRow>

/** A stable error code; messages may change, codes do not. */
export type ErrorCode = keyof typeof errorCodes

/** A used-up quota counts as a full disk. */
export const isNoSpaceCode = (code: string | null | undefined): boolean =>
  code === 'ERR_DISK_FULL' || code === 'ERR_QUOTA_EXCEEDED'

/** What an error carries besides its code and message. */
export interface ErrorDetails {
  /** Whether the operation may still take effect. Default: `not-applied`. */
  readonly outcome?: Outcome
  /** The underlying error, exposed as the standard `Error.cause`. */
  readonly cause?: unknown
  /** Values a caller may branch on or print: path, errno, syscall, segment, offset, index, leaderHint. */
  readonly fields?: Readonly<Record<string, unknown>>
}

let rewrite: ((text: string) => string) | null = null

/** From now on, the message and the text fields of each new error pass through this function. */
export function rewriteErrorTexts(rewriteText: (text: string) => string): void {
  rewrite = rewriteText
}

const rewritten = <Value>(value: Value): Value | string =>
  rewrite !== null && typeof value === 'string' ? rewrite(value) : value

function rewrittenFields(fields: ClustorError['fields']): ClustorError['fields'] {
  const entries = rewrite === null ? [] : Object.entries(fields)
  if (entries.every(([, value]) => Object.is(rewritten(value), value))) return fields
  return Object.fromEntries(entries.map(([name, value]) => [name, rewritten(value)]))
}

/** The one error class of the package: branch on `code`, never on the message. */
export class ClustorError extends Error {
  /** Identifies the failure; branch on it instead of the message. See docs/reference/errors.md. */
  readonly code: ErrorCode
  /** Whether a retry may succeed; check `outcome` before repeating a write. */
  readonly retryable: boolean
  /** What the failure leaves behind: the class of its code. */
  readonly effect: Effect
  /** `unknown` when the operation may still take effect; `not-applied` when it certainly did not. */
  readonly outcome: Outcome
  /** Details that depend on the code, such as `path` or `leaderHint`; empty if there are none. */
  readonly fields: Readonly<Record<string, unknown>>

  /** Derives `effect` and `retryable` from the code. */
  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(rewritten(message), details.cause === undefined ? undefined : { cause: details.cause })
    this.name = 'ClustorError'
    this.code = code
    this.effect = errorCodes[code].effect
    this.retryable = errorCodes[code].retryable
    this.outcome = details.outcome ?? 'not-applied'
    this.fields = rewrittenFields(details.fields ?? {})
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

/** Also true for an error of another realm: under Jest, those of Node.js and of the addon are not instances of the global `Error`. */
export const isError = (value: unknown): value is Error =>
  value instanceof Error || Object.prototype.toString.call(value) === '[object Error]'

/** The message of whatever was thrown. */
export const messageOf = (error: unknown): string =>
  isError(error) ? error.message : String(error)

/** Follows the path in the message about a file that was copied over a replica's own. `why` then gives the remedy for that. */
export const foreignFile = 'is a foreign file'

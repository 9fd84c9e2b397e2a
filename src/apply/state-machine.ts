import type { ClustorError } from '../base/errors.js'
import type { LogIndex, Term } from '../base/ids.js'

/** One committed entry as a state machine sees it: the proposer's bytes and where they stand in the log.
 *  `payload` is a view: copy what is kept, or the memory of the whole batch stays alive with it. */
export interface CommittedEntry {
  /** The position in the log; internal entries leave gaps between the indexes a machine sees. */
  readonly index: LogIndex
  /** The Raft term in which the leader appended the entry. */
  readonly term: Term
  /** The proposed bytes, as a view into the batch; copy them to keep them. */
  readonly payload: Uint8Array
}

/** Committed entries in log order. Indexes rise, with gaps where the log holds entries that are not the machine's own
 *  (a new leader's empty entry, session commands, retries that were applied before). */
export type CommittedBatch = readonly CommittedEntry[]

/** The moment that a snapshot shows. */
export interface SnapshotMoment {
  /** The state is that after this entry and no later one. */
  readonly index: LogIndex
  /** Aborted when the snapshot is no longer needed: release what was kept for it. */
  readonly signal: AbortSignal
}

/** What `stateDigest` returns. */
export type StateDigest = string | Uint8Array | AsyncIterable<Uint8Array> | null

/** How much the state of this node's machines may still grow. */
export interface StateRoom {
  /** Below zero when they hold more than `stateBytesMax`; Infinity without a bound. */
  readonly bytesLeft: number
}

/** The key of a machine's method that makes its own files durable. It is a symbol, since a machine may use any name for itself. */
export const syncState: unique symbol = Symbol.for('clustor.syncState')

/** The key with which a machine asks to be replaced after a disk error, so that its replica returns without a restart. */
export const reopenable: unique symbol = Symbol.for('clustor.reopenable')

/** The key with which a machine promises to keep no view of a payload, so that the memory of large writes is used again. */
export const borrowsPayloads: unique symbol = Symbol.for('clustor.borrowsPayloads')

/** The key of a method of clustor's own machines. It estimates by how many bytes a proposal would grow the state, and changes nothing. */
export const growthOf = Symbol('growth of a proposal')

/** What a user replicates. Every replica gets the same entries in the same order, so `apply` must depend on nothing but
 *  its input and the machine's state: no clock, no randomness, no environment, no locale, and nothing that ends where the
 *  process ends, such as the depth of its stack or the size of its heap.
 *  A machine starts empty, or with what it keeps in its directory (`durableIndex`). */
export interface StateMachine {
  /** What kind of machine this is, such as `key-value`: lower-case words with dashes. A client that speaks the language of
   *  another kind is refused before it proposes anything. Absent: clients are not asked. */
  readonly kind?: string
  /** Bytes of memory that the state takes, about; absent for state that lives on disk. `admit` hears what is left for it. */
  readonly stateBytes?: number
  /** Whether the node opens the replica again when an I/O error has stopped it. It then closes this machine, and calls the factory,
   *  which must return a new one. `node.whenOpen` gives the new replica. Default: it stays stopped until the node restarts. */
  readonly [reopenable]?: boolean
  /** Whether a payload needs to be valid only until `admit` has returned, or `apply` has ended. The machine must then copy what it
   *  keeps, and what it returns inside an object. Large writes become much cheaper. Default: payloads stay valid for ever. */
  readonly [borrowsPayloads]?: boolean
  /** Looks at a proposal on the leader, before it gets its place in the log. Throw a ClustorError to refuse it: no machine sees
   *  it, and its proposer hears the error. This is the place for what cannot be decoded, and for what depends on this process,
   *  such as its memory or its clock. What it lets through must not make `apply` throw, on no replica. */
  admit?(payload: Uint8Array, room: StateRoom): void
  /** Applies a batch in order.
   *  @returns one result per entry, in order; it goes to the proposer. A remote client gets bytes
   *  as they are, undefined and null as no bytes, and anything else as its JSON text.
   *  In a session the result is copied when `apply` has returned, and a retry gets that copy.
   *  A throw or a rejection is an apply fault: the partition stops with ERR_APPLY_FAULT and nothing is skipped.
   *  The next batch comes only after this one has ended. */
  apply(batch: CommittedBatch): readonly unknown[] | Promise<readonly unknown[]>
  /** Answers a read of a remote client from the applied state, without changing it. */
  query?(request: Uint8Array): Uint8Array | Promise<Uint8Array>
  /** The state at one moment as a stream of bytes. Called between two batches, and the first chunk is taken before the next
   *  batch; then `apply` goes on while the rest is read, and the stream still shows `at.index`.
   *  Chunks are copied as they are yielded. Anything but bytes fails the snapshot with ERR_INVALID_RETURN_VALUE.
   *  A partition whose machine has no `snapshot` keeps its whole log. */
  snapshot?(at: SnapshotMoment): AsyncIterable<Uint8Array>
  /** What replicas compare to detect divergence. By default that is the bytes of `snapshot`; define this if equal states can give
   *  different bytes. Called between two batches. The next batch waits for a promise, and for the first chunk of a stream.
   *  @returns text, bytes or a stream that equal states have in common; null to take no part in comparisons. */
  stateDigest?(at: SnapshotMoment): StateDigest | Promise<StateDigest>
  /** Replaces the whole state with that of a snapshot, whose chunks come with other bounds than they were made with. Called
   *  between two batches, and again from the beginning when the process ended in the middle.
   *  A rejection stops the partition. */
  restore?(chunks: AsyncIterable<Uint8Array>, at: { readonly index: LogIndex }): Promise<void>
  /** For machines that keep their state in files of their own: everything up to this entry is durable there, and is not
   *  applied again after a restart. 0 for nothing, and from the beginning of `restore` to its end. */
  durableIndex?(): LogIndex
  /** For machines with `durableIndex`, `snapshot` and `restore`: makes the state durable in their own files, so that `durableIndex`
   *  is at least `at.index` from then on, also after a power failure. The log is then compacted without a copy of the state, and
   *  `snapshot` is called only for a peer or a backup. Called between two batches; the next batch waits for it.
   *  @returns false to have a copy taken this time. */
  [syncState]?(at: SnapshotMoment): boolean | Promise<boolean>
  /** Releases the machine's resources. Called once, after the last `apply` has ended, when the partition is closed, moved away,
   *  deleted or reopened, and when the node closes. It is awaited for at most `shutdownTimeoutMs`, and a failure is reported to
   *  `onProblem`. It is not called if it has parameters, or if the program has called it since the partition opened. */
  close?(...none: never[]): unknown
}

/** The key of `Stamping`. It is a symbol, since a program's machine may use any name for a method of its own. */
export const stampProposal = Symbol('stamp proposal')

/** How much longer `stampProposal` may make a proposal. */
export const stampBytesMax = 8

/** The key of `Described`. */
export const describeMachine = Symbol('describe machine')

/** A machine of clustor's own that adds to the status of its partition. */
export interface Described {
  [describeMachine]?(): MachineDescription
}

export interface MachineDescription {
  readonly version: number
  readonly remarks: readonly string[]
  readonly databaseFile?: DatabaseFileStatus
  readonly databaseLog?: DatabaseLogStatus
  readonly temporaryBytes?: number
  readonly application?: ApplicationStatus
}

/** How an active application has ended by itself. */
export type ApplicationEnding = 'stopped' | 'crashed' | 'handover' | 'rolled-back'

/** The last application with `standby` that became active on a database. */
export interface ApplicationStatus {
  /** The node on which it runs. */
  readonly node: string
  /** Grows by at least one with each takeover. */
  readonly generation: number
  /** When it became active, by its own clock. */
  readonly sinceMs: number
  /** The node of the application before it; null for the first. */
  readonly previous: string | null
  /** What happened to that one. `silent`: it was not heard for `failoverMs`. `restarted`: its own node started again without it. */
  readonly cause: ApplicationEnding | 'first-start' | 'silent' | 'restarted'
  /** How many applications in a row have crashed. A run of half a minute begins a new count. */
  readonly crashCount: number
  /** Whether the reporting node has heard it within `failoverMs`. Only the status of a whole node has this. */
  readonly isRunning?: boolean
  /** The node that an operator has chosen to follow it. */
  readonly successor?: string
  /** Absent while it runs, and if it was killed or is cut off. */
  readonly ended?: { readonly how: ApplicationEnding; readonly atMs: number }
}

/** What the log of a `defineDatabase` partition carries. */
export type DatabaseLogStatus =
  | { readonly carries: 'pages' }
  | {
      readonly carries: 'statements'
      /** The size of `state.db`, all of which passes through the log in a switch to pages. */
      readonly fileBytes: number
    }

/** How a replica keeps its SQLite database. */
export interface DatabaseFileStatus {
  /** `wal` is a plain SQLite file. The others are files of the page store. */
  readonly format: 'wal' | 'checksummed' | 'encrypted'
  /** The oldest key epoch that the file needs; 0 unless it is encrypted. */
  readonly keyEpoch: number
}

/** The keys of `Refusing`. */
export const refuseProposals = Symbol('refuse proposals')
export const isProposingRepair = Symbol('is proposing repair')
export const isRequestingLock = Symbol('is requesting the write lock')

/** A machine of clustor's own that cannot always lead. */
export interface Refusing {
  /** Why callers must wait or find another leader; null if they need not. Unlike a refusal by `admit`, it is not final. */
  [refuseProposals]?(): ClustorError | null
  /** Whether the current proposal is not a caller's write, and may be needed before other replicas can be filled. */
  [isProposingRepair]?(): boolean
  /** Whether the current proposal only waits for a `Hold`. Their number and their wait have limits of their own, so a long queue is
   *  no reason to refuse it. */
  [isRequestingLock]?(): boolean
}

/** The key of `KeepingLog`. */
export const needsWholeLog = Symbol('needs whole log')

/** A machine of clustor's own whose state must not always replace that of a peer. */
export interface KeepingLog {
  /** Whether the log must not be compacted now, so that an absent peer can catch up with its own state. */
  [needsWholeLog]?(): boolean
}

/** A machine of clustor's own that writes into proposals. */
export interface Stamping {
  /** Changes the proposal `bytes[start, end)` as it enters the log, with what only the leader may decide, such as the time. Every
   *  replica applies the changed bytes. It gets the log's own copy, may get a payload that `admit` has not seen, and must not throw.
   *  @returns the new end, at most `endMax`. */
  [stampProposal]?(bytes: Buffer, start: number, end: number, endMax: number): number
}

/** What a machine is made with. */
export interface MachineContext {
  /** The name of its partition. */
  readonly partition: string
  /** A directory of this machine alone, for a machine that keeps files. It is there, and survives restarts.
   *  It is relative if `dataDir` is. A program that calls `process.chdir` must then read it from the context again. */
  readonly directory: string
}

/** Makes the state machine of a partition when the partition is opened. */
export type MachineFactory<Machine extends StateMachine = StateMachine> = (
  context: MachineContext,
) => Machine | Promise<Machine>

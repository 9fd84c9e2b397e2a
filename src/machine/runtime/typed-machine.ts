import { executeProposals } from '../../apply/execution.js'
import type { Execution } from '../../apply/execution.js'
import type { PackedEntries, PackedResults } from '../../apply/packed-batch.js'
import {
  applyAsPacked,
  defineChunkMethods,
  definePackedMethods,
} from '../../apply/packed-methods.js'
import { flushState, pinState, stageState } from '../../apply/pinned-state.js'
import type { PinnedState } from '../../apply/pinned-state.js'
import { timeCall } from '../../apply/call-table.js'
import {
  describeMachine,
  isProposingRepair,
  isRequestingLock,
  needsWholeLog,
  refuseProposals,
  growthOf,
  reopenable,
  stampProposal,
  syncState,
} from '../../apply/state-machine.js'
import type {
  CommittedBatch,
  CommittedEntry,
  MachineContext,
  MachineDescription,
  SnapshotMoment,
  StateMachine,
  StateRoom,
} from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex } from '../../base/ids.js'
import type { RoleCheck } from '../../transport/wire/client-service.js'
import { encodeResult } from '../codec/replies.js'
import { keepTimeLeft, sentTimeLeft } from '../entries/caller-time.js'
import {
  appendCheck,
  callFormat,
  databaseFormat,
  decodeEntry,
  decodeQuery,
  headerBytes,
  looksLikeCommand,
  partFormat,
  stampEntry,
  statementsFormat,
  typedKind,
} from '../entries/entries.js'
import type { EngineQuery } from '../entries/entries.js'
import type { EventFeed } from '../metadata/event-log.js'
import type { Activation, MachineCode } from '../metadata/machine-code.js'
import type { MachineMetadata } from '../metadata/machine-metadata.js'
import type { TimerSchedule } from '../metadata/timers.js'
import type { StateReport } from '../metadata/verdict.js'
import { MachineState } from '../state/machine-state.js'
import type { Migration } from '../state/migration.js'
import { ResultChecks } from '../state/result-checks.js'
import { runQuery } from '../state/run-handler.js'
import { StateLimit } from '../state/state-limit.js'
import type { FileFormat } from '../storage/file-host.js'
import { databaseParts } from './database-part.js'
import type { DatabasePart } from './database-part.js'
import { EntryRunner } from './entry-runner.js'
import { Readers } from './readers.js'

type Privilege = 'task' | 'transaction' | 'verdict'

/** Runs a definition as a `StateMachine`.
 *
 *  Which version runs and which commands exist is decided by entries of the log, never by the code that a node happens to have. A
 *  replica that lacks what an entry needs stops; it does not skip the entry. */
export class TypedMachine implements StateMachine {
  readonly kind = typedKind
  readonly [reopenable] = true
  readonly code: MachineCode
  readonly context: MachineContext | undefined
  readonly state: MachineState
  readonly checks: ResultChecks
  /** Set, like `executeProposals`, only for a definition of `defineDatabase`. */
  readonly database: DatabasePart | null
  declare readonly [executeProposals]?: () => Execution
  /** Defined only for a machine on disk, because a replica can apply entries earlier if this method is absent. */
  declare readonly durableIndex?: () => LogIndex
  /** Allows one last snapshot of an outvoted state. */
  isBeingSetAside = false
  /** While its file gets another format, the replica applies no entries. */
  isConverting = false
  /** Why this node's newest migration has not been applied. */
  migrationFailure: string | null = null
  /** The last migration that has run or was rejected since the machine was opened; 0 for none. */
  migrationIndex = 0
  defaultTimeoutMs = (): number => Infinity
  /** Whether the other voters could elect a leader while this one is busy. */
  canFailOver = (): boolean => true
  readonly #readers = new Readers((request) => this.#answer(decodeQuery(request)))
  readonly #runner = new EntryRunner(this)
  readonly #limit: StateLimit
  #reportAtDigest: StateReport | null = null
  #privilege: Privilege | null = null
  /** Set while the proposals of a remote caller are admitted. */
  #checkRole: RoleCheck | null = null

  static {
    definePackedMethods(this.prototype, {
      apply: (machine, entries, results) =>
        machine.#applyPacked(entries, results, { mayPause: true }),
      admit: (bytes, start, end, room) => room.bytesLeft > 0 && looksLikeCommand(bytes, start, end),
    })
    defineChunkMethods(this.prototype, ['restore'])
  }

  /** @throws ERR_APPLY_FAULT when the data on disk needs another version; as `MachineState`. */
  constructor(code: MachineCode, context?: MachineContext) {
    this.code = code
    this.context = context
    const database = (this.database = databaseParts.get(code.newest)?.(this) ?? null)
    if (database !== null) this[executeProposals] = () => database.execute()
    this.state = new MachineState(code, context)
    this.checks = new ResultChecks(code, this.state)
    this.#limit = new StateLimit(this.state)
    if (code.newest.openDisk !== null) this.durableIndex = () => asIndex(this.state.savedIndex)
    try {
      this.#resume(this.state.savedIndex)
    } catch (error) {
      this.#readers.close()
      this.#limit.close()
      this.state.abandon()
      throw error
    }
  }

  get metadata(): MachineMetadata {
    return this.state.metadata
  }

  get timers(): TimerSchedule {
    return (this.database?.stored ?? this.metadata).timers
  }

  get events(): EventFeed {
    return (this.database?.stored ?? this.metadata).events
  }

  get stateBytes(): number {
    return this.#limit.bytes
  }

  /** The readers of events and live queries that wait here. */
  get readerCount(): number {
    return this.#readers.count
  }

  get activation(): Activation {
    return this.metadata.activation
  }

  /** What this replica knew about its state when its last digest began. */
  get reportAtDigest(): StateReport | null {
    return this.#reportAtDigest
  }

  /** Admits the task or verdict that the callback proposes. Clients cannot propose such entries. */
  privileged<Value>(kind: Privilege, propose: () => Value): Value {
    this.#privilege = kind
    try {
      return propose()
    } finally {
      this.#privilege = null
    }
  }

  /** Admits the SQL that the callback proposes, if its caller has the role for that. */
  forCaller(checkRole: RoleCheck, propose: () => void): void {
    this.#checkRole = checkRole
    try {
      propose()
    } finally {
      this.#checkRole = null
    }
  }

  [describeMachine](): MachineDescription {
    const dispute = this.checks.isDisputed ? this.checks.refusal('ERR_UNAVAILABLE').message : null
    const progress = this.database?.progress ?? null
    const remarks = [dispute, this.migrationFailure, progress].filter((remark) => remark !== null)
    const file = this.state.isOnDisk ? this.state.file : null
    const application = this.database?.application ?? null
    return {
      version: this.#migrationCount ?? this.activation.version,
      remarks,
      ...(file && { databaseFile: { format: file.format, keyEpoch: file.keyEpoch } }),
      ...(file && { temporaryBytes: file.temporaryBytes }),
      ...(file && this.database?.isActive === true && { databaseLog: this.database.logStatus }),
      ...(application && { application }),
    }
  }

  [refuseProposals](): ClustorError | null {
    return this.#privilege === null ? this.#unavailableError : null
  }

  [needsWholeLog](): boolean {
    return this.checks.hasOpenDispute
  }

  [isProposingRepair](): boolean {
    return this.#privilege === 'verdict'
  }

  [isRequestingLock](): boolean {
    return this.#privilege === 'transaction'
  }

  /** Why no command or query may run here. */
  get #unavailableError(): ClustorError | null {
    if (this.checks.isDisputed) return this.checks.refusal('ERR_UNAVAILABLE')
    if (this.isConverting) return convertingError()
    return this.database?.unavailableError ?? null
  }

  get #migrationCount(): number | undefined {
    return this.database?.isActive === true ? this.metadata.migrations.records.size : undefined
  }

  admit(payload: Uint8Array, room: StateRoom = { bytesLeft: Infinity }): void {
    if (this.#privilege !== null) return
    if (payload[0] === statementsFormat && this.database !== null) {
      this.#assertMayWriteSql()
      return
    }
    this.#limit.admit(payload, room, this.#runner.running)
    if (looksLikeCommand(payload)) return
    const entry = decodeEntry(payload, this.activation)
    if (entry.kind === 'verdict')
      throw new ClustorError('ERR_COMMAND_INVALID', 'only the leader can propose a verdict')
    if (entry.kind !== 'activation') return
    const { version, commands, storage } = entry.to
    const own = this.code.versions.find((each) => each.version === version)
    const isKnown = own !== undefined && own.storage === storage
    if (isKnown && commands.every((name) => own.commands.has(name))) return
    const message = `the leader does not have version ${version} of the state machine with all of its commands`
    throw new ClustorError('ERR_COMMAND_UNKNOWN', message)
  }

  [growthOf](payload: Uint8Array): number {
    return this.#limit.growthOf(payload, this.#runner.running)
  }

  [stampProposal](bytes: Buffer, start: number, end: number, endMax: number): number {
    // A follower queues proposals without `admit`, and may be elected before it has refused them.
    if (end > start && bytes[start] === databaseFormat && this.#privilege === null) bytes[start] = 0
    if (end > start && bytes[start] === statementsFormat && !this.#mayWriteSql()) bytes[start] = 0
    if (end > start && (bytes[start] === callFormat || bytes[start] === partFormat))
      bytes[start] = 0
    const keepsTime = this.database?.isActive === true && end - start >= headerBytes
    const timeLeftMs = keepsTime ? sentTimeLeft(bytes, start) : 0
    stampEntry(bytes, Date.now(), start, end)
    if (keepsTime) keepTimeLeft(bytes, start, timeLeftMs)
    if (!this.checks.isRecording) return end
    return appendCheck(bytes, start, end, endMax, this.metadata.results.newest)
  }

  apply(batch: CommittedBatch): readonly Uint8Array[] {
    return applyAsPacked(batch, (entries, results) => this.#applyPacked(entries, results))
  }

  /** @param timeoutMs after which the query's SQL is interrupted. */
  query(request: Uint8Array, timeoutMs?: number): Uint8Array | Promise<Uint8Array> {
    const { name, input } = decodeQuery(request)
    if (name === null && input === null) {
      return encodeResult({
        ...this.activation,
        migrationCount: this.#migrationCount,
        ...(!this.canFailOver() && { hasNoFailover: true }),
      })
    }
    if (name === null) return this.#answerEngine(input as EngineQuery | null)
    return this.#answer({ name, input }, timeoutMs)
  }

  snapshot({ index, signal }: SnapshotMoment): AsyncIterable<Uint8Array> {
    // Without a snapshot, the original code can still replay the log.
    if (this.checks.isDisputed && !this.isBeingSetAside)
      throw this.checks.refusal('ERR_SNAPSHOT_UNAVAILABLE')
    return this.state.snapshot(index, signal)
  }

  [pinState]({ index, signal }: SnapshotMoment): PinnedState | null {
    const assertUndisputed = (): void => {
      if (this.checks.isDisputed) throw this.checks.refusal('ERR_SNAPSHOT_UNAVAILABLE')
    }
    assertUndisputed()
    const pinned = this.state.pin(index, signal)
    if (pinned === null) return null
    return {
      ...pinned,
      read: (offset, count) => pinned.read(offset, count).finally(assertUndisputed),
    }
  }

  [syncState](at: SnapshotMoment): boolean | Promise<boolean> {
    return this[stageState](at) && (this.state.flush()?.then(() => true) ?? true)
  }

  [stageState]({ index }: SnapshotMoment): boolean {
    this.state.sync(index)
    return this.state.isOnDisk
  }

  async [flushState](): Promise<void> {
    await this.state.flush()
  }

  stateDigest({ signal }: SnapshotMoment): AsyncIterable<Uint8Array> {
    this.#reportAtDigest = this.checks.report()
    return this.state.digest(signal)
  }

  async restore(chunks: AsyncIterable<Uint8Array>, at?: { readonly index: number }): Promise<void> {
    await this.state.restore(chunks)
    this.#resume(at?.index ?? 0)
  }

  /** The migration that an entry with this activation would run now. */
  migrationTo(to: Activation, entry: CommittedEntry): Migration {
    return { code: this.code, from: this.activation, to, entry, nowMs: this.metadata.nowMs }
  }

  /** Call it between two batches. Callers wait meanwhile, or go to another replica. */
  async convertFile(format: FileFormat, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    this.state.openTrial?.abort()
    this.isConverting = true
    try {
      await this.state.file?.convert(format, signal)
    } finally {
      this.isConverting = false
      // A transaction that got its turn meanwhile has begun on a connection that is closed now.
      this.state.openTrial?.suspend()
    }
  }

  noteChange(): void {
    this.#readers.noteChange()
  }

  /** @returns a promise if its file needs a last checkpoint, which only a node's machines do. */
  close(): unknown {
    this.#readers.close()
    this.#limit.close()
    this.database?.close()
    return this.state.close()
  }

  #assertMayWriteSql(): void {
    if (this.#checkRole === null || this.database === null)
      throw new ClustorError('ERR_COMMAND_INVALID', 'SQL is proposed only through libsql()')
    this.database.assertMayWriteSql(this.#checkRole)
  }

  #mayWriteSql(): boolean {
    try {
      this.#assertMayWriteSql()
      return true
    } catch {
      return false
    }
  }

  #resume(index: number): void {
    this.#runner.use(this.activation)
    this.checks.noteLoaded(index)
    this.#announce(index)
  }

  #announce(index: number): void {
    this.#readers.announce(index, this.events.lastIndex)
    this.#limit.changed(index)
  }

  #applyPacked(
    entries: PackedEntries,
    results: PackedResults,
    { mayPause } = { mayPause: false },
  ): void {
    this.#runner.mayPause = mayPause
    this.#runner.apply(entries, results)
    this.#announce(entries.indexAt(entries.count - 1) ?? 0)
  }

  #assertReadable(): void {
    const unavailableError = this.#runner.running === null ? notActive() : this.#unavailableError
    if (unavailableError !== null) throw unavailableError
  }

  #answer(
    { name, input }: ReturnType<typeof decodeQuery>,
    timeoutMs = this.defaultTimeoutMs(),
  ): Uint8Array {
    this.#assertReadable()
    const handler = name === null ? undefined : this.#runner.running?.queries.get(name)
    if (name === null || handler === undefined)
      return this.#runner.applier.unknownCallReply('query', String(name))
    return timeCall(this, 'query', name, () =>
      runQuery(this.state, { name, handler, input }, timeoutMs),
    )
  }

  #answerEngine(query: EngineQuery | null): Uint8Array | Promise<Uint8Array> {
    this.#assertReadable()
    if (this.state.isStale) {
      throw new ClustorError('ERR_UNAVAILABLE', 'this replica cannot write to its database')
    }
    if (query?.kind === 'timed') return this.#answer(decodeQuery(query.request), query.timeoutMs)
    if (query?.kind === 'events') return encodeResult(this.events.page(query.after))
    if (query?.kind !== 'wait') return encodeResult(this.activation)
    return this.#readers.wait(query)
  }
}

const convertingError = (): ClustorError =>
  new ClustorError('ERR_UNAVAILABLE', 'this replica is converting its database file')

const notActive = (): ClustorError =>
  new ClustorError('ERR_UNAVAILABLE', 'this replica has not started its state machine yet')

import { entryOf, holdFor } from '../../apply/execution.js'
import type { Execution, Hold, PendingEntry, ProposalEntry } from '../../apply/execution.js'
import { timeCall } from '../../apply/call-table.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { encodeFailure, encodeRejection, encodeResult } from '../../machine/codec/replies.js'
import { withWholeSeed } from '../../machine/entries/caller-time.js'
import {
  callBytes,
  databaseFormat,
  statementsFormat,
  timeOf,
} from '../../machine/entries/entries.js'
import type { CommandEntry } from '../../machine/entries/entries.js'
import { isLastingRefusal } from '../page-log/admission.js'
import type { VoterSpace } from '../page-log/admission.js'
import { decodeStatements } from '../statements/statements-entry.js'
import { decodeAny, encodeRecorded, encodeWithoutKeys } from '../entries/recorded-entry.js'
import type { RecordedCall, RecordedEffects } from '../entries/recorded-entry.js'
import type { ScriptRequest } from '../tasks/task-entry.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { statementTableOf } from './statement-table.js'
import type { ExecutionHost } from '../statements/execution-host.js'
import { digestOfCall, keyReused, replyTo } from '../../machine/metadata/idempotency-keys.js'
import type { KeyedReply } from '../../machine/metadata/idempotency-keys.js'
import type { Handler } from '../../machine/metadata/machine-code.js'
import type { TimerId } from '../../machine/metadata/timers.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import { EntryContext } from '../../machine/state/command-context.js'
import { Effects } from '../../machine/state/effects.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import {
  awaitAdvice,
  fenceRefusal,
  noteRejection,
  scriptName,
  synchronous,
} from '../../machine/state/run-handler.js'
import { PartialWrite, runSteps } from '../statements/run-steps.js'
import type { StepList } from '../statements/steps.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import { transactionTooLarge } from './interactive-transaction.js'
import {
  beyondSizeLimit,
  isPastDeadline,
  notDeployedReply,
  pastDeadlineReply,
  timeoutOf,
} from '../statements/calls.js'
import {
  keyOfTransaction,
  missingOutcome,
  transactionLost,
  transactionName,
} from '../statements/transactions.js'
import type { InteractiveTransaction } from './interactive-transaction.js'
import { heldImportLost } from '../tasks/held-import.js'
import { runScript } from '../tasks/script.js'
import { StatementContext, WriteRecorder } from './write-recorder.js'

/** What a statement log needs from its database. */
export interface StatementLogHost extends ExecutionHost {
  /** How many more commands run within a savepoint of their own. */
  savepointsLeft: number
  /** Whether an entry may carry the results of functions that vary. */
  readonly logsResults: boolean
  /** Null without a node. */
  readonly space: VoterSpace | null
  /** The interactive transactions that are open or wait for their turn, by id. */
  readonly transactions: ReadonlyMap<string, InteractiveTransaction>
}

interface Call {
  readonly name: string
  readonly input: unknown
  readonly handler: Handler
  /** What the entry records even if the command throws. */
  readonly marks: Pick<RecordedEffects, 'key' | 'fired'> | null
  readonly timer?: TimerId
}

/** A savepoint copies every page that changes under it. So a command normally has none, and ends its batch if it writes and then
 *  throws. After such a failure, this number of commands get one. */
const savepointsAfterFailure = 256

/** A write changes at least a page of its table and one of the engine's header. */
const writtenBytesMin = 8192

type Outcome = Pick<RecordedCall, 'reply' | 'writes' | 'effects'>

/** Runs one batch of calls on the leader, in a transaction that is rolled back. It does not change the metadata. */
export class DatabaseExecution implements Execution {
  isOver = false
  readonly mayRunAhead = false
  readonly #machine: MachineParts
  readonly #host: StatementLogHost
  readonly #startMs = performance.now()
  readonly #encodeStatement: (text: string) => string | number
  /** The idempotency keys of this batch. */
  readonly #keys = new Map<string, KeyedReply>()
  /** The timers that this batch has fired, replaced or cancelled. */
  readonly #endedTimers = new Set<string>()
  #base: number
  #nowMs: number
  #loggedEngine: string | undefined
  #isOpen = false
  #bytesMax = 0
  #timeoutMs = Infinity
  #isPastDeadline = false
  /** How the last timer of this batch has ended. */
  #timerEnd: 'finished' | 'stopped' | null = null
  /** When it was last measured in the open transaction. */
  #databaseBytes = 0
  /** By how much the last call has grown the database; null if it has not written. */
  #addedBytes: number | 'unmeasured' | null = null
  /** Set when the batch begins to wait for the disks, which blocks nothing. */
  #endMs: number | null = null

  constructor(machine: MachineParts, host: StatementLogHost) {
    const { metadata } = machine
    this.#machine = machine
    this.#host = host
    this.#encodeStatement = statementTableOf(metadata).encoder()
    this.#base = metadata.database.lastIndex
    this.#nowMs = metadata.nowMs
    this.#loggedEngine = metadata.database.engine
  }

  run(queued: CommittedEntry, bytesMax: number): ProposalEntry | PendingEntry | Hold {
    this.#addedBytes = null
    const base = this.#base
    const result = this.#runQueued(queued, bytesMax)
    return result.kind === 'entry' ? this.#admitted(result, queued, base) : result
  }

  /** Only the growth of the file is known here, and not the pages that a call changes. */
  #admitted(
    entry: ProposalEntry,
    queued: CommittedEntry,
    base: number,
  ): ProposalEntry | PendingEntry {
    const [{ space }, known] = [this.#host, this.#addedBytes]
    if (space === null || known === null) return entry
    const logBytes = entry.payload.length
    const knownBytes = Math.max(known === 'unmeasured' ? 0 : known, logBytes, writtenBytesMin)
    if (space.takesSmallWrite(knownBytes)) return entry
    // That may include the growth of earlier calls. If the call is refused for it, it comes first in a later batch.
    const addedBytes =
      known === 'unmeasured'
        ? Math.max(0, this.#machine.state.disk.size().bytes - this.#databaseBytes)
        : known
    const pageBytes = Math.max(addedBytes, knownBytes)
    this.#close()
    this.isOver = true
    this.#endMs = performance.now()
    const payload = Buffer.from(entry.payload)
    const refuse = this.#refusalOf(queued, base)
    const decided = space
      .claim({ pageBytes, logBytes, unstoredBytes: pageBytes, addedBytes })
      .then((refusal) => () => (refusal === null ? payload : refuse(refusal)))
    return { kind: 'pending', decided, abandon: () => undefined }
  }

  /** Only the first call of a batch is measured by itself. A timer stays due, and a task is ended by its sender. */
  #refusalOf(
    queued: CommittedEntry,
    base: number,
  ): (error: ClustorError) => Uint8Array | ClustorError {
    const isFirst = base === this.#machine.metadata.database.lastIndex
    const isCall = this.#timerEnd === null && queued.payload[0] !== databaseFormat
    if (!isFirst || !isCall) return (error) => error
    const proposal = Buffer.from(withWholeSeed(queued.payload))
    return (error) => {
      if (!isLastingRefusal(error)) return error
      const reply = encodeFailure(error.code, error.message)
      return encodeRecorded(
        { name: 'refused write', base, reply, writes: [], effects: null },
        proposal,
      )
    }
  }

  #runQueued(queued: CommittedEntry, bytesMax: number): ProposalEntry | Hold {
    if (!this.#host.isActive) return this.#execute(queued, bytesMax)
    this.#timeoutMs = timeoutOf(queued.payload, this.#machine)
    this.#isPastDeadline = isPastDeadline(queued.payload)
    // The proposal of a transaction is run twice, and needs the same seed both times.
    if (queued.payload[0] === databaseFormat) return this.#execute(queued, bytesMax)
    const { index, term } = queued
    return this.#execute({ index, term, payload: withWholeSeed(queued.payload) }, bytesMax)
  }

  #execute(proposal: CommittedEntry, bytesMax: number): ProposalEntry | Hold {
    if (this.#machine.state.isStale) {
      this.#host.noteFault()
      throw new ClustorError('ERR_UNAVAILABLE', 'the leader cannot write to its database')
    }
    this.#bytesMax = bytesMax
    this.#nowMs = Math.max(this.#nowMs, timeOf(proposal.payload))
    if (proposal.payload[0] === statementsFormat && this.#host.isActive)
      return entryOf(this.#statements(proposal))
    const entry = decodeAny(proposal.payload, this.#machine.activation)
    const isCall = entry.kind === 'command' || entry.kind === 'timer'
    if (isCall || entry.kind === 'task') this.#machine.checks.assertNoOpenDispute()
    if (isCall && this.#host.isActive) {
      this.#assertAvailable()
      return entryOf(
        entry.kind === 'command'
          ? this.#command(entry, proposal)
          : this.#timer(entry.timer, proposal),
      )
    }
    if (entry.kind === 'task' && entry.task.op === 'script')
      return entryOf(this.#script(entry.task, proposal))
    if (entry.kind === 'task' && entry.task.op === 'transaction')
      return this.#transaction(entry.task.id, proposal)
    if (entry.kind === 'task' && entry.task.op === 'find-outcome')
      return entryOf(this.#findOutcome(entry.task, proposal))
    if (entry.kind === 'task' && entry.task.op === 'turn') throw transactionLost('log-switched')
    if (entry.kind === 'task' && entry.task.op === 'held-import') throw heldImportLost()
    // The log carries statements already, or this leader cannot switch it.
    if (entry.kind === 'task' && entry.task.op === 'choose-log')
      return entryOf(this.#answer('', encodeResult(null), proposal))
    // Any other entry ends the batch, because its changes are known only when it has been applied.
    if (!isCall) this.isOver = true
    return entryOf(proposal.payload)
  }

  end(): null {
    this.#close()
    // Voters delay elections by the reported duration, so that a slow call can be repeated.
    // An interrupted timer is not reported, because this replica will not run it again.
    const durationMs = (this.#endMs ?? performance.now()) - this.#startMs
    if (this.#timerEnd !== 'stopped')
      this.#host.noteDuration(durationMs, this.#timerEnd === 'finished')
    return null
  }

  #close(): void {
    if (this.#isOpen) this.#machine.state.disk.rollback()
    this.#isOpen = false
  }

  #assertAvailable(): void {
    const { unavailableError } = this.#host
    if (unavailableError !== null) throw unavailableError
  }

  #command(entry: CommandEntry, proposal: CommittedEntry): Uint8Array {
    const { name, input, tokens } = entry
    const key =
      entry.key === null ? null : { key: entry.key, digest: digestOfCall(callBytes(tokens)) }
    const handler = this.#machine.code.newest.commands.get(name)
    const reply = (key && this.#knownReply(name, key)) ?? fenceRefusal(entry, proposal)
    if (reply !== null || handler === undefined) {
      return this.#answer(name, reply ?? notDeployedReply('command', name), proposal)
    }
    if (key !== null) this.#timeoutMs = Math.max(this.#timeoutMs, this.#host.keyedTimeoutMs)
    return this.#record({ name, input, handler, marks: key && { key } }, proposal)
  }

  #timer(timer: TimerId, proposal: CommittedEntry): Uint8Array {
    const { metadata, code } = this.#machine
    const call = this.#endedTimers.has(timer.key) ? null : metadata.timers.peek(timer, this.#nowMs)
    const handler = call === null ? undefined : code.newest.commands.get(call.name)
    if (call === null || handler === undefined)
      return this.#answer('', encodeResult(null), proposal)
    this.#timerEnd = 'finished'
    return this.#record({ ...call, handler, timer, marks: { fired: timer.key } }, proposal)
  }

  #script(request: ScriptRequest, proposal: CommittedEntry): Uint8Array {
    const name = scriptName
    const key = { key: request.key, digest: digestOfCall(Buffer.from(request.sql)) }
    const reply = this.#knownReply(name, key)
    if (reply !== null) return this.#answer(name, reply, proposal)
    const handler: Handler = (database) => runScript(database as SqlDatabase, request.sql)
    return this.#record({ name, input: null, handler, marks: { key } }, proposal)
  }

  #statements(proposal: CommittedEntry): Uint8Array {
    this.#machine.checks.assertNoOpenDispute()
    this.#assertAvailable()
    if (this.#isPastDeadline) return this.#answer('SQL batch', pastDeadlineReply(), proposal)
    const record = (undo: 'savepoints' | 'throw'): Uint8Array => {
      const handler: Handler = (database) =>
        runSteps(database as SqlDatabase, decodeStatements(proposal.payload) as StepList, undo)
      return this.#record({ name: 'SQL batch', input: null, handler, marks: null }, proposal)
    }
    const isFirst = !this.#isOpen
    try {
      return record('throw')
    } catch (error) {
      if (!(error instanceof PartialWrite)) throw error
    }
    this.#close()
    if (isFirst) return record('savepoints')
    // The earlier calls are rolled back too. The batch ends with them, and this one stays in the queue.
    this.isOver = true
    throw new ClustorError('ERR_BUSY', 'the statements must run in the next batch')
  }

  /** Its proposal runs twice: to get its turn, and to commit. The key lets a later leader find the outcome. */
  #transaction(id: string, proposal: CommittedEntry): ProposalEntry | Hold {
    const transaction = this.#host.transactions.get(id)
    this.#assertAvailable()
    if (transaction?.phase === 'waiting') {
      // A delayed copy of `begin` must not open a transaction whose outcome the log already has.
      const outcome = this.#knownReply(transactionName, keyOfTransaction(id))
      if (outcome !== null) return entryOf(this.#answer(transactionName, outcome, proposal))
      return holdFor(() => transaction.open(proposal.payload, this.#bytesMax, this.#host))
    }
    if (transaction?.phase !== 'committing') throw transactionLost(transaction?.loss ?? 'withdrawn')
    const writes = transaction.finish()
    this.isOver = true
    if ('code' in writes)
      return entryOf(this.#answer(transactionName, encodeResult(writes), proposal))
    if (writes.length > 0) this.#addedBytes = transaction.addedBytes
    const call = { name: transactionName, marks: { key: keyOfTransaction(id) } }
    const effects = { ...call.marks, timers: [], events: [] }
    const payload = this.#encode(call, { reply: encodeResult(null), writes, effects }, proposal)
    if (!transaction.areKeysOff) return entryOf(payload)
    const wrapped = encodeWithoutKeys(payload)
    if (wrapped.length <= this.#bytesMax) return entryOf(wrapped)
    throw transactionTooLarge()
  }

  #findOutcome({ id, base }: { id: string; base: number }, proposal: CommittedEntry): Uint8Array {
    const { keys, activation } = this.#machine.metadata
    const mayBeForgotten = keys.mayHaveForgotten(this.#base - base, activation.keysMax)
    const reply =
      this.#knownReply(transactionName, keyOfTransaction(id)) ?? missingOutcome({ mayBeForgotten })
    return this.#answer(transactionName, reply, proposal)
  }

  #knownReply(
    name: string,
    { key, digest }: NonNullable<RecordedEffects['key']>,
  ): Uint8Array | null {
    const known = this.#keys.get(key) ?? this.#machine.metadata.keys.find(key)
    return known === undefined ? null : (replyTo(digest, known) ?? keyReused(name))
  }

  #answer(name: string, reply: Uint8Array, proposal: CommittedEntry): Uint8Array {
    return this.#encode({ name, marks: null }, { reply, writes: [], effects: null }, proposal)
  }

  #record(call: Call, proposal: CommittedEntry): Uint8Array {
    const kind = call.marks?.fired === undefined ? 'command' : 'timer'
    const outcome = timeCall(this.#machine, kind, call.name, () =>
      this.#runThroughFaults(call, proposal),
    )
    const { key, fired, timers = [] } = outcome.effects ?? {}
    if (key !== undefined) this.#keys.set(key.key, { digest: key.digest, reply: outcome.reply })
    if (fired !== undefined) this.#endedTimers.add(fired)
    for (const timer of timers) if (timer.key !== null) this.#endedTimers.add(`=${timer.key}`)
    return this.#encode(call, outcome, proposal)
  }

  #encode(
    call: Pick<Call, 'name' | 'marks'>,
    outcome: Outcome,
    proposal: CommittedEntry,
  ): Uint8Array {
    const { reply, writes } = outcome
    const effects = writes.length > 0 ? this.#withEngine(outcome.effects) : outcome.effects
    const base = this.#base
    this.#base = proposal.index
    for (const write of writes) write.statement = this.#encodeStatement(write.statement as string)
    const payload = encodeRecorded(
      { name: call.name, base, reply, writes, effects },
      proposal.payload,
    )
    if (payload.length <= this.#bytesMax) return payload
    return encodeRecorded({ name: '', base, ...this.#tooLarge(call) }, proposal.payload)
  }

  /** Names this node's SQLite in the first write after those of another one. */
  #withEngine(effects: RecordedEffects | null): RecordedEffects | null {
    const { metadata, state } = this.#machine
    const { engine } = state.disk
    if (this.#loggedEngine === engine || !metadata.rules.recordsDisputes) return effects
    this.#loggedEngine = engine
    return { timers: [], events: [], ...effects, engine }
  }

  /** Rejects an oversized call. Its writes may still be in the transaction, so this ends the batch. */
  #tooLarge(call: Pick<Call, 'name' | 'marks'>): Outcome {
    this.isOver = true
    const message = `the writes and the result of ${call.name.slice(0, 100)} exceed proposalBytesMax (${this.#bytesMax} bytes), so nothing was changed; split the work into several calls`
    return failed(call, encodeFailure('ERR_TOO_LARGE', message))
  }

  /** A fault may have rolled the transaction back, so only the first call of a batch is repeated. The store changes its settings
   *  after some faults. */
  #runThroughFaults(call: Call, proposal: CommittedEntry): Outcome {
    const earlierStop = call.timer && this.#host.stoppedTimers.causeOf(call.timer)
    if (earlierStop !== undefined) return stopped(call, earlierStop)
    for (let attemptsLeft = this.#isOpen ? 1 : 2; ;) {
      try {
        return this.#runWithinSizeLimit(call, proposal)
      } catch (cause) {
        if (!(cause instanceof StorageFault) || cause.kind === 'failure') throw cause
        this.#close()
        this.isOver = true
        if (cause instanceof CallStopped && call.timer !== undefined) {
          const { timers } = this.#machine.metadata
          this.#host.stoppedTimers.add(
            call.timer,
            cause,
            (each) => timers.peek(each, Infinity) !== null,
          )
          this.#timerEnd = 'stopped'
        }
        if (cause instanceof CallStopped) return stopped(call, cause)
        if (cause.kind === 'ids-exhausted')
          return failed(call, encodeRejection(new RangeError(cause.message)))
        if (--attemptsLeft > 0) continue
        this.#host.noteFault()
        const code = cause.kind === 'full' ? 'ERR_DISK_FULL' : 'ERR_UNAVAILABLE'
        throw new ClustorError(
          code,
          `the leader cannot run ${call.name}, because ${cause.message}`,
          { cause },
        )
      }
    }
  }

  /** A call that is refused for its size does not use up its idempotency key or its timer. A caller gets the refusal as a reply,
   *  because a client would repeat a thrown one, and hold back the later commands that could make room. */
  #runWithinSizeLimit(call: Call, proposal: CommittedEntry): Outcome {
    const { disk } = this.#machine.state
    const isFirst = !this.#isOpen
    if (isFirst) {
      this.#machine.state.openTrial?.abort()
      this.#isOpen = true
      disk.begin()
      this.#databaseBytes = disk.size().bytes
    }
    const startBytes = this.#databaseBytes
    const outcome = this.#run(call, proposal)
    if (outcome.writes.length === 0) return outcome
    // Measuring takes a good part of the time of a small call.
    if (!isFirst && disk.bytesMax === Infinity) {
      this.#addedBytes = 'unmeasured'
      return outcome
    }
    const { bytes } = disk.size()
    if (bytes <= Math.max(disk.bytesMax, startBytes)) {
      this.#addedBytes = Math.max(0, bytes - startBytes)
      this.#databaseBytes = bytes
      return outcome
    }
    const message = beyondSizeLimit(call.name, disk.bytesMax)
    if (call.marks?.fired !== undefined)
      throw new ClustorError('ERR_DISK_FULL', message, { fields: { name: call.name } })
    // The call's writes are still in the transaction.
    this.isOver = true
    return failed({ marks: null }, encodeFailure('ERR_DISK_FULL', message))
  }

  #run(call: Call, proposal: CommittedEntry): Outcome {
    const { state, code } = this.#machine
    const effects = new Effects(state.metadata, null, {
      nowMs: this.#nowMs,
      commands: code.newest.commands,
    })
    const given = new EntryContext(proposal, this.#nowMs, effects)
    const context = new StatementContext(proposal.payload, this.#nowMs)
    const observer = new WriteRecorder(context, this.#bytesMax)
    const command = (database: unknown): Uint8Array =>
      encodeResult(synchronous(call.handler(database, call.input, given), awaitAdvice))
    const hasNoUndo = this.#host.savepointsLeft === 0
    if (!hasNoUndo) this.#host.savepointsLeft -= 1
    try {
      const reply = sqliteStoreOf(state).write(command, {
        context,
        rules: state.metadata.rules,
        observer,
        trial: 'call',
        logResults: this.#host.logsResults ? observer.logResults : undefined,
        hasNoUndo,
        timeoutMs: this.#timeoutMs,
      })
      if (observer.isOverflowing) return this.#tooLarge(call)
      const { timers, events } = effects
      const hasEffects = call.marks !== null || timers.length + events.length > 0
      return {
        reply,
        writes: observer.writes,
        effects: hasEffects ? { ...call.marks, timers, events } : null,
      }
    } catch (error) {
      if (error instanceof StorageFault || error instanceof PartialWrite) throw error
      noteRejection(call.name, error)
      if (observer.writes.length > 0) {
        this.isOver ||= hasNoUndo
        this.#host.savepointsLeft = savepointsAfterFailure
      }
      return observer.isOverflowing
        ? this.#tooLarge(call)
        : failed(call, encodeRejection(error, 'stack'))
    }
  }
}

const failed = ({ marks }: Pick<Call, 'marks'>, reply: Uint8Array): Outcome => ({
  reply,
  writes: [],
  effects: marks && { ...marks, timers: [], events: [] },
})

/** A timer ends. An idempotency key stays unused, so that the call can be repeated with more time. */
function stopped({ name, marks }: Call, cause: CallStopped): Outcome {
  noteRejection(name, cause)
  const reply = encodeFailure(cause.code, cause.sentenceFor(name))
  return failed({ marks: marks?.fired === undefined ? null : marks }, reply)
}

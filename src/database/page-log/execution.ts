/** Runs the proposals of a leader whose log carries pages (docs/explanation/databases.md). Each runs once, on the result of those
 *  before it. The calls of a batch are followed by one write with all their changes. */
import { afterApply, entryOf } from '../../apply/execution.js'
import type {
  AfterApply,
  Execution,
  ExecutionResult,
  PendingEntry,
  ProposalEntry,
  Hold,
  Parts,
} from '../../apply/execution.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import { encodeFailure, encodeResult } from '../../machine/codec/replies.js'
import { statementsFormat, timeOf } from '../../machine/entries/entries.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { PageLog, Write } from '../../sqlite/page-log/page-log.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { SharedCallsLost } from '../../sqlite/page-log/shared-transaction.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import type { ExecutionHost } from '../statements/execution-host.js'
import { transactionLost } from '../statements/transactions.js'
import { decodeAny } from '../entries/recorded-entry.js'
import type { HeldImport } from '../tasks/held-import.js'
import { isTask } from '../tasks/task-entry.js'
import type { TaskEntry } from '../tasks/task-entry.js'
import { isLastingRefusal, writeTooLarge } from './admission.js'
import type { VoterSpace } from './admission.js'
import { BatchWriter } from './batch-writer.js'
import { CallRunner } from './call-runner.js'
import type { CallFrame, CallHost } from './call-runner.js'
import type { GroupHead } from './entries.js'
import { plainEntry } from './note.js'
import type { Rehearsals } from './rehearsal.js'
import type { TaskRunner } from './task-runner.js'
import { VolumeFilled } from './through-faults.js'
import { WriteParts } from './write-parts.js'

/** The state on which a node writes while it holds the write lock. */
export interface StartingPoint {
  /** The index of the last entry before it. */
  readonly base: number
  readonly checksum: bigint | null
  readonly nowMs: number
  /** Of a transaction's entry. */
  readonly bytesMax: number
}

/** Finished transactions: the payloads of their entries, and their changes, which are a layer of the leader. */
export interface WriteBatch {
  readonly entries: readonly Uint8Array[]
  readonly write: Write
}

/** What the holder of the write lock has done since its proposal last ran. */
export interface LockProgress {
  readonly kind: 'progress'
  readonly submitted: WriteBatch | undefined
  /** Whether the grant has ended. */
  readonly isLast: boolean
}

/** What an execution needs to grant the write lock (src/database/write-lock). */
export interface Granter {
  /** Whether a node holds the lock. */
  readonly isGranted: boolean
  /** The id of the lock request that is granted, if this is its payload. It runs twice for each write, so this saves decoding it. */
  grantedIdIn(payload: Uint8Array): string | null
  /** What the proposal of a lock request does next. @throws a ClustorError if its grant has ended. */
  next(
    id: string,
    leader: { readonly log: PageLog; readonly isAhead: boolean; start(): StartingPoint },
  ): Hold | AfterApply | LockProgress
  noteWrite(id: number, hasTakenEffect: boolean): void
  /** Ends the current grant, whose proposal is being refused. */
  revoke(): void
}

export interface PageHost
  extends CallHost, Pick<ExecutionHost, 'unavailableError' | 'noteDuration' | 'noteFault'> {
  /** Null without a node. */
  readonly space: VoterSpace | null
  readonly tasks: TaskRunner
  readonly heldImport: HeldImport
  readonly granter: Granter
  readonly rehearsals: Rehearsals
}

interface Batch {
  /** Null once its duration has been reported. */
  startMs: number | null
  /** Whether the last proposal is that of a timer. */
  isTimer?: boolean
  callCount: number
  writer?: BatchWriter
  /** Set if a holder of the write lock has made the write. */
  write?: Write
  switchesTo?: GroupHead['switchesTo']
}

/** What becomes of a call that has waited for the disks. An error rejects its proposal. */
interface Decision {
  readonly payload: Uint8Array | ClustorError
  readonly isKept: boolean
}

/** With fewer calls, their savepoints cost more than their commits. */
const sharingCountMin = 3

export class PageExecution implements Execution {
  isOver = false
  mustRepeat = false
  readonly #machine: MachineParts
  readonly #host: PageHost
  readonly #calls: CallRunner
  /** Null while the file is being replaced. */
  readonly #log: PageLog | null
  readonly #generation: number | undefined
  #batch: Batch | null = null
  #base: number
  #nowMs: number
  /** Whether it has made entries, which the state does not show yet. */
  #isAhead = false
  /** Set after a change of the header, which later calls must see in the state. */
  #isLast = false

  /** The whole log is applied, so whatever is still ahead of it will never be committed. */
  constructor(machine: MachineParts, host: PageHost) {
    const log = sqliteStoreOf(machine.state).file.pageLog
    if (!host.granter.isGranted) {
      log?.report(host.tasks.hasOpenCall ? 'log-applied-during-task' : 'log-applied')
      invariant(log?.isAhead !== true, 'P8')
    }
    this.#machine = machine
    this.#host = host
    this.#calls = new CallRunner(machine, host)
    this.#log = log
    this.#generation = log?.generation
    this.#base = machine.metadata.database.lastIndex
    this.#nowMs = machine.metadata.nowMs
  }

  get mayRunAhead(): boolean {
    return !this.#isLast && this.#isIntact
  }

  get #isIntact(): boolean {
    const log = this.#log
    return log !== null && log.generation === this.#generation && !log.isInvalidated
  }

  rehearse(waiting: () => Iterable<CommittedEntry>): boolean {
    const { rehearsals, granter, tasks } = this.#host
    const { state, isConverting } = this.#machine
    const log = this.#log
    if (log === null || state.isStale || isConverting || !this.#isIntact) return false
    if (granter.isGranted || tasks.hasOpenCall || !rehearsals.isDue(log)) return false
    if (this.#host.unavailableError !== null) return false
    // Voters must know how long the leader is silent, so the time counts as that of the batch.
    this.#batch ??= { startMs: performance.now(), callCount: 0 }
    rehearsals.run(log, waiting(), this.#nowMs)
    return true
  }

  run(proposal: CommittedEntry, bytesMax: number, waitingCount = 1): ExecutionResult {
    const batch = (this.#batch ??= { startMs: performance.now(), callCount: 0 })
    const { state, isConverting } = this.#machine
    if (state.isStale || isConverting || !this.#isIntact) {
      if (!isConverting) this.#host.noteFault()
      this.#host.granter.revoke()
      throw new ClustorError('ERR_UNAVAILABLE', 'the leader cannot write to its database')
    }
    this.#nowMs = Math.max(this.#nowMs, timeOf(proposal.payload))
    this.#host.rehearsals.noteRun()
    const frame = {
      proposal,
      nowMs: this.#nowMs,
      bytesMax,
      isShared: batch.writer?.isSharing === true || this.#mayShare(waitingCount),
      begin: this.#begin,
      keep: this.#keep,
      onFault: this.#onFault,
    }
    let result: ExecutionResult
    try {
      result = this.#run(frame, batch)
    } catch (error) {
      if (error instanceof SharedCallsLost) {
        this.#host.lostBatches.noteCause(proposal.payload, error.cause)
        this.#loseBatch()
        return afterApply
      }
      if (!(error instanceof VolumeFilled) || this.#host.space === null) throw error
      return this.#pending(batch, this.#afterFullDisk(error, this.#host.space, batch))
    }
    if (result.kind !== 'entry') return result
    const refusal = batch.writer?.unadmitted?.refusal
    if (refusal !== undefined) {
      const payload = Buffer.from(result.payload)
      return this.#pending(
        batch,
        refusal.then((error) =>
          error === null ? { payload, isKept: true } : this.#refused(error, batch),
        ),
      )
    }
    batch.callCount += 1
    return result
  }

  commit(): PendingEntry | null {
    const batch = this.#batch
    if (batch?.writer?.isSharing !== true || this.mustRepeat) return null
    try {
      batch.writer.commit()
    } catch (error) {
      if (!(error instanceof SharedCallsLost)) throw error
      this.#loseBatch()
    }
    if (batch.writer.unadmitted === null) return null
    const { write, refusal } = batch.writer.unadmitted
    const finish = (error: ClustorError | null) => (): 'kept' | null => {
      if (!this.#isIntact || !write.isOpen) return null
      // Only separate calls show which of them does not fit.
      if (error === null) write.keep()
      else this.#loseBatch()
      return error === null ? 'kept' : null
    }
    return this.#waitFor(batch, refusal.then(finish))
  }

  end(): Parts | null {
    const [batch, log] = [this.#batch, this.#log]
    if (batch !== null && log !== null) this.#noteDuration(batch)
    this.#batch = this.#calls.timerEnd = null
    this.isOver = false
    if (batch === null || log === null) return null
    invariant(batch.writer?.isSharing !== true && !this.mustRepeat, 'P8')
    const { callCount, switchesTo } = batch
    if (batch.write === undefined && callCount === 0) {
      // A lookup has been kept, and its call was refused afterwards.
      if (batch.writer?.isValid === true) log.cut()
      return null
    }
    const write = batch.write ?? log.cut()
    this.#isAhead = true
    const { id, flags, hasPages } = write
    const head = {
      id,
      flags,
      hasPages,
      nowMs: this.#nowMs,
      base: this.#base,
      callCount,
      switchesTo,
    }
    return new WriteParts(log, head, {
      onLast: (index) => (this.#base = index),
      onAbandoned: () => this.#host.granter.noteWrite(write.id, false),
    })
  }

  readonly #begin: CallFrame['begin'] = ({ nowMs, isShared }) => {
    invariant(!this.#host.granter.isGranted, 'P10')
    const writer = this.#writer()
    return isShared === true ? writer.beginShared(nowMs) : writer.beginAlone(nowMs)
  }

  readonly #keep = (write: WriteCall): void => this.#writer().keep(write)

  #writer(): BatchWriter {
    const batch = this.#batch as Batch
    return (batch.writer ??= new BatchWriter(this.#log as PageLog, this.#host.space))
  }

  /** Until a database is used, each call must know whether it has written. */
  #mayShare(waitingCount: number): boolean {
    if (waitingCount < sharingCountMin) return false
    return this.#machine.metadata.database.isUsed && this.#host.lostBatches.allowsSharing
  }

  #loseBatch(): void {
    this.mustRepeat = true
    this.#noteDuration(this.#batch as Batch)
    this.#host.lostBatches.noteLoss()
    this.#log?.report('lock-passed')
  }

  /** After a full disk, the leadership moves only if another voter has more space. */
  readonly #onFault = (error: ClustorError): void => {
    if (!(error instanceof VolumeFilled)) this.#host.noteFault()
  }

  async #afterFullDisk(error: ClustorError, space: VoterSpace, batch: Batch): Promise<Decision> {
    const place = await space.findMore()
    if (place === 'elsewhere') this.#host.noteFault()
    if (place !== 'nowhere') return { payload: error, isKept: false }
    return this.#refused(writeTooLarge('it needs more space than any voter has free'), batch)
  }

  /** A timer stays due. */
  #refused(error: ClustorError, { isTimer }: Batch): Decision {
    if (isTimer === true || !isLastingRefusal(error)) return { payload: error, isKept: false }
    const reply = encodeFailure(error.code, error.message)
    return { payload: plainEntry({ name: 'refused write' }, this.#nowMs, reply), isKept: false }
  }

  #pending(batch: Batch, decided: Promise<Decision>): PendingEntry {
    const write = batch.writer?.unadmitted?.write
    const finish = ({ payload, isKept }: Decision): Decision['payload'] | null => {
      if (!this.#isIntact || write?.isOpen === false) return null
      if (isKept) write?.keep()
      else write?.undo()
      if (payload instanceof Uint8Array) batch.callCount += 1
      return payload
    }
    return this.#waitFor(
      batch,
      decided.then((decision) => () => finish(decision)),
    )
  }

  #waitFor(batch: Batch, decided: PendingEntry['decided']): PendingEntry {
    const { writer } = batch
    const hasGuard = (): boolean => (writer?.unadmitted?.write.isOpen ?? writer?.isValid) === true
    this.#noteDuration(batch)
    return {
      kind: 'pending',
      decided,
      abandon: () => {
        if (hasGuard()) this.#log?.report('lock-passed')
      },
    }
  }

  #noteDuration(batch: Batch): void {
    const { timerEnd } = this.#calls
    // Voters delay elections by the reported duration, so that a slow call can be repeated.
    // An interrupted timer is not reported, because this replica will not run it again.
    if (batch.startMs !== null && timerEnd !== 'stopped')
      this.#host.noteDuration(performance.now() - batch.startMs, timerEnd === 'finished')
    batch.startMs = null
  }

  #run(frame: CallFrame, batch: Batch): ExecutionResult {
    batch.isTimer = false
    const { payload } = frame.proposal
    if (payload[0] === statementsFormat) return entryOf(this.#available().statements(frame))
    const grantedId = this.#host.granter.grantedIdIn(payload)
    if (grantedId !== null) return this.#serveLock(grantedId, frame, batch)
    const entry = decodeAny(payload, this.#machine.activation)
    frame.isShared &&= entry.kind === 'command'
    switch (entry.kind) {
      case 'command':
        return entryOf(this.#available().command(entry, frame))
      case 'timer':
        batch.isTimer = true
        return entryOf(this.#available().timer(entry.timer, frame))
      case 'task':
        return this.#request(entry.task, frame, batch)
      case 'activation':
        return this.#alone(batch, () => entryOf(this.#host.tasks.activate(entry, frame)))
      case 'invalid': {
        const failure = encodeFailure('ERR_COMMAND_INVALID', entry.reason)
        return entryOf(plainEntry({ name: '' }, frame.nowMs, failure))
      }
      default: {
        const head = { name: entry.kind, kind: 'task' } as const
        return entryOf(plainEntry(head, frame.nowMs, encodeResult(null)))
      }
    }
  }

  #request(task: TaskEntry['task'], frame: CallFrame, batch: Batch): ExecutionResult {
    const { tasks } = this.#host
    if (isTask(task)) return this.#alone(batch, () => tasks.run(task, frame))
    switch (task.op) {
      case 'script':
        return entryOf(this.#calls.script(task, frame))
      case 'find-outcome':
        return entryOf(this.#calls.findOutcome(task.id, this.#base - task.base, frame))
      case 'held-import':
        return this.#alone(batch, () =>
          tasks.run({ ...task, op: 'import', steps: this.#host.heldImport.stepsOf(task) }, frame),
        )
      case 'turn':
        return this.#serveLock(task.id, frame, batch)
      case 'choose-log':
        if (task.log === 'pages') return { kind: 'own-entries', payloads: [], staysQueued: false }
        return this.#alone(batch, () => {
          const payload = tasks.logStatements(frame)
          batch.switchesTo = 'statements'
          return entryOf(payload)
        })
      default:
        throw transactionLost('log-switched')
    }
  }

  /** Runs what reads or changes the header. */
  #alone(batch: Batch, run: () => ProposalEntry | Hold): ExecutionResult {
    if (this.#isAhead || batch.callCount > 0) return afterApply
    const result = run()
    if (result.kind === 'entry') this.isOver = this.#isLast = true
    return result
  }

  #serveLock(id: string, { bytesMax }: CallFrame, batch: Batch): ExecutionResult {
    const { granter } = this.#host
    const log = this.#log as PageLog
    if (!granter.isGranted) this.#available()
    this.#nowMs = Math.max(this.#nowMs, Date.now())
    const start = (): StartingPoint => {
      log.report('lock-passed')
      return { base: this.#base, checksum: log.newestChecksum, nowMs: this.#nowMs, bytesMax }
    }
    const step = granter.next(id, { log, isAhead: this.#isAhead || batch.callCount > 0, start })
    if (step.kind !== 'progress') return step
    const { submitted, isLast } = step
    if (submitted !== undefined) {
      batch.write = submitted.write
      batch.callCount = submitted.entries.length
      // The time of a grant advances even while this clock is behind the log.
      for (const entry of submitted.entries) this.#nowMs = Math.max(this.#nowMs, timeOf(entry))
    }
    return { kind: 'own-entries', payloads: submitted?.entries ?? [], staysQueued: !isLast }
  }

  #available(): CallRunner {
    const { unavailableError } = this.#host
    if (unavailableError !== null) throw unavailableError
    return this.#calls
  }
}

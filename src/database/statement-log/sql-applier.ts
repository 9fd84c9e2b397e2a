import { noteCallError, timeCall } from '../../apply/call-table.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { encodeResult } from '../../machine/codec/replies.js'
import type { AnyEntry } from '../../machine/entries/decode-any.js'
import { isTask } from '../tasks/task-entry.js'
import { decodeAny, decodeDatabaseEntry } from '../entries/recorded-entry.js'
import type { CallWithoutKeys, TaskEntry } from '../tasks/task-entry.js'
import type { RecordedCall } from '../entries/recorded-entry.js'
import type { CallApplier, CallEntry } from '../../machine/state/call-applier.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { assertDeterministic } from '../../machine/state/run-handler.js'
import { notDeployedReply, staleBaseReply } from '../statements/calls.js'
import { beginWithoutKeys } from './interactive-transaction.js'
import type { LongWork } from '../tasks/long-work.js'
import { replayCall } from './replay.js'
import { runTask, taskRejection } from '../tasks/tasks.js'

/** Applies the entries of a database. They hold SQL, so none of the user's commands runs here. */
export class SqlApplier implements CallApplier<RecordedCall | TaskEntry> {
  readonly unknownCallReply = notDeployedReply
  readonly #machine: MachineParts
  readonly #longWork: LongWork
  readonly #onTask: () => void

  /** @param onTask is called before each task, which may change the list of applied migrations. */
  constructor(machine: MachineParts, longWork: LongWork, onTask: () => void) {
    this.#machine = machine
    this.#longWork = longWork
    this.#onTask = onTask
  }

  decode(payload: Uint8Array): AnyEntry<RecordedCall | TaskEntry> {
    return decodeAny(payload, this.#machine.activation)
  }

  runAhead(entry: RecordedCall | TaskEntry, index: number): void {
    if (entry.kind === 'task' && entry.task.op === 'migrate')
      this.#longWork.runAhead(entry.task, index)
  }

  apply(
    entry: CallEntry<RecordedCall | TaskEntry>,
    committed: CommittedEntry,
    rejection: Error | undefined,
  ): Uint8Array {
    if (entry.kind === 'recorded') {
      return this.#machine.checks.unlessDisputed(this.#applyCall(entry, committed, rejection))
    }
    // A command or timer is in the log only if it was appended before the partition became a database.
    if (entry.kind !== 'task') return staleBaseReply()
    this.#machine.state.openTrial?.abort()
    return entry.task.op === 'without-keys'
      ? this.#applyWithoutKeys(entry.task, committed, rejection)
      : this.#applyTask(entry, committed, rejection)
  }

  #applyWithoutKeys(
    { call }: CallWithoutKeys,
    entry: CommittedEntry,
    rejection: Error | undefined,
  ): Uint8Array {
    let reply: Uint8Array = staleBaseReply()
    this.#machine.state.batch(() => {
      reply = this.apply(decodeDatabaseEntry(call), entry, rejection)
      return entry.index
    }, beginWithoutKeys)
    return reply
  }

  #applyCall(call: RecordedCall, entry: CommittedEntry, rejection?: Error): Uint8Array {
    const { state, checks } = this.#machine
    const { database } = state.metadata
    if (call.writes.length > 0) this.#machine.noteChange()
    if (call.base !== database.lastIndex) return staleBaseReply()
    database.lastIndex = entry.index
    database.isUsed ||= call.writes.length > 0 || call.effects !== null
    if (rejection !== undefined || !replayCall(state, call, entry)) {
      checks.noteConflict(entry, [call.name])
    }
    if (call.writes.length > 0) checks.noteReplay(entry.index)
    return call.reply
  }

  #applyTask({ task }: TaskEntry, entry: CommittedEntry, rejection?: Error): Uint8Array {
    const machine = this.#machine
    const { op } = task
    machine.noteChange()
    this.#onTask()
    const outcome = timeCall(machine, 'function', op, () => this.#runTask(task, entry, rejection))
    if (outcome !== true) {
      machine.state.batch(() => {
        // The task may have succeeded on the leader, whose later calls this replica must not skip.
        machine.metadata.database.lastIndex = entry.index
        return entry.index
      })
    }
    // A migration that failed without the imported tables gets another attempt.
    if (outcome === true && ['begin-import', 'finish-import'].includes(op))
      machine.migrationFailure = null
    if (outcome !== false && ['migrate', 'finish-import'].includes(op))
      machine.migrationIndex = entry.index
    return typeof outcome === 'boolean' ? encodeResult(null) : outcome
  }

  /** @returns whether the task has changed anything, or the reply that says why it was rejected. @throws StorageFault */
  #runTask(
    task: TaskEntry['task'],
    entry: CommittedEntry,
    rejection?: Error,
  ): boolean | Uint8Array {
    // A request is in the log only if no leader has run it.
    if (!isTask(task)) return staleBaseReply()
    try {
      if (rejection !== undefined) throw rejection
      return runTask(this.#machine.state, task, entry, this.#longWork.takePrepared(entry.index))
    } catch (error) {
      assertDeterministic(error)
      noteCallError(error)
      return taskRejection(task, error)
    }
  }
}

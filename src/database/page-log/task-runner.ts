/** Runs the migrations, imports and vacuums of a page log, once, on its leader. The whole log is applied when they begin. */
import { noteCallError, timeCall } from '../../apply/call-table.js'
import { entryOf, holdFor } from '../../apply/execution.js'
import type { Hold, ProposalEntry } from '../../apply/execution.js'
import { ClustorError } from '../../base/errors.js'
import { encodeResult } from '../../machine/codec/replies.js'
import type { ActivationChange } from '../../machine/entries/entries.js'
import { isDatabase, isSameActivation } from '../../machine/metadata/machine-code.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { asFault } from '../../sqlite/driver/sql-errors.js'
import { vacuumFailureOf, vacuumKeepingRowids } from '../../sqlite/file/vacuum.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import type { MigrationTask } from '../migrations/migration.js'
import type { LongWork } from '../tasks/long-work.js'
import type { Task, VacuumTask } from '../tasks/task-entry.js'
import { keyModeOfTask, planOf, taskRejection } from '../tasks/tasks.js'
import type { Plan } from '../tasks/tasks.js'
import type { CallFrame } from './call-runner.js'
import { saveHeader, saveMigrations } from './engine-tables.js'
import { NoteTaker, plainEntry } from './note.js'
import { switchToStatements } from './switch-tables.js'
import { throughFaults } from './through-faults.js'

export interface TaskHost {
  readonly longWork: LongWork
  readonly takesNotes: boolean
}

/** What a thread has done for a task that waits at the head of the queue. */
interface Prepared {
  readonly key: string
  /** Has the task's commits. Without it or an error, the event loop runs the task. */
  readonly write?: WriteCall
  readonly error?: unknown
}

const succeeded = encodeResult(null)

/** Its methods return the payload of the task's entry. @throws a ClustorError if this replica cannot run the task now. */
export class TaskRunner {
  readonly #machine: MachineParts
  readonly #host: TaskHost
  #prepared: Prepared | null = null

  constructor(machine: MachineParts, host: TaskHost) {
    this.#machine = machine
    this.#host = host
  }

  /** Whether the writer's open call is that of a task. */
  get hasOpenCall(): boolean {
    return this.#prepared?.write?.isOpen === true
  }

  run(task: Task, frame: CallFrame): ProposalEntry | Hold {
    const head = {
      name: task.op === 'migrate' ? `migrate ${task.name}` : task.op,
      kind: 'task',
    } as const
    const reject = (error: unknown): Uint8Array => {
      noteCallError(error)
      return plainEntry(head, frame.nowMs, taskRejection(task, error))
    }
    const prepared = this.#takePrepared(task)
    let plan: Plan
    try {
      plan = planOf(this.#machine.metadata, task)
    } catch (error) {
      return entryOf(reject(error))
    }
    if (plan === null) return entryOf(plainEntry(head, frame.nowMs, succeeded))
    if (prepared === null && this.#suitsThread(task))
      return holdFor(() => this.#prepare(task, frame.nowMs))
    if (prepared?.error instanceof ClustorError) throw prepared.error
    if (prepared?.error !== undefined) return entryOf(reject(prepared.error))
    const run = (write: WriteCall): Uint8Array => {
      if (write !== prepared?.write) runSql(task, plan, write)
      this.#record(write, plan)
      const note = new NoteTaker(this.#host.takesNotes ? frame.bytesMax : 0)
      if (task.op === 'migrate' && plan.sql !== undefined) note.addText(task.sql)
      return note.entry(head, frame.nowMs, succeeded, frame.bytesMax)
    }
    const begin = (): WriteCall => (prepared?.write?.isOpen ? prepared.write : frame.begin(frame))
    const payload = timeCall(this.#machine, 'function', task.op, () =>
      throughFaults(begin, run, reject, { ...this.#portsFor(head.name, frame), keep: frame.keep }),
    )
    return entryOf(payload)
  }

  /** A database can change only its limit of keys. */
  activate({ from, to }: ActivationChange, frame: CallFrame): Uint8Array {
    const { metadata } = this.#machine
    const isDue = isSameActivation(from, metadata.activation) && isDatabase(to)
    if (isDue)
      this.#own('activation', frame, (write) => saveHeader(write, metadata, { activation: to }))
    const reply = encodeResult(isDue ? to : metadata.activation)
    return plainEntry({ name: 'activation', kind: 'task' }, frame.nowMs, reply)
  }

  logStatements(frame: CallFrame): Uint8Array {
    const name = 'switch to statements'
    const at = { index: frame.proposal.index, nowMs: frame.nowMs }
    this.#own(name, frame, (write) => switchToStatements(write, this.#machine.metadata, at))
    return plainEntry({ name, kind: 'task' }, frame.nowMs, succeeded)
  }

  #own(name: string, frame: CallFrame, run: (write: WriteCall) => void): void {
    const fail = (error: unknown): never => {
      throw asFault(error)
    }
    throughFaults(() => frame.begin(frame), run, fail, this.#portsFor(name, frame))
  }

  #portsFor(name: string, { onFault }: CallFrame): Parameters<typeof throughFaults>[3] {
    return { name, store: sqliteStoreOf(this.#machine.state), onFault }
  }

  #record(write: WriteCall, plan: NonNullable<Plan>): void {
    const { metadata } = this.#machine
    write.connection.begin()
    saveMigrations(write, plan.applied ?? [], { resets: plan.resetsMigrations === true })
    saveHeader(write, metadata, { database: { ...metadata.database, ...plan.header } })
    write.connection.commit()
  }

  #suitsThread(task: Task): task is MigrationTask | VacuumTask {
    const { longWork } = this.#host
    return task.op === 'migrate'
      ? longWork.stepsOf(task) !== null
      : task.op === 'vacuum' && task.pageCount === undefined && longWork.isLarge
  }

  async #prepare(task: MigrationTask | VacuumTask, nowMs: number): Promise<void> {
    const key = keyOf(task)
    let write: WriteCall | undefined
    try {
      const call = (write = sqliteStoreOf(this.#machine.state)
        .file.openPageLog.guardConnection()
        .begin({ nowMs }))
      const isDone = await this.#host.longWork.commitOnThread(task, (assertWanted) =>
        call.connection.openThread(assertWanted),
      )
      this.#prepared = isDone ? { key, write } : { key }
      if (!isDone) write.undo()
    } catch (error) {
      const wasOpen = write?.isOpen === true
      write?.undo()
      // The event loop reports a fault. A call that has lost its connection guard begins again.
      this.#prepared = wasOpen ? { key, error } : write === undefined ? { key } : null
    }
  }

  #takePrepared(task: Task): Prepared | null {
    const prepared = this.#prepared
    this.#prepared = null
    return prepared?.key === keyOf(task) && prepared.write?.isOpen !== false ? prepared : null
  }
}

function keyOf(task: Task): string {
  if (task.op === 'migrate') return JSON.stringify([task.name, task.checksum])
  return JSON.stringify(task.op === 'vacuum' ? task : task.op)
}

function runSql(task: Task, { sql }: NonNullable<Plan>, { connection }: WriteCall): void {
  if (sql !== undefined) connection.migrate(keyModeOfTask(task), sql)
  if (task.op !== 'vacuum') return
  if (task.pageCount !== undefined) {
    connection.exec(`PRAGMA incremental_vacuum(${task.pageCount})`)
    return
  }
  try {
    connection.rewrite((writer) => vacuumKeepingRowids(writer, task))
  } catch (error) {
    const failure = vacuumFailureOf(error)
    throw failure === null ? asFault(error) : new Error(failure, { cause: error })
  }
}

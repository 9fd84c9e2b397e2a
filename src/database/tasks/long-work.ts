/** The work of a database that may take minutes: migrations and vacuums. It runs on a thread where it can, while no other write
 *  runs. */
import { callTableOf, timeCall } from '../../apply/call-table.js'
import { ApplyPaused } from '../../apply/packed-methods.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import type { MigrationTask } from '../migrations/migration.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { failedOutcome } from '../../sqlite/driver/sql-errors.js'
import { vacuumInBackground } from '../../sqlite/file/vacuum.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { BackgroundConnection } from '../../machine/storage/background.js'
import { CallStopped, StorageFault } from '../../machine/storage/storage.js'
import { backgroundSteps, migrateInBackground } from './background-migration.js'
import { keyModeOf } from './run-migration.js'
import type { MigrationStep } from './run-migration.js'
import type { VacuumTask } from './task-entry.js'
import { migrationFailure, planOf, runsSql, tryMigration } from './tasks.js'

interface Work {
  /** In the table of calls. */
  readonly name: string
  /** Completes "the node …". */
  readonly title: string
  readonly startMs: number
  step: string
}

/** Opens the connection of a thread; null if there can be none. @param assertWanted throws to interrupt it. */
export type OpenThread = (assertWanted: () => void) => BackgroundConnection | null

/** A smaller database is rewritten within a few ticks. */
const backgroundBytesMin = 1024 * 1024
const trialName = 'trial of a migration'
const constraintOutcome = -19

export class LongWork {
  readonly #machine: MachineParts
  readonly #isStopped: () => boolean
  #work: Work | null = null
  /** The entry that has run ahead, with its open transaction; null if it needs the event loop. */
  #prepared: { readonly index: number; readonly connection: BackgroundConnection | null } | null =
    null

  /** @param isStopped whether the replica has stopped, which ends its work. */
  constructor(machine: MachineParts, isStopped: () => boolean) {
    this.#isStopped = isStopped
    this.#machine = machine
  }

  /** For how long the current work has run; 0 without any. */
  get durationMs(): number {
    return this.#work === null ? 0 : performance.now() - this.#work.startMs
  }

  /** Completes "the node …"; null without any work. */
  get progress(): string | null {
    if (this.#work === null) return null
    return `${this.#work.title} (${this.#work.step}${Math.floor(this.durationMs / 1_000)} s so far)`
  }

  get isTrying(): boolean {
    return this.#work?.name === trialName
  }

  get isLarge(): boolean {
    return this.#machine.state.disk.size().bytes >= backgroundBytesMin
  }

  /** Runs a migration and rolls it back. Call it between batches. @param assertWanted throws to end a trial on the thread.
   *  @throws ERR_MIGRATION_FAILED; ERR_UNAVAILABLE if this replica cannot tell. */
  async tryMigration(
    task: MigrationTask,
    { timeoutMs, assertWanted }: { readonly timeoutMs: number; readonly assertWanted?: () => void },
  ): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs
    const assertInTime = (): void => {
      assertWanted?.()
      if (performance.now() > deadlineMs) throw new CallStopped('ERR_TIMEOUT', 'it is late')
    }
    try {
      if (this.#machine.metadata.database.logsPages) {
        await this.#tryOnPages(task, deadlineMs, assertInTime)
        return
      }
      const steps = this.stepsOf(task)
      const connection =
        steps && (await this.#migrate('tries', task, steps, this.#open(assertInTime)))
      if (connection !== null) connection.close()
      else {
        this.#machine.state.openTrial?.suspend()
        timeCall(this.#machine, 'function', trialName, () =>
          tryMigration(this.#machine.state, task, deadlineMs - performance.now()),
        )
      }
    } catch (error) {
      throw trialError(task, error, timeoutMs)
    }
  }

  /** Call it before the entry of a migration is applied. @throws ApplyPaused while the migration runs on the thread. */
  runAhead(task: MigrationTask, index: number): void {
    if (this.#prepared?.index === index) return
    const steps = this.stepsOf(task)
    if (steps === null) return
    const run = async (): Promise<void> => {
      const connection = await this.#migrate('runs', task, steps, this.#open()).catch(
        (error: unknown) => {
          if (error instanceof ClustorError) throw error
          return null
        },
      )
      this.#prepared = { index, connection }
    }
    throw new ApplyPaused(run())
  }

  /** The open transaction of a migration that has run ahead, once. */
  takePrepared(index: number): BackgroundConnection | null {
    if (this.#prepared?.index !== index) return null
    const { connection } = this.#prepared
    this.#prepared = { index, connection: null }
    return connection
  }

  /** Shrinks this replica's file, unless the disk lacks the space. Call it between batches. @throws StorageFault; ERR_CLOSED */
  async vacuum(): Promise<void> {
    const { disk } = this.#machine.state
    if (this.isLarge && (await this.#vacuum(this.#open()))) return
    this.#machine.state.openTrial?.suspend()
    timeCall(this.#machine, 'function', 'vacuum', () => disk.vacuum())
  }

  /** Where the log carries pages, runs and commits a task on a thread. @returns false if the event loop must run it.
   *  @throws a violated constraint; why it is not wanted. */
  async commitOnThread(task: MigrationTask | VacuumTask, open: OpenThread): Promise<boolean> {
    const thread = open(() => this.#assertRunning())
    if (task.op === 'vacuum') return this.#vacuum(thread, task)
    const connection = await this.#migrate('runs', task, this.stepsOf(task) ?? [], thread)
    connection?.close()
    return connection !== null
  }

  /** The store discards what the trial commits. */
  async #tryOnPages(
    task: MigrationTask,
    deadlineMs: number,
    assertInTime: () => void,
  ): Promise<void> {
    const machine = this.#machine
    const sql = planOf(machine.metadata, task)?.sql
    if (sql === undefined) return
    const store = sqliteStoreOf(machine.state)
    const trial = store.openTrial()
    try {
      trial.beginCall(Math.max(Date.now(), machine.metadata.nowMs), { areKeysOff: false })
      const steps = this.stepsOf(task)
      const assertWanted = (): void => {
        this.#assertRunning()
        assertInTime()
      }
      if (steps && (await this.#migrate('tries', task, steps, trial.openThread(assertWanted))))
        return
      timeCall(machine, 'function', trialName, () =>
        trial.migrate(keyModeOf(task), sql, deadlineMs - performance.now()),
      )
    } catch (error) {
      throw store.callerError(error)
    } finally {
      trial.close()
    }
  }

  /** Closes the connection. @returns whether it has succeeded. @throws why it is not wanted. */
  async #vacuum(connection: BackgroundConnection | null, task?: VacuumTask): Promise<boolean> {
    if (connection === null) return false
    try {
      await this.#track('vacuum', 'vacuums its database', () =>
        vacuumInBackground(connection, task),
      )
      return true
    } catch (error) {
      if (error instanceof ClustorError) throw error
      return false
    } finally {
      connection.close()
    }
  }

  /** The statements that a thread would run; null if the event loop must. */
  stepsOf(task: MigrationTask): MigrationStep[] | null {
    const { metadata } = this.#machine
    return runsSql(metadata, task) && this.isLarge ? backgroundSteps(task, metadata.rules) : null
  }

  /** @returns the open transaction; null if the event loop must decide. @throws a violated constraint; why it is not wanted. */
  async #migrate(
    verb: 'tries' | 'runs',
    task: MigrationTask,
    steps: readonly MigrationStep[],
    connection: BackgroundConnection | null,
  ): Promise<BackgroundConnection | null> {
    const { rules, database } = this.#machine.metadata
    if (connection === null) return null
    const onStep = (number: number): void => {
      if (this.#work !== null) this.#work.step = `statement ${number} of ${steps.length}, `
    }
    const name = verb === 'tries' ? trialName : 'migrate'
    try {
      const hasRun = await this.#track(
        name,
        `${verb} the migration ${task.file ?? task.name}`,
        () =>
          migrateInBackground(
            connection,
            steps,
            { rules, runsOnce: database.logsPages === true, onStep },
            keyModeOf(task),
          ),
      )
      if (hasRun) return connection
    } catch (error) {
      const isFinal =
        error instanceof ClustorError ||
        error instanceof CallStopped ||
        failedOutcome((error as Error).cause) === constraintOutcome
      if (isFinal) {
        connection.close()
        throw error
      }
    }
    connection.close()
    return null
  }

  #open(assertWanted?: () => void): BackgroundConnection | null {
    this.#machine.state.openTrial?.suspend()
    return this.#machine.state.disk.openBackground({
      access: 'write',
      assertWanted: () => {
        this.#assertRunning()
        assertWanted?.()
      },
    })
  }

  #assertRunning(): void {
    if (this.#isStopped()) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
  }

  async #track<Value>(name: string, title: string, run: () => Promise<Value>): Promise<Value> {
    this.#work = { name, title, startMs: performance.now(), step: '' }
    try {
      return await run()
    } finally {
      callTableOf(this.#machine).recordBackground(name, this.durationMs)
      this.#work = null
    }
  }
}

function trialError(task: MigrationTask, cause: unknown, timeoutMs: number): ClustorError {
  if (cause instanceof ClustorError) return cause
  const name = task.file ?? task.name
  if (cause instanceof CallStopped && cause.code === 'ERR_TIMEOUT') {
    const message = `the migration ${name} was interrupted after migrationTimeoutMs (${timeoutMs} ms), and is not applied; make it faster with an index, or raise that option`
    return new ClustorError('ERR_MIGRATION_FAILED', message, { fields: { name: task.name } })
  }
  if (cause instanceof CallStopped || !(cause instanceof StorageFault)) {
    const details = { fields: { name: task.name } }
    return new ClustorError('ERR_MIGRATION_FAILED', migrationFailure(task, cause), details)
  }
  const message = `this replica cannot try the migration ${name}, because ${messageOf(cause)}`
  return new ClustorError('ERR_UNAVAILABLE', message, { cause })
}

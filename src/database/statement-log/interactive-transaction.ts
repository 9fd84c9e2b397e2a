/** A transaction that stays open on the leader while its client sends statements (docs/explanation/statement-logs.md).
 *
 *  It is a trial that lasts for several turns of the event loop. Its proposal waits at the head of the leader's queue meanwhile, so
 *  nothing is appended before it, and other writers wait behind it. At the commit, that proposal becomes the entry with its writes.
 *  If any entry is applied first, the transaction is lost. */
import { timeCall } from '../../apply/call-table.js'
import { ClustorError } from '../../base/errors.js'
import { timeOf } from '../../machine/entries/entries.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import type { OpenTrial } from '../../machine/state/machine-state.js'
import { runSteps, stepErrorOf } from '../statements/run-steps.js'
import type { StepError, StepList, StepOutcomes } from '../statements/steps.js'
import { StorageFault } from '../../machine/storage/storage.js'
import type { WriteScope } from '../../machine/storage/storage.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import {
  asEnding,
  lossCauseOf,
  transactionLost,
  transactionName,
} from '../statements/transactions.js'
import type { LossCause } from '../statements/transactions.js'
import { assertNoOrphans } from '../statements/orphans.js'
import { replayWrite } from './logged-writes.js'
import type { LoggedWrite } from '../entries/logged-write.js'
import { StatementContext, WriteRecorder } from './write-recorder.js'

/** What a transaction has from the moment of its turn. */
interface Trial {
  readonly context: StatementContext
  readonly recorder: WriteRecorder
  /** See StatementLogHost. */
  readonly logsResults: boolean
}

export class InteractiveTransaction implements OpenTrial {
  readonly areKeysOff: boolean
  phase: 'waiting' | 'open' | 'committing' | 'ended' = 'waiting'
  /** Why it was aborted. */
  loss: LossCause | null = null
  /** By how much it grows the database. Valid after `finish`. */
  addedBytes = 0
  readonly #timeoutMs: number
  readonly #machine: MachineParts
  readonly #onChange: () => void
  #trial: Trial | null = null
  /** The size of the database before it. It is not measured when the turn begins, because the file may be closed for a conversion. */
  #startBytes = 0
  /** Whether the writing connection holds its writes now. */
  #isOnConnection = false
  #releaseQueue: () => void = () => undefined

  /** @param onChange is called when the transaction gets its turn, and when it is aborted. */
  constructor(
    machine: MachineParts,
    options: { areKeysOff: boolean; timeoutMs: number; onChange: () => void },
  ) {
    this.#machine = machine
    this.areKeysOff = options.areKeysOff
    this.#timeoutMs = options.timeoutMs
    this.#onChange = options.onChange
  }

  /** Gives it its turn. @param payload has its time and seed. @returns a promise that resolves when the queue may go on. */
  open(
    payload: Uint8Array,
    bytesMax: number,
    { logsResults }: Pick<Trial, 'logsResults'>,
  ): Promise<void> {
    const { state, metadata } = this.#machine
    const context = new StatementContext(
      Buffer.from(payload),
      Math.max(metadata.nowMs, timeOf(payload)),
    )
    this.#trial = {
      context,
      recorder: new WriteRecorder(context, bytesMax),
      logsResults,
    }
    state.openTrial?.abort()
    this.phase = 'open'
    state.openTrial = this
    this.#onChange()
    return new Promise((resolve) => (this.#releaseQueue = resolve))
  }

  /** @throws a ClustorError, after which the transaction has ended. */
  run(list: StepList): StepOutcomes {
    const run = (database: SqlDatabase): StepOutcomes => runSteps(database, list)
    try {
      return timeCall(this.#machine, 'command', transactionName, () => this.#continue(run, 'next'))
    } catch (error) {
      this.abort(lossCauseOf(error) ?? 'withdrawn')
      throw asEnding(error)
    }
  }

  /** Lets the queue go on, which then calls `finish`. */
  commit(): void {
    this.phase = 'committing'
    this.#releaseQueue()
  }

  /** Rolls the trial back. @returns the writes to log, or the violated constraint. @throws a ClustorError */
  finish(): readonly LoggedWrite[] | StepError {
    try {
      this.#continue((database) => this.areKeysOff && assertNoOrphans(database), 'last')
      return this.#trial?.recorder.writes ?? []
    } catch (error) {
      if (error instanceof StorageFault || error instanceof ClustorError) throw asEnding(error)
      return stepErrorOf(error)
    } finally {
      this.#end()
    }
  }

  /** The next statement first repeats the writes so far. */
  suspend(): void {
    if (this.#isOnConnection) this.#machine.state.disk.rollback()
    this.#isOnConnection = false
  }

  abort(loss: LossCause = 'state-changed'): void {
    if (this.phase === 'ended') return
    this.loss = loss
    this.#end()
    this.#onChange()
  }

  #end(): void {
    const { state } = this.#machine
    this.suspend()
    if (state.openTrial === this) state.openTrial = null
    this.phase = 'ended'
    this.#releaseQueue()
  }

  #continue<Value>(use: (database: SqlDatabase) => Value, part: 'next' | 'last'): Value {
    const trial = this.#trial
    if (trial === null || this.phase === 'ended') throw transactionLost(this.loss ?? 'withdrawn')
    if (!this.#isOnConnection) this.#resume(trial)
    const disk = sqliteStoreOf(this.#machine.state)
    const scope = {
      ...this.#scopeOf(trial),
      observer: trial.recorder,
      trial: 'call' as const,
      logResults: trial.logsResults ? trial.recorder.logResults : undefined,
      part,
      timeoutMs: this.#timeoutMs,
    }
    const value = disk.write((database) => use(database as SqlDatabase), scope)
    if (trial.recorder.isOverflowing) throw transactionTooLarge()
    if (part === 'next' && disk.bytesMax === Infinity) return value
    const { bytes } = disk.size()
    this.addedBytes = Math.max(0, bytes - this.#startBytes)
    if (bytes <= Math.max(disk.bytesMax, this.#startBytes)) return value
    const message = `the transaction would grow the database beyond its max_page_count (${disk.bytesMax} bytes), so it was rolled back; delete rows, or raise that limit in connect`
    throw new ClustorError('ERR_DISK_FULL', message)
  }

  #resume(trial: Trial): void {
    const disk = sqliteStoreOf(this.#machine.state)
    const { context, recorder } = trial
    const repeats = (write: LoggedWrite, position: number): boolean => {
      context.select(position, write.results)
      return replayWrite(
        disk.runner,
        this.#machine.metadata.rules,
        write.statement as string,
        write,
      )
    }
    this.#startBytes = disk.size().bytes
    this.#isOnConnection = true
    if (this.areKeysOff) beginWithoutKeys(disk)
    else disk.begin()
    const scope = {
      ...this.#scopeOf(trial),
      loggedResult: context.loggedResult,
      part: 'first',
    } as const
    if (!disk.write(() => recorder.writes.every(repeats), scope))
      throw transactionLost('replay-differed')
    context.select(null)
  }

  #scopeOf({ context }: Trial): WriteScope {
    return { context, rules: this.#machine.metadata.rules, hasNoUndo: true }
  }
}

/** Begins a transaction in which foreign keys have no effect. */
export const beginWithoutKeys = (disk: MachineParts['state']['disk']): void =>
  disk.beginMigration(() => undefined, 'UNCHECKED')

export const transactionTooLarge = (): ClustorError =>
  new ClustorError(
    'ERR_TOO_LARGE',
    'the writes of the transaction exceed proposalBytesMax, so it was rolled back; split the work into several transactions',
  )

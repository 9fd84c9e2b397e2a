import { afterApply, holdFor } from '../../apply/execution.js'
import type { Execution, ExecutionResult, Parts } from '../../apply/execution.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { databaseFormat, timeOf } from '../../machine/entries/entries.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { asFault } from '../../sqlite/driver/sql-errors.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { decodeAny } from '../entries/recorded-entry.js'
import { switchToPages } from './switch-tables.js'
import { throughFaults } from './through-faults.js'
import { WriteParts } from './write-parts.js'

export interface SwitchHost {
  /** Whether a database that has had no call begins with pages, or a promise that resolves when that is known. */
  firstLog(): 'pages' | 'statements' | (() => Promise<void>)
  noteFault(): void
}

/** Runs a batch of a log that carries statements, unless the log is to carry pages from here on. The leader then logs its whole
 *  database as one write, and the proposal runs after that. */
export class SwitchingExecution implements Execution {
  readonly mayRunAhead = false
  readonly #machine: MachineParts
  readonly #host: SwitchHost
  readonly #statements: Execution
  #hasRun = false
  #parts: Parts | null = null

  constructor(machine: MachineParts, host: SwitchHost, statements: Execution) {
    this.#machine = machine
    this.#host = host
    this.#statements = statements
  }

  get isOver(): boolean {
    return this.#statements.isOver
  }

  run(proposal: CommittedEntry, bytesMax: number): ExecutionResult {
    const choice = this.#choiceAt(proposal)
    if (typeof choice === 'function') return holdFor(choice)
    const log = choice === 'pages' ? this.#usableLog() : null
    if (log === null) {
      this.#hasRun = true
      return this.#statements.run(proposal, bytesMax)
    }
    if (this.#hasRun) return afterApply
    this.#parts = this.#switch(
      log,
      Math.max(this.#machine.metadata.nowMs, timeOf(proposal.payload)),
    )
    return { kind: 'own-entries', payloads: [], staysQueued: true }
  }

  end(): Parts | null {
    return this.#statements.end() ?? this.#parts
  }

  #choiceAt({ payload }: CommittedEntry): ReturnType<SwitchHost['firstLog']> {
    const { activation, database } = this.#machine.metadata
    const entry = payload[0] === databaseFormat ? decodeAny(payload, activation) : null
    if (entry?.kind === 'task' && entry.task.op === 'choose-log') return entry.task.log
    const isNew = database.lastIndex === 0 && !database.isConverted && !this.#hasRun
    return isNew && this.#usableLog() !== null ? this.#host.firstLog() : 'statements'
  }

  /** Null unless this replica's state may become that of all. */
  #usableLog(): PageLog | null {
    const { state, checks, metadata, isConverting } = this.#machine
    const { file } = sqliteStoreOf(state)
    const isSound = !state.isStale && !isConverting && !checks.isDisputed && !checks.hasOpenDispute
    return isSound && metadata.rules.runsClientSql && !file.needsStatements ? file.pageLog : null
  }

  #switch(log: PageLog, nowMs: number): Parts {
    const { state, metadata } = this.#machine
    state.openTrial?.abort()
    log.report('log-switch')
    const guard = log.guardConnection()
    const fail = (error: unknown): never => {
      throw asFault(error)
    }
    throughFaults(
      () => guard.begin({ nowMs }),
      (write) => switchToPages(write, metadata),
      fail,
      {
        name: 'the switch to pages',
        store: sqliteStoreOf(state),
        onFault: () => this.#host.noteFault(),
      },
    )
    const write = log.cut({ isWhole: true })
    const group = {
      nowMs,
      base: metadata.database.lastIndex,
      callCount: 0,
      pageBytes: log.pageBytes,
    }
    const ignore = (): void => undefined
    return new WriteParts(
      log,
      { ...write, ...group, switchesTo: 'pages' },
      { onLast: ignore, onAbandoned: ignore },
    )
  }
}

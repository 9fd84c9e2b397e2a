import type { PackedEntries, PackedResults } from '../../apply/packed-batch.js'
import { ApplyDeferred } from '../../apply/packed-methods.js'
import { timeCall } from '../../apply/call-table.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { messageOf } from '../../base/errors.js'
import { encodeFailure, encodeResult } from '../codec/replies.js'
import type { AnyEntry } from '../entries/decode-any.js'
import { partFormat, timeOf } from '../entries/entries.js'
import type { ActivationChange } from '../entries/entries.js'
import { inactive, isDatabase, isSameActivation, versionFor } from '../metadata/machine-code.js'
import type { Activation, MachineVersion } from '../metadata/machine-code.js'
import type { CallApplier } from '../state/call-applier.js'
import type { MachineParts } from '../state/machine-parts.js'
import type { Migration } from '../state/migration.js'
import { assertDeterministic, rejectedFingerprint } from '../state/run-handler.js'
import { rulesOf } from '../storage/rules.js'
import { StorageFault } from '../storage/storage.js'
import { CommandApplier } from './command-applier.js'
import type { DatabasePart } from './database-part.js'

interface RunnerParts extends MachineParts {
  readonly database: DatabasePart | null
  migrationTo(to: Activation, entry: CommittedEntry): Migration
}

/** Applies the committed entries of a typed machine to its state. */
export class EntryRunner {
  readonly #machine: RunnerParts
  applier: CallApplier
  /** Whether the caller of `apply` understands ApplyPaused. */
  mayPause = false
  /** The functions of the active version; null before the first activation. */
  running: MachineVersion | null = null
  /** By index, the entries of this batch whose error has undone the whole transaction. They are rejected when it is repeated. */
  readonly #rejections = new Map<number, Error>()

  constructor(machine: RunnerParts) {
    this.#machine = machine
    this.applier = new CommandApplier(machine, inactive, null)
  }

  /** Applies the entries that have no result yet. @throws ApplyDeferred while the storage cannot take the next ones. */
  apply(entries: PackedEntries, results: PackedResults): void {
    for (let faultCount = 0; results.count < entries.count;) {
      const start = results.count
      try {
        this.#applyTransaction(entries, results)
      } catch (error) {
        if (!(error instanceof StorageFault) || error.kind === 'failure') throw error
        if (error.kind === 'ids-exhausted')
          this.#rejections.set(entries.at(results.count).index, new RangeError(error.message))
        results.truncate(start)
        // The store changes its settings after some faults, so the first one is not yet a reason to wait.
        if (error.kind !== 'ids-exhausted' && ++faultCount > 1) throw deferred(error)
      }
    }
    if (this.#rejections.size > 0) this.#rejections.clear()
  }

  /** Applies an activation or a task, or the entries up to the next one. */
  #applyTransaction(entries: PackedEntries, results: PackedResults): void {
    if (this.#machine.database?.applyPages(entries, results) === true) return
    const committed = entries.at(results.count)
    const entry = this.#decode(committed)
    if (entry.kind === 'activation') {
      results.add(this.#activate(entry, committed))
      return
    }
    if (entry.kind === 'task') {
      this.#machine.state.refresh()
      if (this.mayPause) this.applier.runAhead?.(entry, committed.index)
      results.add(this.#applyEntry(entry, committed))
      return
    }
    this.#machine.state.batch(() => {
      this.#applyCalls(entries, results, { committed, entry })
      return entries.indexAt(results.count - 1) ?? 0
    })
  }

  /** Applies the entries up to the next activation or task. @param first is decoded already. */
  #applyCalls(
    entries: PackedEntries,
    results: PackedResults,
    first: { readonly committed: CommittedEntry; readonly entry: AnyEntry },
  ): void {
    const start = results.count
    while (results.count < entries.count) {
      const committed = results.count === start ? first.committed : entries.at(results.count)
      if (results.count > start && committed.payload[0] === partFormat) return
      const entry = results.count === start ? first.entry : this.#decode(committed)
      if (entry.kind === 'activation' || entry.kind === 'task') return
      results.add(this.#applyEntry(entry, committed))
    }
  }

  #decode({ payload }: CommittedEntry): AnyEntry {
    return this.applier.decode(payload)
  }

  #readStamp(committed: CommittedEntry): void {
    this.#machine.checks.check(committed)
    this.#machine.metadata.nowMs = Math.max(this.#machine.metadata.nowMs, timeOf(committed.payload))
  }

  #applyEntry(
    entry: Exclude<AnyEntry, { kind: 'activation' }>,
    committed: CommittedEntry,
  ): Uint8Array {
    if (entry.kind === 'invalid') return encodeFailure('ERR_COMMAND_INVALID', entry.reason)
    this.#readStamp(committed)
    if (entry.kind === 'check') return encodeResult(null)
    if (entry.kind !== 'verdict') {
      return this.applier.apply(entry, committed, this.#rejections.get(committed.index))
    }
    this.#machine.checks.applyVerdict(entry.verdict, committed.index)
    return encodeResult(null)
  }

  #activate({ from, to }: ActivationChange, committed: CommittedEntry): Uint8Array {
    this.#machine.state.refresh()
    this.#readStamp(committed)
    const before = this.#machine.activation.version
    const isDue =
      isSameActivation(from, this.#machine.activation) && to.version >= Math.max(1, before)
    if (isDue) versionFor(this.#machine.code, to)
    if (isDue && to.version > before) return this.#migrate(to, committed)
    this.#machine.state.batch(() => {
      if (isDue) this.#machine.metadata.activation = to
      return committed.index
    })
    this.use(this.#machine.activation)
    return encodeResult(this.#machine.activation)
  }

  #migrate(to: Activation, committed: CommittedEntry): Uint8Array {
    const mayBeRejected = rulesOf(to).isolatesMigrations && this.#machine.activation.version > 0
    if (mayBeRejected) this.#machine.migrationIndex = committed.index
    try {
      const rejection = this.#rejections.get(committed.index)
      if (rejection !== undefined) throw rejection
      const migration = this.#machine.migrationTo(to, committed)
      timeCall(this.#machine, 'function', 'migrate', () =>
        this.#machine.state.migrate(migration, committed.index),
      )
    } catch (error) {
      if (!mayBeRejected) throw error
      assertDeterministic(error)
      this.#machine.state.batch(() => {
        // The next check finds a replica on which it has succeeded.
        this.#machine.metadata.results.add(rejectedFingerprint)
        return committed.index
      })
      return encodeFailure('ERR_MIGRATION_FAILED', messageOf(error))
    }
    this.#machine.checks.noteNewVersion()
    this.use(to)
    return encodeResult(to)
  }

  /** Switches to the code of an activation, and to its way of applying entries. */
  use(activation: Activation): void {
    const machine = this.#machine
    if (activation.version !== this.running?.version) machine.migrationFailure = null
    this.running = versionFor(machine.code, activation)
    const database = isDatabase(activation) ? machine.database : null
    this.applier = database?.applier ?? new CommandApplier(machine, activation, this.running)
    machine.metadata.activation = activation
    machine.noteChange()
  }
}

function deferred(cause: StorageFault): ApplyDeferred {
  const code = cause.kind === 'full' ? 'ERR_DISK_FULL' : 'ERR_UNAVAILABLE'
  return new ApplyDeferred(code, `the state machine is waiting, because ${cause.message}`, {
    cause,
  })
}

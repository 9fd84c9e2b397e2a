import type { PackedEntries, PackedResults } from '../../apply/packed-batch.js'
import { ApplyDeferred } from '../../apply/packed-methods.js'
import { timeCall } from '../../apply/slow-calls.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { messageOf } from '../../base/errors.js'
import { encodeFailure, encodeResult } from '../codec/replies.js'
import { staleBaseReply } from '../database/database.js'
import type { Database } from '../database/database.js'
import { notDeployedReply } from '../database/execution.js'
import { decodeAny } from '../entries/decode-any.js'
import type { AnyEntry, InvalidEntry } from '../entries/decode-any.js'
import { callBytes, timeOf } from '../entries/entries.js'
import type {
  ActivationChange,
  CommandCall,
  CommandEntry,
  EngineEntry,
} from '../entries/entries.js'
import type { RecordedCall, TaskEntry } from '../entries/recorded-entry.js'
import { keyReused } from '../metadata/idempotency-keys.js'
import { isSameActivation, versionFor } from '../metadata/machine-code.js'
import type { Activation, MachineVersion } from '../metadata/machine-code.js'
import type { TimerId } from '../metadata/timers.js'
import type { MachineParts } from '../state/machine-parts.js'
import type { Migration } from '../state/migration.js'
import {
  assertDeterministic,
  fenceRefusal,
  rejectedFingerprint,
  runCommand,
} from '../state/run-handler.js'
import { rulesOf } from '../storage/rules.js'
import { alone } from '../storage/shared-transaction.js'
import { StorageFault } from '../storage/storage.js'

interface RunnerParts extends MachineParts {
  readonly database: Database | null
  migrationTo(to: Activation, entry: CommittedEntry): Migration
}

/** Applies the committed entries of a typed machine to its state. */
export class EntryRunner {
  readonly #machine: RunnerParts
  readonly #onChange: () => void
  #commandNames = new Set<string>()
  /** The functions of the active version; null before the first activation. */
  running: MachineVersion | null = null
  migrationIndex = 0
  /** By index, the entries of this batch whose error has undone the whole transaction. They are rejected when it is repeated. */
  readonly #rejections = new Map<number, Error>()

  /** @param onChange is told when queries may give other results. */
  constructor(machine: RunnerParts, onChange: () => void) {
    this.#machine = machine
    this.#onChange = onChange
  }

  /** Continues after the entries that have a result. @throws ApplyDeferred while the storage cannot take the next ones.
   *  @param mayDefer lets a later batch commit them. */
  apply(entries: PackedEntries, results: PackedResults, mayDefer: boolean): void {
    for (let faultCount = 0; results.count < entries.count;) {
      const start = results.count
      try {
        this.#applyTransaction(entries, results, mayDefer)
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
  #applyTransaction(entries: PackedEntries, results: PackedResults, mayDefer: boolean): void {
    let committed = entries.at(results.count)
    let entry = this.#decode(committed)
    if (entry.kind === 'activation') {
      results.add(this.#activate(entry, committed))
      return
    }
    if (entry.kind === 'task') {
      results.add(this.#applyTask(entry, committed))
      return
    }
    this.#machine.state.batch(() => {
      const applied: CommittedEntry[] = []
      while (entry.kind !== 'activation' && entry.kind !== 'task') {
        results.add(this.#applyEntry(entry, committed))
        applied.push(committed)
        if (results.count === entries.count) break
        committed = entries.at(results.count)
        entry = this.#decode(committed)
      }
      const redo =
        mayDefer && this.#rejections.size === 0 ? (): void => this.#redo(applied) : undefined
      return { lastIndex: applied.at(-1)?.index ?? 0, count: applied.length, redo }
    })
  }

  /** Each entry is decoded again, since a command may have changed its input. */
  #redo(applied: readonly CommittedEntry[]): void {
    for (const committed of applied) {
      const entry = this.#decode(committed)
      if (entry.kind !== 'activation' && entry.kind !== 'task') this.#applyEntry(entry, committed)
    }
  }

  #applyTask(entry: TaskEntry, committed: CommittedEntry): Uint8Array {
    this.#machine.state.flush()
    this.#readStamp(committed)
    this.#onChange()
    const { op } = entry.task
    const outcome = timeCall(this.#machine, 'function', op, () =>
      (this.#machine.database as Database).applyTask(
        entry,
        committed,
        this.#rejections.get(committed.index),
      ),
    )
    if (outcome !== true) {
      this.#machine.state.batch(() => {
        // It may have succeeded on the leader, whose later calls this replica must not skip.
        this.#machine.metadata.database.lastIndex = committed.index
        return alone(committed)
      })
    }
    // A migration that failed without the imported tables gets another attempt.
    if (outcome === true && ['begin-import', 'finish-import'].includes(op))
      this.#machine.migrationFailure = null
    if (outcome !== false && ['migrate', 'finish-import'].includes(op))
      this.migrationIndex = committed.index
    return typeof outcome === 'boolean' ? encodeResult(null) : outcome
  }

  #decode({ payload }: CommittedEntry): AnyEntry {
    return decodeAny(payload, this.#machine.activation)
  }

  #readStamp(committed: CommittedEntry): void {
    this.#machine.checks.check(committed)
    this.#machine.metadata.nowMs = Math.max(this.#machine.metadata.nowMs, timeOf(committed.payload))
  }

  #applyEntry(
    entry: CommandEntry | EngineEntry | RecordedCall | InvalidEntry,
    committed: CommittedEntry,
  ): Uint8Array {
    if (entry.kind === 'invalid') return encodeFailure('ERR_COMMAND_INVALID', entry.reason)
    this.#readStamp(committed)
    const isCall = entry.kind === 'command' || entry.kind === 'timer'
    if (isCall && this.#machine.database?.isActive === true) return staleBaseReply()
    switch (entry.kind) {
      case 'recorded':
        if (entry.writes.length > 0) this.#onChange()
        return this.#unlessDisputed(
          (this.#machine.database as Database).applyCall(
            entry,
            committed,
            this.#rejections.has(committed.index),
          ),
        )
      case 'command':
        return this.#unlessDisputed(this.#call(entry, committed))
      case 'timer':
        return this.#fire(entry.timer, committed)
      case 'verdict':
        this.#machine.checks.applyVerdict(entry.verdict, committed.index)
        return encodeResult(null)
      case 'check':
        return encodeResult(null)
    }
  }

  #unlessDisputed(reply: Uint8Array): Uint8Array {
    if (!this.#machine.checks.isDisputed) return reply
    const message =
      'the command was applied, but its result is withheld, because the state of this replica was disputed'
    return encodeFailure('ERR_RESULT_GONE', message)
  }

  #call(entry: CommandEntry, committed: CommittedEntry): Uint8Array {
    const { key, tokens } = entry
    if (key === null) return this.#refusal(entry, committed) ?? this.#run(entry, committed)
    const keyed = { key, call: callBytes(tokens), keysMax: this.#machine.activation.keysMax }
    const reply = this.#machine.metadata.keys.once(keyed, () => {
      const refusal = this.#refusal(entry, committed)
      return { reply: refusal ?? this.#run(entry, committed), hasRun: refusal === null }
    })
    return reply ?? keyReused(entry.name)
  }

  #fire(timer: TimerId, committed: CommittedEntry): Uint8Array {
    const call = this.#machine.metadata.timers.take(timer, this.#machine.metadata.nowMs)
    if (call === null) return encodeResult(null)
    return this.#refusal({ ...call, fence: 0 }, committed) ?? this.#run(call, committed)
  }

  #refusal(call: Pick<CommandCall, 'name' | 'fence'>, entry: CommittedEntry): Uint8Array | null {
    return this.#commandNames.has(call.name)
      ? fenceRefusal(call, entry)
      : this.unknown('command', call.name)
  }

  #run({ name, input }: Pick<CommandCall, 'name' | 'input'>, entry: CommittedEntry): Uint8Array {
    this.#machine.checks.noteRun(name)
    const rejection = this.#rejections.get(entry.index)
    const handler = rejection === undefined ? this.running?.commands.get(name) : throwing(rejection)
    this.#onChange()
    if (handler !== undefined) {
      const call = { name, handler, input }
      return timeCall(this.#machine, 'command', name, () =>
        runCommand(this.#machine.state, call, entry),
      )
    }
    throw new Error(
      `the log holds the command ${name}, which this node's definition of version ${this.#machine.activation.version} lacks; deploy a definition that has it`,
    )
  }

  #activate({ from, to }: ActivationChange, committed: CommittedEntry): Uint8Array {
    this.#machine.state.flush()
    this.#readStamp(committed)
    const before = this.#machine.activation.version
    const isDue =
      isSameActivation(from, this.#machine.activation) && to.version >= Math.max(1, before)
    if (isDue) versionFor(this.#machine.code, to)
    if (isDue && to.version > before) return this.#migrate(to, committed)
    this.#machine.state.batch(() => {
      if (isDue) this.#machine.metadata.activation = to
      return alone(committed)
    })
    this.use(this.#machine.activation)
    return encodeResult(this.#machine.activation)
  }

  #migrate(to: Activation, committed: CommittedEntry): Uint8Array {
    const mayBeRejected = rulesOf(to).isolatesMigrations && this.#machine.activation.version > 0
    if (mayBeRejected) this.migrationIndex = committed.index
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
        return alone(committed)
      })
      return encodeFailure('ERR_MIGRATION_FAILED', messageOf(error))
    }
    this.#machine.checks.noteNewVersion()
    this.use(to)
    return encodeResult(to)
  }

  use(activation: Activation): void {
    if (activation.version !== this.running?.version) this.#machine.migrationFailure = null
    this.running = versionFor(this.#machine.code, activation)
    this.#onChange()
    this.#commandNames = new Set(activation.commands)
    this.#machine.metadata.activation = activation
  }

  unknown(what: 'command' | 'query', name: string): Uint8Array {
    if (this.#machine.database?.isActive === true) return notDeployedReply(what, name)
    const { version } = this.#machine.activation
    const message = `the partition runs version ${version} of its state machine without the ${what} ${name}; a new ${what} is available once every replica is running and has it`
    return encodeFailure('ERR_COMMAND_UNKNOWN', message)
  }
}

const throwing = (error: Error) => (): never => {
  throw error
}

function deferred(cause: StorageFault): ApplyDeferred {
  const code = cause.kind === 'full' ? 'ERR_DISK_FULL' : 'ERR_UNAVAILABLE'
  return new ApplyDeferred(code, `the state machine is waiting, because ${cause.message}`, {
    cause,
  })
}

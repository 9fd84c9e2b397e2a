/** Runs the commands, timers and statements of a page log, once, on its leader. */
import { timeCall } from '../../apply/call-table.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { encodeFailure, encodeRejection, encodeResult } from '../../machine/codec/replies.js'
import { packTokens } from '../../machine/codec/tokens.js'
import { writeValue } from '../../machine/codec/value-writer.js'
import { withWholeSeed } from '../../machine/entries/caller-time.js'
import { callBytes, headerBytes } from '../../machine/entries/entries.js'
import type { CommandEntry } from '../../machine/entries/entries.js'
import {
  digestOfCall,
  keyReused,
  mayForgetKey,
  replyTo,
} from '../../machine/metadata/idempotency-keys.js'
import type { Handler } from '../../machine/metadata/machine-code.js'
import type { TimerId } from '../../machine/metadata/timers.js'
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
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import { CallStopped } from '../../machine/storage/storage.js'
import { storeForCall } from '../../sqlite/driver/sql-errors.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import {
  beyondSizeLimit,
  isPastDeadline,
  notDeployedReply,
  pastDeadlineReply,
  timeoutOf,
} from '../statements/calls.js'
import { keyOfTransaction, missingOutcome, transactionName } from '../statements/transactions.js'
import type { ExecutionHost } from '../statements/execution-host.js'
import { decodeStatements } from '../statements/statements-entry.js'
import type { StepList } from '../statements/steps.js'
import { runScript } from '../tasks/script.js'
import type { ScriptRequest } from '../tasks/task-entry.js'
import {
  addEvent,
  changeTimers,
  findDueCall,
  findKey,
  markUsed,
  rememberKey,
  storedKeyBytes,
  timerTotals,
} from './engine-tables.js'
import { callHeadBytes } from './entries.js'
import type { LostBatches } from './lost-batches.js'
import { noteHeadBytesMax, NoteTaker, plainEntry } from './note.js'
import type { NoteHead } from './note.js'
import { fitsSavepoint, runStatements, watchSize } from './run-statements.js'
import { throughFaults } from './through-faults.js'
import type { FaultPorts } from './through-faults.js'

export interface CallHost extends Pick<ExecutionHost, 'stoppedTimers' | 'keyedTimeoutMs'> {
  /** Whether the entries of calls hold their statements. */
  readonly takesNotes: boolean
  readonly lostBatches: LostBatches
}

/** What one proposal runs with. */
export interface CallFrame {
  readonly proposal: CommittedEntry
  readonly nowMs: number
  /** Of its entry. */
  readonly bytesMax: number
  /** Whether its calls share a commit with their neighbours. */
  isShared: boolean
  /** @throws StorageFault; SharedCallsLost */
  readonly begin: (call: { readonly nowMs: number; readonly isShared?: boolean }) => WriteCall
  /** Keeps the caller's own write, which must be the last of the proposal, as soon as the disks are known to have room for it. */
  readonly keep: (write: WriteCall) => void
  readonly onFault: FaultPorts['onFault']
}

interface Key {
  readonly key: string
  readonly digest: Uint8Array
}

interface Call extends NoteHead {
  /** Is remembered, like the end of a timer, even if the call is rejected. */
  readonly keyed?: Key | undefined
  readonly timer?: TimerId
  /** Begins and ends its own transactions, or leaves one open for the engine's tables. @returns the reply. */
  readonly run: (write: WriteCall, note: NoteTaker) => Uint8Array
}

class ResultTooLarge extends Error {
  get reply(): Uint8Array {
    return encodeFailure('ERR_TOO_LARGE', this.message)
  }
}

/** Such a call uses up neither its key nor its timer. */
class DatabaseTooLarge extends Error {}

/** Its methods return the payload of the call's entry. @throws a ClustorError if this replica cannot run the call now. */
export class CallRunner {
  /** How the last timer has ended, until the owner resets it. */
  timerEnd: 'finished' | 'stopped' | null = null
  readonly #machine: MachineParts
  readonly #host: CallHost

  constructor(machine: MachineParts, host: CallHost) {
    this.#machine = machine
    this.#host = host
  }

  command(entry: CommandEntry, frame: CallFrame): Uint8Array {
    const { name, input, key, tokens } = entry
    const keyed = key === null ? undefined : { key, digest: digestOfCall(callBytes(tokens)) }
    const handler = this.#machine.code.newest.commands.get(name)
    const known = keyed && this.#knownReply(name, keyed, frame)
    const reply = known ?? fenceRefusal(entry, frame.proposal)
    if (reply !== null || handler === undefined)
      return this.#answer({ name }, reply ?? notDeployedReply('command', name), frame)
    const timeoutMsMin = keyed === undefined ? 0 : this.#host.keyedTimeoutMs
    const run = this.#earlierStop(frame) ?? this.#runOf(handler, input, frame, timeoutMsMin)
    return this.#record({ name, key, keyed, run }, frame)
  }

  timer(timer: TimerId, frame: CallFrame): Uint8Array {
    const due = this.#own('a timer', frame, (write) => findDueCall(write, timer, frame.nowMs))
    const handler = due && this.#machine.code.newest.commands.get(due.name)
    if (!handler) return this.#answer({ name: '' }, encodeResult(null), frame)
    this.timerEnd = 'finished'
    const earlierStop = this.#host.stoppedTimers.causeOf(timer)
    const run = earlierStop ? throwing(earlierStop) : this.#runOf(handler, due.input, frame, 0)
    return this.#record({ name: due.name, kind: 'timer', timer, run }, frame)
  }

  script({ sql, key }: ScriptRequest, frame: CallFrame): Uint8Array {
    const keyed = { key, digest: digestOfCall(Buffer.from(sql)) }
    const reply = this.#knownReply(scriptName, keyed, frame)
    if (reply !== undefined) return this.#answer({ name: scriptName }, reply, frame)
    const handler: Handler = (database) => runScript(database as SqlDatabase, sql)
    const run = this.#runOf(handler, null, frame, 0)
    return this.#record({ name: scriptName, key, keyed, run }, frame)
  }

  statements(frame: CallFrame): Uint8Array {
    const { payload } = frame.proposal
    const stop = this.#earlierStop(frame)
    if (stop !== null) return this.#record({ name: 'SQL batch', run: stop }, frame)
    if (isPastDeadline(payload))
      return this.#answer({ name: 'SQL batch' }, pastDeadlineReply(), frame)
    const timeoutMs = timeoutOf(payload, this.#machine)
    let list: StepList
    try {
      list = decodeStatements(payload) as StepList
      frame.isShared &&= fitsSavepoint(list)
    } catch (error) {
      return this.#record({ name: 'SQL batch', run: throwing(error as Error) }, frame)
    }
    const run: Call['run'] = ({ connection }, observer) => {
      const outcomes = runStatements(connection, list, { observer, timeoutMs })
      return packTokens(writeValue([null], outcomes, 'result'))
    }
    return this.#record({ name: 'SQL batch', run }, frame)
  }

  /** @param entryCount how many entries have followed the state on which the transaction ran. */
  findOutcome(id: string, entryCount: number, frame: CallFrame): Uint8Array {
    const name = transactionName
    const { keysMax } = this.#machine.activation
    const mayBeForgotten = mayForgetKey(entryCount, keysMax, this.#own(name, frame, storedKeyBytes))
    const reply =
      this.#knownReply(name, keyOfTransaction(id), frame) ?? missingOutcome({ mayBeForgotten })
    return this.#answer({ name }, reply, frame)
  }

  /** Null unless the call was stopped in a batch that is being repeated. */
  #earlierStop({ proposal }: CallFrame): Call['run'] | null {
    const error = this.#host.lostBatches.takeStop(proposal.payload)
    return error && throwing(error)
  }

  #runOf(handler: Handler, input: unknown, frame: CallFrame, timeoutMsMin: number): Call['run'] {
    const { metadata, code } = this.#machine
    const { proposal, nowMs } = frame
    const timeoutMs = Math.max(timeoutMsMin, timeoutOf(proposal.payload, this.#machine))
    const seeded = {
      index: proposal.index,
      term: proposal.term,
      payload: withWholeSeed(proposal.payload.subarray(0, headerBytes)),
    }
    return (write, observer) => {
      const pendingTimers = (): ReturnType<typeof timerTotals> => timerTotals(write)
      const trial = { nowMs, commands: code.newest.commands, pendingTimers }
      const effects = new Effects(metadata, null, trial)
      const context = new EntryContext(seeded, nowMs, effects)
      write.connection.begin()
      const reply = write.connection.call(
        (database) => encodeResult(synchronous(handler(database, input, context), awaitAdvice)),
        { observer, timeoutMs },
      )
      write.connection.assertInTransaction()
      storeForCall(() => {
        if (effects.timers.length > 0) changeTimers(write, effects.timers, undefined)
        for (const event of effects.events) addEvent(write, event)
      })
      return reply
    }
  }

  #record(call: Call, frame: CallFrame): Uint8Array {
    const kind = call.timer === undefined ? 'command' : 'timer'
    return timeCall(this.#machine, kind, call.name, () =>
      this.#write(
        call.name,
        frame,
        (write) => this.#run(call, write, frame),
        (error) => this.#reject(call, error, frame),
        frame.keep,
      ),
    )
  }

  #run(call: Call, write: WriteCall, { nowMs, bytesMax }: CallFrame): Uint8Array {
    const { connection } = write
    const sizeMax = this.#machine.state.disk.bytesMax
    const hasGrownTooLarge = watchSize(connection, sizeMax)
    const note = new NoteTaker(this.#host.takesNotes ? bytesMax : 0)
    // The command may schedule a timer with the same key.
    if (call.timer !== undefined) changeTimers(write, [], call.timer.key)
    const reply = call.run(write, note)
    if (!fits(reply, bytesMax)) throw resultTooLarge(call.name, bytesMax)
    if (connection.hasWritten && hasGrownTooLarge())
      throw new DatabaseTooLarge(beyondSizeLimit(call.name, sizeMax))
    storeForCall(() => this.#remember(write, call.keyed, reply))
    if (connection.hasWritten || write.flags !== 0) markUsed(write, this.#machine.metadata)
    if (connection.isInTransaction) connection.commit()
    return note.entry(call, nowMs, reply, bytesMax)
  }

  /** Its changes have been undone. A stopped call keeps its idempotency key unused, so that it can be repeated with more time. */
  #reject(call: Call, error: unknown, frame: CallFrame): Uint8Array {
    const { name, timer } = call
    if (error instanceof DatabaseTooLarge) {
      // A caller gets a reply, because a client would repeat a thrown error, and hold back the commands that could make room.
      if (timer !== undefined)
        throw new ClustorError('ERR_DISK_FULL', error.message, { fields: { name } })
      return this.#answer({ name }, encodeFailure('ERR_DISK_FULL', error.message), frame)
    }
    noteRejection(name, error)
    const isStopped = error instanceof CallStopped
    const keyed = isStopped ? undefined : call.keyed
    const whole = isStopped
      ? encodeFailure(error.code, error.sentenceFor(name))
      : rejectionOf(error)
    const reply = fits(whole, frame.bytesMax) ? whole : resultTooLarge(name, frame.bytesMax).reply
    if (isStopped && timer !== undefined) {
      this.#host.stoppedTimers.add(timer, error, (each) => this.#isPending(each, frame))
      this.timerEnd = 'stopped'
    }
    if (keyed !== undefined || timer !== undefined) {
      this.#own(name, frame, (write) => {
        write.connection.begin()
        if (timer !== undefined) changeTimers(write, [], timer.key)
        this.#remember(write, keyed, reply)
        markUsed(write, this.#machine.metadata)
        write.connection.commit()
      })
    }
    return plainEntry({ ...call, key: keyed?.key }, frame.nowMs, reply)
  }

  #isPending(timer: TimerId, frame: CallFrame): boolean {
    return this.#own('a timer', frame, (write) => findDueCall(write, timer, Infinity)) !== null
  }

  #remember(write: WriteCall, keyed: Key | undefined, reply: Uint8Array): void {
    if (keyed === undefined) return
    rememberKey(write, keyed.key, { ...keyed, reply }, this.#machine.activation.keysMax)
    markUsed(write, this.#machine.metadata)
  }

  #knownReply(name: string, { key, digest }: Key, frame: CallFrame): Uint8Array | undefined {
    const known = this.#own(name, frame, (write) => findKey(write, key))
    return known && (replyTo(digest, known) ?? keyReused(name))
  }

  #answer(head: NoteHead, reply: Uint8Array, { nowMs, bytesMax }: CallFrame): Uint8Array {
    const fitting = fits(reply, bytesMax) ? reply : resultTooLarge(head.name, bytesMax).reply
    return plainEntry(head, nowMs, fitting)
  }

  /** Runs statements of the engine. */
  #own<Value>(name: string, frame: CallFrame, read: (write: WriteCall) => Value): Value {
    return this.#write(name, frame, read, (error) => {
      throw error
    })
  }

  #write<Value>(
    name: string,
    frame: CallFrame,
    run: (write: WriteCall) => Value,
    onRejected: (error: unknown) => Value,
    keep?: CallFrame['keep'],
  ): Value {
    const store = sqliteStoreOf(this.#machine.state)
    const ports = { name, store, onFault: frame.onFault, keep }
    const begin = (attempt: string): WriteCall =>
      frame.begin(attempt === 'first' ? frame : { nowMs: frame.nowMs })
    return throughFaults(begin, run, onRejected, ports)
  }
}

/** A small limit still leaves room for the short replies of the engine. */
const fits = (reply: Uint8Array, bytesMax: number): boolean =>
  callHeadBytes + reply.length + Math.min(noteHeadBytesMax, bytesMax / 2) <= bytesMax

function resultTooLarge(name: string, bytesMax: number): ResultTooLarge {
  const message = `the result of ${name.slice(0, 100)} exceeds proposalBytesMax (${bytesMax} bytes), so nothing was changed; return less, and read the rest with a query`
  return new ResultTooLarge(message)
}

const rejectionOf = (error: unknown): Uint8Array =>
  error instanceof ResultTooLarge ? error.reply : encodeRejection(error, 'stack')

const throwing = (error: Error) => (): never => {
  throw error
}

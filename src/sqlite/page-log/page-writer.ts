/** The one owner of the connection that writes ahead of the log.
 *
 *      closed --open--> idle --begin--> in a call --keep, undo--> idle or closed
 *
 *  A call may commit any number of SQLite transactions. They all stay or all go. One `ConnectionGuard` at a time may begin calls:
 *  that of a batch on the leader, of a task on a thread, or of the holder of the write lock. A new guard ends the earlier one, and
 *  undoes its call. */
import { invariant } from '../../base/invariant.js'
import { loadAddon } from '../../native/addon.js'
import type { NativePageLog } from '../../native/pages.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { own } from '../driver/sql-errors.js'
import { WritingConnection } from './writing-connection.js'
import type { ConnectionSource } from './writing-connection.js'

/** What a write has changed besides rows, so that replicas know what to read again. */
export const changeFlags = { schema: 1, header: 2, timers: 4, events: 8 } as const

type State = 'closed' | 'idle' | 'in-call'

const transitions: Readonly<Record<State, readonly State[]>> = {
  closed: ['idle'],
  idle: ['in-call', 'closed'],
  'in-call': ['idle', 'closed'],
}

export interface CallSettings {
  readonly nowMs: number
  readonly areKeysOff?: boolean
}

export interface ConnectionGuard {
  readonly isValid: boolean
  /** @throws StorageFault */
  begin(settings: CallSettings): WriteCall
}

export interface WriteCall {
  /** False once it has ended, also with its connection guard. */
  readonly isOpen: boolean
  /** Whether earlier calls were undone with it: see SharedTransaction. */
  readonly hasUndoneOthers?: boolean
  /** Use it only while the call is open. */
  readonly connection: WritingConnection
  /** Of `changeFlags`. The connection knows about the schema. */
  flags: number
  /** Makes its commits part of the next layer. No transaction may be open. */
  keep(): void
  /** Does nothing if it has ended. */
  undo(): void
}

class Call implements WriteCall {
  readonly connection: WritingConnection
  readonly #end: (call: Call, isKept: boolean) => void
  isOpen = true
  flags = 0

  constructor(connection: WritingConnection, end: (call: Call, isKept: boolean) => void) {
    this.connection = connection
    this.#end = end
  }

  keep(): void {
    invariant(this.isOpen && !this.connection.isInTransaction, 'P8')
    this.isOpen = false
    this.#end(this, true)
  }

  undo(): void {
    if (!this.isOpen) return
    this.isOpen = false
    this.#end(this, false)
  }
}

export class PageWriter {
  readonly #native = loadAddon().pages
  readonly #log: NativePageLog
  readonly #source: ConnectionSource
  #state: State = 'closed'
  #connection: WritingConnection | null = null
  #guard: { isValid: boolean } | null = null
  #call: WriteCall | null = null
  /** Of the calls that were kept since the last layer; null without any. */
  #keptFlags: number | null = null

  constructor(log: NativePageLog, source: ConnectionSource) {
    this.#log = log
    this.#source = source
  }

  /** Whether calls have been kept that are in no layer yet. */
  get hasKeptCalls(): boolean {
    return this.#keptFlags !== null
  }

  get isGuarded(): boolean {
    return this.#guard !== null
  }

  /** No calls of an earlier connection guard may have been kept. */
  guardConnection(): ConnectionGuard {
    this.revoke()
    invariant(!this.hasKeptCalls, 'P8')
    const guard = {
      isValid: true,
      begin: (settings: CallSettings) => {
        invariant(guard.isValid, 'P8')
        return this.#begin(settings)
      },
    }
    this.#guard = guard
    return guard
  }

  revoke(): void {
    if (this.#guard !== null) this.#guard.isValid = false
    this.#guard = null
    this.#call?.undo()
  }

  /** @returns the `changeFlags` of the kept calls, which the caller makes a layer of or drops. */
  takeKept(): number {
    const flags = this.#keptFlags ?? 0
    this.#keptFlags = null
    return flags
  }

  /** Makes the next call open a new connection. */
  disconnect(): void {
    if (this.#state === 'in-call' && this.#connection !== null) this.#connection.isSpent = true
    else this.#close()
  }

  #begin({ nowMs, areKeysOff = false }: CallSettings): WriteCall {
    const connection = this.#connection ?? this.#open()
    this.#enter('in-call')
    const call = new Call(connection, this.#end)
    this.#call = call
    try {
      connection.beginCall(nowMs, { areKeysOff })
    } catch (error) {
      call.undo()
      throw error
    }
    return call
  }

  #open(): WritingConnection {
    try {
      this.#connection = own(() => new WritingConnection(this.#source, 'ahead'))
    } catch (cause) {
      // For example, the process has no file descriptor left. Another replica may lead meanwhile.
      const { kind, message } = cause as StorageFault
      throw kind === 'failure' ? new StorageFault('locked', message, cause) : cause
    }
    this.#enter('idle')
    return this.#connection
  }

  readonly #end = (call: WriteCall, isKept: boolean): void => {
    this.#call = null
    if (isKept) this.#keep(call)
    else this.#undo(call.connection)
  }

  #keep({ connection, flags }: WriteCall): void {
    this.#native.keepCall(this.#log)
    const schema = connection.endCall() ? changeFlags.schema : 0
    this.#keptFlags = (this.#keptFlags ?? 0) | flags | schema
    if (connection.isSpent) this.#close()
    else this.#enter('idle')
  }

  #undo(connection: WritingConnection): void {
    // A thread of a spent connection may still be committing.
    const isRolledBack = !connection.isSpent && tryRollback(connection)
    if (!isRolledBack || connection.endCall() || connection.isSpent) this.#close()
    // SQLite would trust its cache of the undone pages if the change counter came back.
    if (this.#native.undoCall(this.#log)) this.#close()
    if (this.#state === 'in-call') this.#enter('idle')
  }

  #close(): void {
    if (this.#state === 'closed') return
    this.#enter('closed')
    this.#connection?.close()
    this.#connection = null
  }

  #enter(state: State): void {
    invariant(transitions[this.#state].includes(state), 'P8', { from: this.#state, to: state })
    this.#state = state
  }
}

/** An interrupt stays in force while a statement is open, as the blob handle of an R*Tree is. Only closing ends the transaction then. */
function tryRollback(connection: WritingConnection): boolean {
  try {
    connection.rollback()
    return true
  } catch {
    return false
  }
}

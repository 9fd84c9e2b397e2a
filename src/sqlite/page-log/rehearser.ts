import { WritingConnection } from './writing-connection.js'
import type { ConnectionSource } from './writing-connection.js'

/** Owns the connection on which calls are rehearsed. It sees the committed pages, and a read of a cold one fails its statement. */
export class Rehearser {
  readonly #source: ConnectionSource
  #connection: WritingConnection | null = null

  constructor(source: ConnectionSource) {
    this.#source = source
  }

  /** Runs a call, and rolls it back. It never throws: the real run meets the same errors, and reports them.
   *  @returns how many reads from the disk the call has started. */
  run(nowMs: number, call: (connection: WritingConnection) => void): number {
    try {
      const connection = (this.#connection ??= new WritingConnection(this.#source, 'rehearsed'))
      connection.beginCall(nowMs, { areKeysOff: false })
      connection.beginSavepoint(nowMs)
      try {
        call(connection)
      } catch {
        // Most calls end at a cold page.
      }
      connection.rollback()
      const fetchCount = connection.takeFetchCount()
      if (connection.endCall() || connection.isSpent) this.close()
      return fetchCount
    } catch {
      this.close()
      return 0
    }
  }

  /** The next call opens a new connection. */
  close(): void {
    const connection = this.#connection
    this.#connection = null
    connection?.close()
  }
}

/** SQL that runs on a thread, so that the event loop stays free. */

export interface BackgroundRows {
  readonly columns: readonly string[]
  /** An INTEGER is a BigInt. */
  readonly rows: readonly (readonly (null | number | bigint | string | Uint8Array)[])[]
  /** Whether the statement was ended early, because its rows exceeded the limit. */
  readonly isCut: boolean
}

/** A further connection to a database. It has none of the user's functions and extensions: a statement that calls one fails. */
export interface BackgroundConnection {
  /** Runs one statement on the thread. @param resultBytesMax 0 discards the rows.
   *  @throws an error with SQLite's `errcode`; what the connection's `assertWanted` throws; ERR_CLOSED. */
  run(sql: string, resultBytesMax?: number): Promise<BackgroundRows>
  /** Runs short statements on the event loop. @throws an error with SQLite's `errcode`. */
  exec(sql: string): void
  /** Interrupts a running statement, and rolls back. */
  close(): void
}

export interface BackgroundOptions {
  readonly access: 'read' | 'write'
  /** Called while a statement runs. It throws to interrupt it. */
  readonly assertWanted: () => void
}

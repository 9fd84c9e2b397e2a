/** Notices a pipeline that runs statements in a transaction, and then rolls them back by closing its stream.
 *
 *  The package libsql decides whether to close when it prepares a statement. So one that was prepared outside a transaction closes the
 *  transaction in which it runs later, and the program's next statements would commit by themselves. */
import { warnOnce } from '../../options/check.js'
import type { Connection } from '../sessions/connection.js'
import { ProtocolError } from './messages.js'

/** The header `x-libsql-client-version` of the Rust client within that package. */
const nativeClient = /^libsql-remote-\d/
const statementRequests: readonly unknown[] = ['execute', 'batch', 'sequence']

const refusal =
  'the package libsql has closed its stream within a transaction, so the whole transaction was rolled back; send ROLLBACK. It does so for a statement that was prepared outside the transaction: prepare each one inside, give TypeORM statementCacheSize: 0, or use better-sqlite3 on a mount (docs/guide/sql-libraries.md#the-package-libsql)'
const warning =
  'a client has run a statement in a transaction and closed its stream in the same request, so the writes of that transaction were rolled back although they got successful replies; send COMMIT before close'

export class EarlyCloseCheck {
  readonly #connection: Connection
  readonly #clientVersion: string
  readonly #hadFailed: boolean
  #hasStatements = false

  /** Create one before each pipeline. */
  constructor(connection: Connection, clientVersion = '') {
    this.#connection = connection
    this.#clientVersion = clientVersion
    this.#hadFailed = connection.writeProgress === 'failed'
  }

  /** Call it before each request. The whole pipeline fails, because only then does the package keep its baton, under which every
   *  statement fails until `ROLLBACK`. @throws ProtocolError */
  check(type: unknown): void {
    this.#hasStatements ||= statementRequests.includes(type)
    if (type !== 'close' || !this.#hasStatements) return
    const progress = this.#connection.writeProgress
    // The reply already has the error of a transaction that has just failed.
    if (progress === null || (progress === 'failed' && !this.#hadFailed)) return
    if (nativeClient.test(this.#clientVersion)) {
      warnOnce(refusal, 'CLUSTOR_DISCARDED_WRITE')
      throw new ProtocolError(refusal, { code: 'SQLITE_ABORT' })
    }
    if (progress === 'written') warnOnce(warning, 'CLUSTOR_DISCARDED_WRITE')
  }
}

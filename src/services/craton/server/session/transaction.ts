import type { ClientStatement } from '../../sql/client-statement.js'
import { nameOf, syntaxError } from '../../sql/client-statement.js'
import { sqlError, unsupported } from '../../sql/frames.js'
import type { Token } from '../../sql/tokens.js'
import type { SqlConnection } from '../tables/backend.js'
import type { Cursor, Cursors } from './cursors.js'
import type { SavedSettings, Settings } from './settings.js'

interface Savepoint {
  readonly name: string
  readonly settings: SavedSettings
  /** How many cursors had been declared. */
  readonly cursors: number
}

/** The transaction block of a session. It only reads, so it consists of its settings, its cursors and, from REPEATABLE READ on, a position. */
export class Transaction {
  status: 'I' | 'T' | 'E' = 'I'
  readonly #settings: Settings
  readonly #cursors: Cursors
  readonly #connection: SqlConnection
  #start: Savepoint
  #savepoints: Savepoint[] = []
  #isolation: string | null = null
  #hasRead = false

  constructor(settings: Settings, cursors: Cursors, connection: SqlConnection) {
    this.#settings = settings
    this.#cursors = cursors
    this.#connection = connection
    this.#start = this.#mark('')
  }

  get isolation(): string {
    return (
      this.#isolation ?? this.#settings.get('default_transaction_isolation') ?? 'read committed'
    )
  }

  /** Those that it has declared WITH HOLD. */
  get heldCursors(): Cursor[] {
    return this.#cursors.open.filter(({ isHeld, order }) => isHeld && order > this.#start.cursors)
  }

  /** Notes that a statement reads tables. @returns whether it must see the position of the transaction's first such statement. */
  read(): boolean {
    if (this.status === 'I') return false
    this.#hasRead = true
    return ['repeatable read', 'serializable'].includes(this.isolation)
  }

  /** @throws when a statement has failed, and the transaction must be rolled back first. */
  refuseIfFailed({ command }: ClientStatement): void {
    if (this.status !== 'E' || ['commit', 'end', 'rollback', 'abort'].includes(command)) return
    throw sqlError(
      '25P02',
      'current transaction is aborted, commands ignored until end of transaction block',
    )
  }

  requireBlock(what: string): void {
    if (this.status === 'I')
      throw sqlError('25P01', `${what} can only be used in transaction blocks`)
  }

  setIsolation(isolation: string | undefined): void {
    if (isolation === undefined || isolation === this.isolation || this.status === 'I') return
    if (this.#hasRead)
      throw sqlError('25001', 'SET TRANSACTION ISOLATION LEVEL must be called before any query')
    this.#isolation = isolation
  }

  /** Runs BEGIN, COMMIT, ROLLBACK, SAVEPOINT or RELEASE. @returns the command tag. */
  async control({ command, tokens }: ClientStatement): Promise<string> {
    const rest = tokens.slice(/^(work|transaction)$/.test(tokens[1]?.value ?? '') ? 2 : 1)
    const phrase = rest.map(({ value }) => value).join(' ')
    if (command === 'begin' || command === 'start') {
      const isolation = readIsolation(rest)
      this.#isolation = this.isolation
      this.status = 'T'
      this.setIsolation(isolation)
      return command === 'begin' ? 'BEGIN' : 'START TRANSACTION'
    }
    if (command === 'savepoint' || command === 'release' || phrase.startsWith('to '))
      return this.#savepoint(command, nameOf(tokens.slice(1).at(-1)))
    if (phrase.startsWith('prepared')) throw unsupported('two-phase commit is not supported')
    if (!/^(and (no )?chain)?$/.test(phrase)) throw syntaxError(rest[0])
    const isCommit = this.status !== 'E' && (command === 'commit' || command === 'end')
    const { isolation } = this
    await this.end(isCommit)
    if (phrase === 'and chain') {
      this.status = 'T'
      this.#isolation = isolation
    }
    return isCommit ? 'COMMIT' : 'ROLLBACK'
  }

  /** After an error. */
  async fail(): Promise<void> {
    if (this.status === 'I') await this.end(false)
    else this.status = 'E'
  }

  /** Ends the block, or the implicit transaction around statements outside one. */
  async end(isCommit: boolean): Promise<void> {
    const settings = this.#settings.forDatabase
    const { session } = isCommit ? this.#settings.save() : this.#start.settings
    this.#settings.restore({ session, local: new Map() })
    await this.#cursors.closeWhere(
      ({ isHeld, order }) => !isHeld || (!isCommit && order > this.#start.cursors),
    )
    await this.#connection.unpin({ settings, asOf: this.heldCursors[0]?.asOf ?? null })
    this.status = 'I'
    this.#start = this.#mark('')
    this.#savepoints = []
    this.#isolation = null
    this.#hasRead = false
  }

  async #savepoint(command: string, name: string): Promise<string> {
    const tag = command.toUpperCase()
    this.requireBlock(command === 'savepoint' ? tag : `${tag} of a savepoint`)
    if (command === 'savepoint') {
      this.#savepoints.push(this.#mark(name))
      return tag
    }
    const at = this.#savepoints.findLastIndex((each) => each.name === name)
    const found = this.#savepoints[at]
    if (found === undefined) throw sqlError('3B001', `savepoint "${name}" does not exist`)
    this.#savepoints.length = command === 'release' ? at : at + 1
    if (command === 'release') return tag
    this.#settings.restore(found.settings)
    await this.#cursors.closeWhere(({ order }) => order > found.cursors)
    this.status = 'T'
    return 'ROLLBACK'
  }

  #mark(name: string): Savepoint {
    return { name, settings: this.#settings.save(), cursors: this.#cursors.declared }
  }
}

/** The isolation level in a list of transaction modes. READ WRITE is accepted, since each statement that writes is refused by itself. */
export function readIsolation(modes: readonly Token[]): string | undefined {
  let isolation: string | undefined
  const rest = modes
    .map(({ value }) => value)
    .join(' ')
    .replace(
      /isolation level (serializable|repeatable read|read (?:un)?committed)/,
      (_, level: string) => {
        isolation = level
        return ''
      },
    )
    .replace(/read (only|write)|(not )?deferrable|,/g, '')
  if (rest.trim() !== '') throw syntaxError(modes[0])
  return isolation
}

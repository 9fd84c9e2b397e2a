import { randomBytes } from 'node:crypto'
import type { ClientStatement } from '../../sql/client-statement.js'
import { nameOf, syntaxError } from '../../sql/client-statement.js'
import { sqlError } from '../../sql/frames.js'
import { is } from '../../sql/tokens.js'
import type { SqlConnection } from '../tables/backend.js'

export interface Cursor {
  /** Its name in the database, where sessions may share one namespace. */
  readonly alias: string
  readonly order: number
  readonly isHeld: boolean
  readonly asOf: number | null
}

const cursorsMax = 100

/** The cursors of a session. In the database each is WITH HOLD, since it must outlive the transaction of its statement. */
export class Cursors {
  declared = 0
  readonly #connection: SqlConnection
  readonly #open = new Map<string, Cursor>()

  constructor(connection: SqlConnection) {
    this.#connection = connection
  }

  get open(): Cursor[] {
    return [...this.#open.values()]
  }

  /** Reads a DECLARE. `keep` adds the cursor, once `sql` has run. */
  declare(
    { sql, tokens }: ClientStatement,
    asOf: number | null,
  ): { sql: string; alias: string; isHeld: boolean; keep: () => void } {
    const name = nameOf(tokens[1])
    const keyword = tokens.findIndex((token, at) => at > 1 && is(token, 'cursor'))
    const query = tokens.findIndex((token, at) => at > keyword && is(token, 'for'))
    if (keyword < 0 || query < 0) throw syntaxError(tokens[2])
    if (this.#open.has(name)) throw sqlError('42P03', `cursor "${name}" already exists`)
    if (this.#open.size >= cursorsMax)
      throw sqlError('54000', `a session may have ${cursorsMax} open cursors; close some`)
    const alias = `cursor_${randomBytes(8).toString('hex')}`
    const isHeld = is(tokens[keyword + 1], 'with')
    const options = sql.slice(tokens[1]?.end, tokens[keyword]?.end)
    return {
      sql: `DECLARE ${alias} ${options} WITH HOLD ${sql.slice(tokens[query]?.start)}`,
      alias,
      isHeld,
      keep: () => this.#open.set(name, { alias, order: (this.declared += 1), isHeld, asOf }),
    }
  }

  /** The cursor that a FETCH, MOVE or CLOSE ends in. */
  find({ tokens }: ClientStatement): Cursor {
    const name = nameOf(tokens.slice(1).at(-1))
    const cursor = this.#open.get(name)
    if (cursor === undefined) throw sqlError('34000', `cursor "${name}" does not exist`)
    return cursor
  }

  async closeWhere(isClosed: (cursor: Cursor) => boolean): Promise<void> {
    for (const [name, cursor] of this.#open) {
      if (!isClosed(cursor)) continue
      this.#open.delete(name)
      await this.#connection.closeCursor(cursor.alias)
    }
  }
}

/** Warns of a temporary object that ends unused with its call or transaction, since its creator then expects it to last. */
import { warnOnce } from '../../options/check.js'
import { unquoteName } from '../../sqlite/driver/sql-statements.js'
import type { Statement, Token } from '../../sqlite/driver/sql-statements.js'
import { createsTemporaryObject } from '../../sqlite/guard/sql-rules.js'
import { splitScript } from '../statements/client-sql.js'
import type { ClientSql } from '../statements/client-sql.js'

interface TemporaryObject {
  readonly type: string
  readonly name: string
  /** A statement uses the object by naming this table, which for a trigger is the one that fires it. */
  readonly table: string
}

/** Generated names would otherwise use up the warnings that a process may emit. */
const warnedTypes = new Set<string>()

export class TemporaryObjects {
  #unused: TemporaryObject[] = []

  /** Call it for each statement that has succeeded. */
  note(sql: ClientSql): void {
    if (sql.kind === 'rollback') this.forget()
    if (sql.kind !== 'read' && sql.kind !== 'write') return
    if (sql.verb !== 'CREATE' && this.#unused.length === 0) return
    for (const statement of splitScript(sql.parameters.portableSql)) {
      this.#unused = this.#unused.filter((object) => !isUsedBy(object, statement))
      const created = createsTemporaryObject(statement) ? objectOf(statement) : null
      if (created !== null) this.#unused.push(created)
    }
  }

  /** Call it after a commit. */
  warnOfUnused(): void {
    const [object] = this.#unused
    if (object === undefined) return
    this.forget()
    if (warnedTypes.has(object.type)) return
    warnedTypes.add(object.type)
    warnOnce(
      `the temporary ${object.type} ${object.name} was dropped unused: it lasts only for its call or transaction, and later statements run without it. Create and use it in one transaction, or open the database through a mount (docs/guide/sql-libraries.md#temporary-objects)`,
      'CLUSTOR_TEMPORARY_OBJECT',
    )
  }

  /** Call it after a rollback, which would have dropped the objects on a file too. */
  forget(): void {
    this.#unused.length = 0
  }
}

/** Null for an index, which lasts as long as its table. */
function objectOf({ tokens }: Statement): TemporaryObject | null {
  const typeAt = tokens.findIndex(({ word }) => /^(TABLE|VIEW|TRIGGER|INDEX)$/.test(word))
  const type = tokens[typeAt]?.word.toLowerCase()
  if (type === undefined || type === 'index') return null
  const name = nameAt(tokens, typeAt + (tokens[typeAt + 3]?.word === 'EXISTS' ? 4 : 1))
  if (type !== 'trigger') return { type, name, table: name }
  return { type, name, table: nameAt(tokens, tokens.findIndex(({ word }) => word === 'ON') + 1) }
}

/** Filling or indexing a table only prepares its use. */
function isUsedBy({ type, table }: TemporaryObject, { tokens }: Statement): boolean {
  const leadingWord = type === 'trigger' ? /^(INTO|UPDATE|FROM)$/ : /^(?!(INTO|ON|UPDATE|\.)$)/
  return tokens.some(
    ({ word }, at) =>
      leadingWord.test(word) && nameAt(tokens, at + 1).toLowerCase() === table.toLowerCase(),
  )
}

/** Skips the name of a schema. */
const nameAt = (tokens: readonly Token[], at: number): string =>
  unquoteName(tokens[tokens[at + 1]?.word === '.' ? at + 2 : at]?.text ?? '')

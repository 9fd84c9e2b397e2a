/** Runs the SQL of a migration one statement at a time, so that an error can say where it is. */
import { messageOf } from '../../base/errors.js'
import type { MigrationTask } from '../migrations/migration.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import { controlOf } from '../../sqlite/driver/savepoints.js'
import {
  pragmaOf,
  statementsOf,
  tuningPragmas,
  wordsOf,
} from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import { assertDeterministic } from '../../machine/state/run-handler.js'
import type { Rules } from '../../machine/storage/rules.js'
import { withStandardStrings } from './quoted-strings.js'

/** These tune or inspect the file and the connection, which the engine manages. They change no row, so they are skipped. */
const skippedPragmas = new Set([...tuningPragmas, 'INTEGRITY_CHECK', 'QUICK_CHECK', 'TABLE_INFO'])
const excerptLengthMax = 120

export interface MigrationStep {
  readonly statement: Statement
  /** The text of the migration before it. */
  readonly before: string
}

export const keyModeOf = ({ ignoresKeys }: MigrationTask): 'ON' | 'IGNORED' =>
  ignoresKeys === true ? 'IGNORED' : 'ON'

/** @throws an Error with the line and the statement; StorageFault */
export function runMigration(
  database: SqlDatabase,
  { sql, allowsQuotedStrings = false }: MigrationTask,
  rules: Rules,
): void {
  for (const step of stepsOfMigration(sql, rules)) {
    const { statement } = step
    try {
      database.exec(allowsQuotedStrings ? withStandardStrings(database, statement) : statement.text)
    } catch (cause) {
      assertDeterministic(cause)
      throw locatedError(cause, step)
    }
  }
}

/** The statements of a migration that are not skipped. */
export function* stepsOfMigration(sql: string, rules: Rules): Generator<MigrationStep, void> {
  let start = 0
  let transactionDepth = 0
  for (const statement of statementsOf(sql, rules)) {
    const control = controlOf(statement)
    // Files for sqlx or Diesel commit the tool's transaction, to be able to turn foreign keys off.
    const endsOuterTransaction =
      control?.name === null && control.action === 'release' && transactionDepth === 0
    if (control?.name === null && !endsOuterTransaction)
      transactionDepth += control.action === 'open' ? 1 : -1
    if (!endsOuterTransaction && !isSkipped(statement))
      yield { statement, before: sql.slice(0, start) }
    start += statement.text.length + 1
  }
}

export const locatedError = (cause: unknown, { statement, before }: MigrationStep): Error =>
  new Error(`${messageOf(cause)} (${locationOf(statement, before)})`, { cause })

const isSkipped = (statement: Statement): boolean =>
  skippedPragmas.has(pragmaOf(statement)?.name ?? '') || wordsOf(statement) === 'VACUUM'

function locationOf({ text, tokens }: Statement, before: string): string {
  const offset = tokens[0]?.offset ?? 0
  const line = (before + text.slice(0, offset)).split('\n').length
  const excerpt = text.slice(offset).replace(/\s+/g, ' ').trim()
  return `line ${line}: ${excerpt.slice(0, excerptLengthMax)}${excerpt.length > excerptLengthMax ? '…' : ''}`
}

/** Runs a migration on a thread. Another replica may run the same one on its event loop, so both must leave the same rows.
 *
 *  That holds because the thread takes only migrations for which the connection makes no difference, splits them with the same code,
 *  and makes the same checks of foreign keys. A call of a function that the user or the engine has defined fails. After any failure the
 *  transaction is rolled back, and the event loop decides. */
import type { MigrationTask } from '../migrations/migration.js'
import { isStatisticsChange } from '../../sqlite/driver/compiled-statement.js'
import { findDeferredKey } from '../../sqlite/guard/deferred-keys.js'
import { isKeyPragma, MigrationKeys } from '../../sqlite/guard/foreign-keys.js'
import type { KeyCheck, KeyMode } from '../../sqlite/guard/foreign-keys.js'
import { isMigrationPragma } from '../../sqlite/guard/migration-session.js'
import { controlOf } from '../../sqlite/driver/savepoints.js'
import { assertAllowed, hasReservedString } from '../../sqlite/guard/sql-rules.js'
import { pragmaOf, wordsOf } from '../../sqlite/driver/sql-statements.js'
import type { Statement } from '../../sqlite/driver/sql-statements.js'
import type { BackgroundConnection } from '../../machine/storage/background.js'
import type { Rules } from '../../machine/storage/rules.js'
import { locatedError, stepsOfMigration } from './run-migration.js'
import type { MigrationStep } from './run-migration.js'

const checkBytesMax = 1024 * 1024
const virtualTableSql =
  "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND NOT coalesce(rootpage, 0) LIMIT 1"

/** The statements that the thread runs; null if the migration needs the event loop. */
export function backgroundSteps(task: MigrationTask, rules: Rules): MigrationStep[] | null {
  if (!rules.extendsMigrationSql) return null
  const steps = [...stepsOfMigration(task.sql, rules)].filter(
    ({ statement }) => statement.tokens.length > 0 && !isPlainControl(statement),
  )
  return steps.every(({ statement }) => isPortable(statement, rules)) ? steps : null
}

/** Leaves the migration's transaction open, unless it `runsOnce`, as where the log carries pages. @param onStep gets the number of each statement that begins.
 *  @returns false if the migration needs the event loop. @throws what a statement or a check throws. */
export async function migrateInBackground(
  connection: BackgroundConnection,
  steps: readonly MigrationStep[],
  context: {
    readonly rules: Rules
    readonly runsOnce: boolean
    readonly onStep: (number: number) => void
  },
  mode: KeyMode,
): Promise<boolean> {
  const hasRows = async (sql: string): Promise<boolean> =>
    (await connection.run(sql, checkBytesMax)).rows.length > 0
  const mustAgree = !context.runsOnce && !steps.every(({ statement }) => isIndexChange(statement))
  // A full-text index lays its rows out by the savepoints around its writes, which differ on the event loop.
  if (mustAgree && (await hasRows(virtualTableSql))) return false
  // With foreign keys on, only the commit would find a violated deferred key, when it is too late to reject the migration.
  const defersKeys =
    mustAgree &&
    (steps.some(({ statement }) => wordsOf(statement).includes(' INITIALLY DEFERRED')) ||
      (await hasRows(findDeferredKey)))
  if (defersKeys && !steps.some(({ statement }) => isKeyPragma(statement))) return false
  const keys = new MigrationKeys(mode)
  connection.exec(`PRAGMA foreign_keys = ${mode === 'ON' ? mode : 'OFF'}; BEGIN IMMEDIATE`)
  try {
    for (const [position, step] of steps.entries()) {
      context.onStep(position + 1)
      await runCheck(connection, keys.check(step.statement, context.rules))
      await connection.run(step.statement.text).catch((cause: unknown) => {
        throw cause instanceof Error && 'errcode' in cause ? locatedError(cause, step) : cause
      })
    }
  } catch (error) {
    if (!keys.wantsOff) throw error
    // A pragma of the connection would outlast the rollback, and apply to earlier statements of the next attempt.
    if (steps.some(({ statement }) => setsLastingPragma(statement))) return false
    connection.exec('ROLLBACK')
    return migrateInBackground(connection, steps, context, 'OFF')
  }
  const wereDeferred = steps.some(
    ({ statement }) => pragmaOf(statement)?.name === 'DEFER_FOREIGN_KEYS',
  )
  await runCheck(connection, keys.finish({ wereDeferred }))
  // That pragma would also make a commit forget the violations of deferred keys.
  if (context.runsOnce) await connection.run('COMMIT')
  else connection.exec('PRAGMA defer_foreign_keys = OFF')
  return mode !== 'ON' || !defersKeys
}

async function runCheck(connection: BackgroundConnection, check: KeyCheck): Promise<void> {
  for (let next = check.next(); next.done !== true;) {
    const { columns, rows } = await connection.run(next.value, checkBytesMax)
    const named = rows.map((row) => Object.fromEntries(columns.map((name, at) => [name, row[at]])))
    next = check.next(named)
  }
}

/** `BEGIN` and `COMMIT` change nothing within a migration that succeeds. */
function isPlainControl(statement: Statement): boolean {
  const control = controlOf(statement)
  return control?.name === null && control.action !== 'abort'
}

const isIndexChange = (statement: Statement): boolean =>
  /^(CREATE( UNIQUE)?|DROP) INDEX /.test(wordsOf(statement))

const setsLastingPragma = (statement: Statement): boolean =>
  ['LEGACY_ALTER_TABLE', 'RECURSIVE_TRIGGERS'].includes(pragmaOf(statement)?.name ?? '')

function isPortable(statement: Statement, rules: Rules): boolean {
  if (isMigrationPragma(statement)) return true
  if (isStatisticsChange(statement) || hasReservedString(statement)) return false
  if (wordsOf(statement).startsWith('CREATE VIRTUAL ')) return false
  try {
    assertAllowed(statement, rules)
    return true
  } catch {
    return false
  }
}

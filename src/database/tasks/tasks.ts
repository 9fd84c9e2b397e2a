/** Applies migrations, imports and vacuums. Each is repeatable: a second entry for the same task changes nothing. */
import type { CommittedEntry } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { asIndex, asTerm } from '../../base/ids.js'
import { encodeFailure } from '../../machine/codec/replies.js'
import { stampEntry } from '../../machine/entries/entries.js'
import { encodeTask } from './task-entry.js'
import type { Task } from './task-entry.js'
import type { DatabaseHeader, MachineMetadata } from '../../machine/metadata/machine-metadata.js'
import type { AppliedMigration, MigrationTask } from '../migrations/migration.js'
import type { SqlDatabase } from '../../machine/storage/sql-database.js'
import { withObjectRows } from '../../sqlite/driver/own-statement.js'
import { quoteName } from '../../sqlite/driver/sql-statements.js'
import type { SqlWriteScope } from '../../sqlite/guard/write-scope.js'
import { EntryContext } from '../../machine/state/command-context.js'
import type { MachineState } from '../../machine/state/machine-state.js'
import type { BackgroundConnection } from '../../machine/storage/background.js'
import { keyModeOf, runMigration } from './run-migration.js'

/** What a task does; null for nothing. */
export type Plan = {
  readonly sql?: (database: SqlDatabase) => unknown
  readonly header?: Partial<DatabaseHeader>
  readonly resetsMigrations?: true
  readonly applied?: readonly AppliedMigration[]
} | null

/** @param prepared has run the task's SQL, in a transaction that is still open.
 *  @returns whether it has changed anything. @throws why it is rejected, with nothing changed; StorageFault */
export function runTask(
  state: MachineState,
  task: Task,
  entry: CommittedEntry,
  prepared: BackgroundConnection | null,
): boolean {
  const plan = planOf(state.metadata, task)
  if (plan === null) return false
  if (task.op === 'vacuum') state.disk.vacuum()
  const { nowMs, rules } = state.metadata
  const scope = { context: new EntryContext(entry, nowMs, null), rules }
  const write = (): unknown =>
    state.disk.write((database) => plan.sql?.(database as SqlDatabase), scope)
  const note = (): number => {
    const { database, migrations } = state.metadata
    if (plan.resetsMigrations) for (const name of migrations.records.keys()) migrations.delete(name)
    for (const { name, checksum } of plan.applied ?? []) migrations.add(name, Buffer.from(checksum))
    Object.assign(database, plan.header, { lastIndex: entry.index })
    return entry.index
  }
  state.batch(note, (disk) =>
    prepared === null ? disk.beginMigration(write, keyModeOfTask(task)) : disk.adopt(prepared),
  )
  return true
}

/** Runs a migration on the event loop, and rolls it back. @throws as `runTask`. */
export function tryMigration(state: MachineState, task: MigrationTask, timeoutMs: number): void {
  const sql = planOf(state.metadata, task)?.sql
  if (sql === undefined) return
  const { disk, metadata } = state
  const nowMs = Math.max(Date.now(), metadata.nowMs)
  const entry = { index: asIndex(0), term: asTerm(0), payload: encodeTask(task) }
  stampEntry(entry.payload, nowMs)
  const scope = {
    context: new EntryContext(entry, nowMs, null),
    rules: metadata.rules,
    timeoutMs,
    trial: 'migration',
  } satisfies SqlWriteScope
  try {
    disk.beginMigration(
      () => disk.write((database) => sql(database as SqlDatabase), scope),
      keyModeOf(task),
    )
  } finally {
    disk.rollback()
  }
}

/** Whether the migration would run now, rather than be skipped or rejected at once. */
export function runsSql(metadata: MachineMetadata, task: MigrationTask): boolean {
  if (metadata.database.isImporting || metadata.migrations.records.has(task.name)) return false
  return planMigration(metadata, task)?.sql !== undefined
}

export const migrationFailure = ({ file, name }: MigrationTask, error: unknown): string =>
  `the migration ${file ?? name} was rejected: ${messageOf(error)}`

/** The reply to a task that has thrown. */
export function taskRejection(task: Task, error: unknown): Uint8Array {
  if (error instanceof ClustorError) return encodeFailure(error.code, error.message)
  if (task.op !== 'migrate') return encodeFailure('ERR_REJECTED', messageOf(error))
  return encodeFailure('ERR_MIGRATION_FAILED', migrationFailure(task, error))
}

/** The rows of an import come table by table, and may lack their parents. */
export const keyModeOfTask = (task: Task): 'ON' | 'IGNORED' | 'UNCHECKED' =>
  task.op === 'migrate' ? keyModeOf(task) : 'UNCHECKED'

/** Whether a vacuum has succeeded. */
export const hasShrunk = ({ bytes, freeBytes }: { bytes: number; freeBytes: number }): boolean =>
  freeBytes <= bytes / 10 + 1024 * 1024

/** @throws why the task is rejected. */
export function planOf(metadata: MachineMetadata, task: Task): Plan {
  const { importId, importSequence, isImporting, isUsed } = metadata.database
  if (task.op === 'vacuum') return {}
  if (task.op === 'grant') return { header: { grants: task.grants } }
  if (task.op === 'migrate') return planMigration(metadata, task)
  if (task.op === 'begin-import') {
    if (task.id === importId) return null
    if (isUsed)
      throw new ClustorError(
        'ERR_INVALID_ARGUMENT',
        'the partition already has data; import into a new partition',
      )
    // An earlier import that was aborted may have left its record.
    const imported = task.imported ?? (metadata.database.imported && {})
    const header = {
      importId: task.id,
      importSequence: 0,
      isImporting: true,
      ...(imported && { imported }),
    }
    return { sql: dropEverything, header, resetsMigrations: true, applied: task.applied }
  }
  if (task.id !== importId)
    throw new ClustorError('ERR_ABORTED', 'another import into this partition has begun')
  if (!isImporting) return null
  if (task.op !== 'import') {
    if (task.op === 'finish-import') return { header: { isImporting: false, isUsed: true } }
    return { sql: dropEverything, header: { isImporting: false }, resetsMigrations: true }
  }
  if (task.sequence <= importSequence) return null
  if (task.sequence > importSequence + 1)
    throw new ClustorError('ERR_ABORTED', 'a part of the import is missing; repeat the import')
  const sql = (database: SqlDatabase): void => {
    for (const step of task.steps) {
      const statement = database.prepare(step.sql)
      for (const row of step.rows) statement.run(...row)
    }
  }
  return { sql, header: { importSequence: task.sequence } }
}

function planMigration(
  { database, migrations, rules }: MachineMetadata,
  task: Task & { op: 'migrate' },
): Plan {
  if (database.isImporting) throw importInProgressError()
  // Another node may have applied the same text under another name since. The sender plans again.
  const { appliedCount = migrations.records.size } = task
  if (rules.skipsStaleMigrations && appliedCount !== migrations.records.size) return null
  const applied = migrations.records.get(task.name)
  if (applied === task.checksum) return null
  if (applied !== undefined) {
    throw new Error(
      'it was edited after it had been applied. Restore its text, and make the change in a new migration',
    )
  }
  if (task.isBaseline && database.isConverted) return { applied: [task] }
  const sql = (each: SqlDatabase): void =>
    rules.extendsMigrationSql ? runMigration(each, task, rules) : each.exec(task.sql)
  return { sql, applied: [task] }
}

function dropEverything(database: SqlDatabase): void {
  const objects = database.prepare<{ name: string; type: string }>(`
    SELECT name, type FROM pragma_table_list
    WHERE schema = 'main' AND type <> 'shadow' AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '[_]clustor*'
    ORDER BY name`)
  for (const { name, type } of withObjectRows(objects).all()) {
    database.exec(`DROP ${type === 'view' ? 'VIEW' : 'TABLE'} IF EXISTS ${quoteName(name)}`)
  }
}

export const importInProgressError = (): ClustorError =>
  new ClustorError(
    'ERR_UNAVAILABLE',
    'an import into this partition has not finished; wait for it, or run clustor sql import again',
  )

/** Decides which migrations an imported file already includes, and which never run in it. */
import { ClustorError } from '../../base/errors.js'
import type { ImportRecord } from '../../machine/metadata/machine-metadata.js'
import { conventions } from './conventions.js'
import type { HistoryRow, HistoryTable } from './conventions.js'
import { baselineChoices, throughBaseline } from './migration-list.js'
import type { AppliedMigration, Migration, MigrationSet } from './migration.js'
import { compareWithHistory, planMigrations } from './plan.js'
import { markedTool, ToolRules } from './tool-rules.js'

/** A history table of the file, with its rows in their order. */
export interface FileHistory {
  readonly table: string
  readonly rows: readonly HistoryRow[]
}

/** What a tool's history says about the migrations. */
interface ToolReport {
  readonly tool: string
  readonly table: string
  readonly applied: readonly Migration[]
  /** Whether a row is of a failed migration, or of one that the folder lacks. */
  readonly hasOtherRows: boolean
}

/** The table in which an export carries its history. */
export const exportedHistoryTable = '_clustor_migrations'

/** How an imported partition begins. */
export interface ImportStart {
  readonly applied: readonly AppliedMigration[]
  readonly record: ImportRecord
}

/** @param baseline null or undefined if the user has given none. @throws ERR_INVALID_ARGUMENT, asking for a baseline. */
export function planImport(
  set: MigrationSet,
  histories: readonly FileHistory[],
  baseline: unknown,
): ImportStart {
  const { migrations } = set
  const rowsOf = (table: string): readonly HistoryRow[] =>
    histories.find((each) => each.table === table)?.rows ?? []
  const exported = rowsOf(exportedHistoryTable).map(({ name, checksum }) => ({
    name: String(name),
    checksum: String(checksum),
  }))
  const tables = conventions.flatMap(({ tool, history }) =>
    history === undefined || rowsOf(history.table).length === 0
      ? []
      : { tool, ...readTool(history, rowsOf(history.table), migrations) },
  )
  const reports = tables.filter(({ applied }) => applied.length > 0)
  const tool = markedTool(set) ?? (reports[0] ?? tables[0])?.tool
  const rules = new ToolRules(set, tool)
  const ignored = migrations.filter(
    (each) => rules.ignores(each) && !reports.some(({ applied }) => applied.includes(each)),
  )
  const startWith = (applied: readonly AppliedMigration[]): ImportStart => {
    const { pending } = compareWithHistory(migrations, applied)
    const skipped = ignored
      .filter((each) => pending.includes(each) && !each.isConfirmed)
      .map(({ name }) => name)
    return {
      applied,
      record: { ...(tool !== undefined && { tool }), ...(skipped.length > 0 && { skipped }) },
    }
  }
  if (baseline !== null && baseline !== undefined) {
    // A baseline that is too early must not repeat what the export is known to include.
    const { applied } = compareWithHistory(migrations, exported)
    const count = throughBaseline(migrations, baseline).length
    return startWith(
      historyOf(migrations.filter((each, position) => position < count || applied.has(each))),
    )
  }
  if (migrations.length === 0) return startWith(exported)
  const start = startWith(exported.length > 0 ? exported : historyOf(reports[0]?.applied ?? []))
  const mismatch =
    exported.length > 0
      ? exportMismatch(set, exported, reports, start.record.skipped ?? [])
      : toolMismatch(
          migrations.filter((each) => !ignored.includes(each)),
          reports,
        )
  if (mismatch === null) return start
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `cannot tell which migrations the file includes: ${mismatch}. Pass --baseline with the last one that it includes: ${baselineChoices(migrations)}`,
  )
}

function readTool(
  history: HistoryTable,
  all: readonly HistoryRow[],
  migrations: readonly Migration[],
): Omit<ToolReport, 'tool'> {
  const rows = history.current?.(all) ?? all
  const applied = new Set<Migration>()
  for (const row of rows) {
    const found = migrations.find((each) => !applied.has(each) && history.records(row, each))
    if (found !== undefined) applied.add(found)
  }
  return {
    table: history.table,
    applied: migrations.filter((each) => applied.has(each)),
    hasOtherRows: applied.size < rows.length,
  }
}

/** A tool's table in an export is usually out of date. It is ahead only if the tool has migrated the exported file. */
function exportMismatch(
  set: MigrationSet,
  exported: readonly AppliedMigration[],
  reports: readonly ToolReport[],
  skipped: readonly string[],
): string | null {
  // A doubtful file is no reason for a baseline, so this plans as for a new database.
  const { refusal, steps } = planMigrations(set, exported, { kind: 'new', skipped })
  if (refusal !== null) return `according to its history, ${refusal}`
  const {
    pending,
    missing: [missing],
  } = compareWithHistory(set.migrations, exported)
  if (steps.length > 0 && missing !== undefined)
    return `its history has ${missing.name}, which this deployment lacks`
  for (const { table, applied } of reports) {
    const ahead = applied.find((each) => pending.includes(each))
    if (ahead !== undefined)
      return `${table} has ${ahead.file}, but ${exportedHistoryTable} does not`
  }
  return null
}

function toolMismatch(
  migrations: readonly Migration[],
  reports: readonly ToolReport[],
): string | null {
  const [first] = reports
  if (first === undefined) return 'it has no history table that matches the migrations'
  for (const { table, applied, hasOtherRows } of reports) {
    const skipped = migrations.slice(0, applied.length).find((each) => !applied.includes(each))
    if (skipped !== undefined) return `${table} lacks ${skipped.file}, but has later migrations`
    if (hasOtherRows) return `${table} has a migration that failed, was edited, or is not deployed`
    if (applied.length !== first.applied.length) return `${table} and ${first.table} disagree`
  }
  return null
}

const historyOf = (migrations: readonly Migration[]): AppliedMigration[] =>
  migrations.map(({ name, checksum }) => ({ name, checksum }))

/** Decides which migrations run, before any of them does. A history is only appended to: a renamed migration is recognized by its
 *  checksum on every start, so nodes with the old and the new name can run side by side. */
import { ClustorError } from '../../base/errors.js'
import { compareNames, numberingOf } from './migration.js'
import type {
  AppliedMigration,
  DatabaseOrigin,
  Doubt,
  Migration,
  MigrationSet,
  MigrationTask,
} from './migration.js'
import { mayLoseData, ToolRules } from './tool-rules.js'

export interface MigrationPlan {
  /** Empty if there is a refusal. */
  readonly steps: readonly MigrationTask[]
  /** Names the files and the remedy. */
  readonly refusal: string | null
  readonly warnings: readonly string[]
}

/** A set of migrations, compared with a history. */
export interface Comparison {
  /** The migrations up to and including the last one that is applied. */
  readonly throughLastApplied: readonly Migration[]
  /** Each applied migration, with its row of the history. */
  readonly applied: ReadonlyMap<Migration, AppliedMigration>
  readonly pending: readonly Migration[]
  /** The rows without a migration. */
  readonly unmatched: readonly AppliedMigration[]
  /** Those of the unmatched rows that do not precede every matched one, as the rows of pruned migrations do. */
  readonly missing: readonly AppliedMigration[]
}

interface Finding {
  readonly text: string
  readonly isRefusal: boolean
}

/** Ends a name in the history if a migration that was renamed since has used that name before. */
const reusedNameSuffix = /~\d+$/

export function planMigrations(
  set: MigrationSet,
  history: readonly AppliedMigration[],
  origin: DatabaseOrigin,
): MigrationPlan {
  const rules = new ToolRules(set, origin.tool)
  const whole = compareWithHistory(set.migrations, history)
  const skipped = whole.pending.filter(
    ({ name, isConfirmed }) => !isConfirmed && origin.skipped?.includes(name) === true,
  )
  const comparison = { ...whole, pending: whole.pending.filter((each) => !skipped.includes(each)) }
  const runnable = comparison.pending.filter(({ text }) => text !== null)
  const findings = [
    ...runnable.map((each) => checkEdit(each, comparison)),
    ...skipped.map(noteSkipped),
    ...comparison.pending.flatMap((each) =>
      rules.doubtsAbout(each).map((doubt) => checkDoubt(each, doubt, { comparison, origin })),
    ),
    ...runnable.map((each) => checkOrder(each, comparison)),
    runnable.length > 0 ? checkMissing(comparison) : null,
    checkMoved(comparison, history),
  ].filter((finding) => finding !== null)
  const refusal = findings.find(({ isRefusal }) => isRefusal)?.text ?? null
  if (refusal !== null) return { steps: [], refusal, warnings: set.warnings }
  const usedNames = new Set(history.map(({ name }) => name))
  const steps = runnable.map((migration, position) => {
    const appliedCount = history.length + position
    const name = usedNames.has(migration.name)
      ? `${migration.name}~${appliedCount}`
      : migration.name
    return { ...taskOf(migration, rules), name, appliedCount }
  })
  return { steps, refusal, warnings: [...set.warnings, ...findings.map(({ text }) => text)] }
}

/** @throws ERR_MIGRATION_FAILED with the plan's refusal. */
export function stepsOf({ steps, refusal }: MigrationPlan): readonly MigrationTask[] {
  if (refusal === null) return steps
  throw new ClustorError('ERR_MIGRATION_FAILED', refusal)
}

/** The steps for a leader that does not report its history, and skips the names that it has applied. */
export function planWithoutHistory(set: MigrationSet): MigrationPlan {
  const rules = new ToolRules(set, undefined)
  const steps: MigrationTask[] = []
  const warnings: string[] = []
  for (const migration of set.migrations) {
    const doubts = rules.doubtsAbout(migration)
    warnings.push(...doubts.map(({ text }) => `the migration ${migration.file} ${text}`))
    if (migration.text !== null && !doubts.some(({ refusedIn }) => refusedIn === 'used'))
      steps.push(taskOf(migration, rules))
  }
  return { steps, refusal: null, warnings }
}

/** Replicas that do not know `ignoresKeys` follow the pragma. It is on the first line, so that errors keep their line numbers. */
function taskOf(migration: Migration, rules: ToolRules): MigrationTask {
  const { name, file, sql, checksum, isBaseline, allowsQuotedStrings } = migration
  const task = {
    op: 'migrate',
    name,
    file,
    sql,
    checksum,
    isBaseline,
    allowsQuotedStrings,
  } as const
  return rules.hasKeysOff(migration)
    ? { ...task, sql: `PRAGMA foreign_keys=OFF;${sql}`, ignoresKeys: true }
    : task
}

/** Each row matches one migration at most, so a second migration with the same text is a new one. */
export function compareWithHistory(
  migrations: readonly Migration[],
  history: readonly AppliedMigration[],
): Comparison {
  const applied = new Map<Migration, AppliedMigration>()
  const unmatched = [...history]
  const match = (isSame: (migration: Migration, row: AppliedMigration) => boolean): void => {
    for (const migration of migrations) {
      const row = applied.has(migration)
        ? undefined
        : unmatched.find((each) => isSame(migration, each))
      if (row === undefined) continue
      applied.set(migration, row)
      unmatched.splice(unmatched.indexOf(row), 1)
    }
  }
  match((each, row) => (each.text === null || hasText(each, row)) && hasName(each, row))
  match((each, row) => hasText(each, row) && hasDescription(each, row))
  match(hasText)
  const prunedCount = Math.max(
    0,
    history.findIndex((row, position) => row !== unmatched[position]),
  )
  const pending = migrations.filter((each) => !applied.has(each))
  const throughLastApplied = migrations.slice(
    0,
    migrations.findLastIndex((each) => applied.has(each)) + 1,
  )
  return { throughLastApplied, applied, pending, unmatched, missing: unmatched.slice(prunedCount) }
}

const hasText = (migration: Migration, { checksum }: AppliedMigration): boolean =>
  migration.text !== null &&
  (checksum === migration.checksum || checksum === migration.wholeChecksum)

const hasName = ({ name }: Migration, row: AppliedMigration): boolean =>
  name === row.name || name === row.name.replace(reusedNameSuffix, '')

function hasDescription({ name }: Migration, row: AppliedMigration): boolean {
  const description = numberingOf(name)?.description ?? name
  return description !== '' && description === (numberingOf(row.name)?.description ?? row.name)
}

function checkEdit(migration: Migration, { unmatched, missing }: Comparison): Finding | null {
  const remedy = 'Restore its text, and make the change in a new migration'
  const edited = `the migration ${migration.file} was edited after it had been applied`
  if (unmatched.some((row) => hasName(migration, row))) return refuse(`${edited}. ${remedy}`)
  const former = missing.find((row) => hasDescription(migration, row))
  if (former === undefined) return null
  return refuse(
    `${edited} as ${former.name}. ${remedy}; if it is a new one, give it another description`,
  )
}

const noteSkipped = ({ file }: Migration): Finding =>
  warn(
    `the migration ${file} does not run in an imported database whose own tool ignores it; move it out of the folder, or name it in the option confirmedMigrations if it should run`,
  )

/** A migration without SQL cannot be in the history. It is refused only where the schema would advance without it. */
function checkDoubt(
  migration: Migration,
  { text, refusedIn }: Doubt,
  { comparison, origin }: { readonly comparison: Comparison; readonly origin: DatabaseOrigin },
): Finding {
  const sentence = `the migration ${migration.file} ${text}`
  if (refusedIn === undefined) return warn(sentence)
  const hasSql = migration.text !== null
  const isGuarded =
    origin.kind === 'imported' ||
    origin.kind === refusedIn ||
    (origin.kind === 'used' && !hasSql && precedesLoss(migration, comparison))
  const isAdvancing = comparison.pending.some((each) => each.text !== null)
  const isRefusal =
    isGuarded && (hasSql || (isAdvancing && appliedAfter(migration, comparison).length === 0))
  const action = hasSql ? 'run it as it is' : 'go on without it'
  return isRefusal
    ? refuse(`${sentence}. To ${action}, name it in the option confirmedMigrations`)
    : warn(
        `${sentence}. ${hasSql ? 'It runs as it is' : 'The other migrations run without it'}; the option confirmedMigrations ends this warning`,
      )
}

/** A script often copies the data that the next migration drops. */
const precedesLoss = (migration: Migration, { pending }: Comparison): boolean =>
  pending.slice(pending.indexOf(migration)).some(({ sql }) => mayLoseData(sql))

/** Names without a common numbering express no order, so such a migration only gets a warning. */
function checkOrder(migration: Migration, comparison: Comparison): Finding | null {
  const { name, file, isListed } = migration
  const later = appliedAfter(migration, comparison)
  const conflict =
    later.findLast((each) => (isListed && each.isListed) || shareNumbering(name, each.name))
      ?.file ?? comparison.missing.findLast((row) => isNumberedAfter(row.name, name))?.name
  const other = conflict ?? later.at(-1)?.file
  if (other === undefined) return null
  const text = `the new migration ${file} comes before ${other}, which is already applied, so a new database would run them in another order`
  if (conflict === undefined)
    return warn(`${text}; number the files in the order in which they ran`)
  return refuse(
    `${text}. Check that it still fits the schema, and ${isListed ? 'move' : 'rename'} it so that it comes after ${other}`,
  )
}

function checkMissing({ missing }: Comparison): Finding | null {
  if (missing.length === 0) return null
  const names = missing
    .slice(-10)
    .map(({ name }) => name)
    .join(', ')
  return warn(
    `applied migrations are missing from this deployment, so a new database would differ; restore ${names}`,
  )
}

/** A renamed migration that has passed others may be meant to repeat a deleted one. */
function checkMoved(
  { throughLastApplied, applied }: Comparison,
  history: readonly AppliedMigration[],
): Finding | null {
  let latest = -1
  for (const migration of throughLastApplied) {
    const row = applied.get(migration)
    if (row === undefined) continue
    const position = history.indexOf(row)
    if (position < latest && !hasName(migration, row))
      return warn(
        `the migration ${migration.file} does not run, because its text was applied as ${row.name}; to run it again, add a comment to it`,
      )
    latest = Math.max(latest, position)
  }
  return null
}

function appliedAfter(
  migration: Migration,
  { throughLastApplied, applied }: Comparison,
): Migration[] {
  const position = throughLastApplied.indexOf(migration)
  return position < 0 ? [] : throughLastApplied.slice(position).filter((each) => applied.has(each))
}

const shareNumbering = (a: string, b: string): boolean =>
  numberingOf(a) !== null && numberingOf(a)?.prefix === numberingOf(b)?.prefix

const isNumberedAfter = (a: string, b: string): boolean =>
  shareNumbering(a, b) &&
  numberingOf(a)?.number !== numberingOf(b)?.number &&
  compareNames(a, b) > 0

const refuse = (text: string): Finding => ({ text, isRefusal: true })
const warn = (text: string): Finding => ({ text, isRefusal: false })

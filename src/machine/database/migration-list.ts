/** The migrations of a database definition. */
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import { ClustorError, messageOf } from '../../base/errors.js'
import { invalidArgument } from '../../base/values.js'
import type { MigrationTask } from '../metadata/machine-code.js'

/** One step of a database's schema. */
export interface SqlMigration {
  /** Identifies it for good. Of a file, it is the name without `.sql`. */
  readonly name: string
  /** Its statements, which run as one transaction. */
  readonly sql: string
}

const sqlBytesMax = 1024 * 1024
/** The comment with which dbmate, goose, sql-migrate or the package sqlite begins the statements that undo a migration. */
const downMarker = /^--[ \t]*(migrate:down\b.*|\+(goose|migrate) down\b.*|down[ \t]*)$/im

/** A folder is read when the result is first called, so that a client can use the definition without it.
 *  @throws ERR_INVALID_ARGUMENT, as does the result. */
export function migrationsOf(given: unknown, baseline: unknown): () => readonly MigrationTask[] {
  if (Array.isArray(given)) {
    const tasks = tasksOf(given, baseline)
    return () => tasks
  }
  if (typeof given !== 'string' && !(given instanceof URL)) {
    throw invalidArgument('migrations', given, 'a folder of .sql files, or a list of { name, sql }')
  }
  const folder = given instanceof URL ? fileURLToPath(given) : path.resolve(given)
  let tasks: readonly MigrationTask[] | undefined
  return () => (tasks ??= tasksOf(readFolder(folder), baseline))
}

/** The migrations up to and including one. @throws ERR_INVALID_ARGUMENT */
export function throughBaseline<Each extends SqlMigration>(
  all: readonly Each[],
  baseline: unknown,
): Each[] {
  const position = all.findIndex(({ name }) => name === baseline || `${name}.sql` === baseline)
  if (position >= 0 || baseline === 'none') return all.slice(0, position + 1)
  const names = ['none', ...all.slice(-20).map(({ name }) => name)].join(', ')
  throw invalidArgument(
    'baseline',
    baseline,
    `the last migration that the existing tables include: ${names}`,
  )
}

/** SHA-256 in hex, which is also what Drizzle stores for a migration. */
export const checksumOf = (sql: string): string => createHash('sha256').update(sql).digest('hex')

function tasksOf(list: readonly unknown[], baseline: unknown): MigrationTask[] {
  const names = new Set<string>()
  const migrations = list.map((each, position): SqlMigration => {
    const { name, sql } = (each ?? {}) as Partial<Record<string, unknown>>
    if (typeof name !== 'string' || !/^\P{Cs}{1,256}$/u.test(name) || typeof sql !== 'string') {
      throw invalidArgument(`migrations[${position}]`, each, '{ name, sql }, both of them text')
    }
    if (names.has(name)) throw invalid(name, 'occurs twice; rename one')
    if (sql.includes('\0')) throw invalid(name, 'contains a NUL character; save it as UTF-8')
    if (Buffer.byteLength(sql) > sqlBytesMax)
      throw invalid(name, 'exceeds 1 MiB; split it, or use clustor sql import')
    const marker = downMarker.exec(sql)?.[0]
    if (marker !== undefined)
      throw invalid(name, `has a section "${marker}", which would run too; remove that section`)
    names.add(name)
    return { name, sql: sql.replace(/^\ufeff/, '').replace(/\r\n?/g, '\n') }
  })
  const baselineCount = throughBaseline(migrations, baseline).length
  return migrations.map(({ name, sql }, position) => ({
    op: 'migrate',
    name,
    sql,
    checksum: checksumOf(sql.trimEnd()),
    isBaseline: position < baselineCount,
  }))
}

/** `NAME.sql`, `NAME/migration.sql` or `NAME/up.sql`, in the order of their names; numbers count by value. */
function readFolder(folder: string): SqlMigration[] {
  const sortKey = (name: string): string =>
    name.replace(/\d+/g, (digits) => digits.padStart(24, '0'))
  let file = folder
  try {
    return readdirSync(folder)
      .filter((name, _at, all) => !name.startsWith('.') && !isDownFile(name, all))
      .sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1))
      .flatMap((name) => {
        const isFile = /\.sql$/i.test(name)
        file = path.join(folder, name, isFile ? '' : 'migration.sql')
        if (!isFile && !existsSync(file)) file = path.join(folder, name, 'up.sql')
        if (!isFile && !existsSync(file)) return []
        const sql = new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(file))
        return { name: name.replace(/\.sql$/i, '').normalize(), sql }
      })
  } catch (cause) {
    const message = `cannot read the migrations at ${file}: ${messageOf(cause)}; deploy the folder with its .sql files in UTF-8`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause, fields: { path: file } })
  }
}

/** A name such as `scale_down.sql` is an ordinary migration, unless it has a counterpart. */
function isDownFile(name: string, all: readonly string[]): boolean {
  const counterpart = name.replace(/(?<=[-_])down(?=\.sql$)/, 'up').replace('.undo.', '.do.')
  return /\.down\.sql$/i.test(name) || (counterpart !== name && all.includes(counterpart))
}

const invalid = (name: string, problem: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', `the migration ${name} ${problem}`, { fields: { name } })

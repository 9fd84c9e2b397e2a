/** Reads and checks the option `migrations` of a database. */
import path from 'node:path'
import { fileURLToPath } from 'node:url'

import { ClustorError } from '../../base/errors.js'
import { invalidArgument } from '../../base/values.js'
import { checksumOf, normalizeText } from './migration.js'
import type { Migration, MigrationSet, MigrationSource } from './migration.js'
import { readFolder } from './read-folder.js'
import { upSectionsOf } from './sections.js'

const sqlBytesMax = 1024 * 1024

/** A folder is read when the result is first called, so that a client can use the definition without it.
 *  @throws ERR_INVALID_ARGUMENT, as does the result. */
export function migrationsOf(
  given: unknown,
  baseline: unknown,
  confirmed: unknown = [],
): () => MigrationSet {
  if (!Array.isArray(confirmed) || !confirmed.every((each) => typeof each === 'string'))
    throw invalidArgument('confirmedMigrations', confirmed, 'a list of file names')
  if (Array.isArray(given)) {
    const set = { migrations: parseAll(given.map(sourceOfItem), baseline, confirmed), warnings: [] }
    return () => set
  }
  if (typeof given !== 'string' && !(given instanceof URL)) {
    throw invalidArgument('migrations', given, 'a folder of .sql files, or a list of { name, sql }')
  }
  const folder = given instanceof URL ? fileURLToPath(given) : path.resolve(given)
  const read = (): MigrationSet => {
    const { sources, ...found } = readFolder(folder)
    return { ...found, migrations: parseAll(sources, baseline, confirmed) }
  }
  let set: MigrationSet | undefined
  return () => (set ??= read())
}

/** The migrations up to and including the baseline. @throws ERR_INVALID_ARGUMENT */
export function throughBaseline<Each extends MigrationSource>(
  all: readonly Each[],
  baseline: unknown,
): Each[] {
  const position = all.findIndex((each) => isCalled(each, baseline))
  if (position >= 0 || baseline === 'none') return all.slice(0, position + 1)
  const expected = `the last migration that the existing tables include: ${baselineChoices(all)}`
  throw invalidArgument('baseline', baseline, expected)
}

const isCalled = ({ name, file }: MigrationSource, given: unknown): boolean =>
  [name, `${name}.sql`, file].some((each) => each === given)

export const baselineChoices = (all: readonly MigrationSource[]): string =>
  ['none', ...all.slice(-20).map(({ name }) => name)].join(', ')

function sourceOfItem(item: unknown, position: number): MigrationSource {
  const { name, sql } = (item ?? {}) as Partial<Record<string, unknown>>
  if (typeof name !== 'string' || !/^\P{Cs}{1,256}$/u.test(name) || typeof sql !== 'string') {
    throw invalidArgument(`migrations[${position}]`, item, '{ name, sql }, both of them text')
  }
  return { name, file: name, text: sql, isListed: true }
}

function parseAll(
  sources: readonly MigrationSource[],
  baseline: unknown,
  confirmed: readonly string[],
): Migration[] {
  const baselineCount = throughBaseline(sources, baseline).length
  const names = new Set<string>()
  return sources.map((source, position) => {
    const { name } = source
    const whole = normalizeText(source.text ?? '')
    if (source.text !== null && names.has(name)) throw invalid(name, 'occurs twice; rename one')
    if (whole.includes('\0')) throw invalid(name, 'contains a NUL character; save it as UTF-8')
    if (Buffer.byteLength(whole) > sqlBytesMax)
      throw invalid(name, 'exceeds 1 MiB; split it, or use clustor sql import')
    if (source.text !== null) names.add(name)
    const { sql, doubt, sectionsOf } = upSectionsOf(whole)
    return {
      ...source,
      sql,
      sectionsOf,
      doubt: source.doubt ?? doubt,
      isConfirmed: confirmed.some((each) => isCalled(source, each)),
      checksum: checksumOf(sql.trimEnd()),
      wholeChecksum: checksumOf(whole.trimEnd()),
      isBaseline: position < baselineCount,
    }
  })
}

const invalid = (name: string, problem: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', `the migration ${name} ${problem}`, { fields: { name } })

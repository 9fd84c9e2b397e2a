/** Finds the migrations in a folder, and gives every other file a role. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { conventions } from './conventions.js'
import type { Convention } from './conventions.js'
import { compareNames, normalizeText } from './migration.js'
import type { MigrationSource } from './migration.js'

interface Folder {
  readonly root: string
  /** The paths of the files in the folder and in its direct subfolders. */
  readonly files: readonly string[]
  readonly convention: Convention | undefined
  /** The names in the tool's journal; null without one. */
  readonly journal: readonly string[] | null
}

const sqlFile = /\.sql$/i
const scriptFile = /(?<!\.d|\.test|\.spec|_test)\.([cm]?[jt]s|go|py|rb|rs|java|kt|php|sh)$/i
const numbered = /^[Vm]?\d/

/** @throws ERR_INVALID_ARGUMENT for a file that cannot be read. */
export function readFolder(root: string): { sources: MigrationSource[]; warnings: string[] } {
  const entries = namesIn(root)
    .sort(compareNames)
    .map((entry) => ({ entry, files: filesOf(root, entry) }))
  const files = entries.flatMap((each) => each.files)
  const convention = conventions.find(({ marker }) =>
    files.some((file) => marker?.test(file) === true),
  )
  const journal =
    convention?.journal === undefined ? null : readJournal(path.join(root, convention.journal))
  const folder = { root, files, convention, journal }
  const sources: MigrationSource[] = []
  const ignored: string[] = []
  for (const { entry, files: own } of entries) {
    const candidates = own.filter((file) => !isUndoFile(file, folder))
    const source = sourceOf(entry, candidates, folder)
    if (source !== null) sources.push(source)
    ignored.push(...candidates.filter((file) => file !== source?.file && /\.sql\b/i.test(file)))
  }
  const warning = `${root} has files that do not run: ${ignored.slice(0, 10).join(', ')}${ignored.length > 10 ? ' and more' : ''}. A migration is NAME.sql, NAME/migration.sql or NAME/up.sql; move other SQL elsewhere`
  return {
    sources: journal === null ? sources : inJournalOrder(sources, journal),
    warnings: ignored.length > 0 ? [warning] : [],
  }
}

/** @param files the entry itself, or the files in it. @returns null for an entry that is no migration. */
function sourceOf(entry: string, files: readonly string[], folder: Folder): MigrationSource | null {
  const name = entry.replace(sqlFile, '').normalize()
  const file = [entry, `${entry}/migration.sql`, `${entry}/up.sql`].find(
    (each) => sqlFile.test(each) && files.includes(each),
  )
  if (file !== undefined) {
    const isListed = folder.journal?.includes(name) === true
    const text = readText(path.join(folder.root, file))
    const { allowsQuotedStrings } = folder.convention ?? {}
    return {
      name,
      file,
      text,
      isListed,
      allowsQuotedStrings,
      ...(!isListed && doubtsAbout(file, folder)),
    }
  }
  const other = files.find((each) => scriptFile.test(each) || sqlFile.test(each))
  if (other === undefined || !numbered.test(entry)) return null
  const problem =
    'is numbered like a migration, but only NAME.sql, NAME/migration.sql and NAME/up.sql can run; rewrite it as one of these, or move it out of the folder'
  return { name, file: other, text: null, isListed: false, problem }
}

function doubtsAbout(
  file: string,
  { convention, files }: Folder,
): Pick<MigrationSource, 'problem' | 'warning'> {
  const original = file.replace(/[-_.](down|undo|rollback|revert)(?=\.sql$)/i, '')
  if (original !== file && files.includes(original))
    return {
      problem: `may undo ${original}; end its name with .down.sql if it does, and otherwise give it a number of its own`,
    }
  if (convention === undefined || convention.runs?.test(file) === true) return {}
  const reason =
    convention.journal === undefined
      ? `is not named like a migration of ${convention.tool}`
      : `is not listed in ${convention.journal}`
  return /^\d/.test(file)
    ? { warning: `${reason}, but runs because it is numbered; delete it if it is abandoned` }
    : {
        problem: `${reason}; number it like the others if it should run, or move it out of the folder`,
      }
}

/** A name such as `scale_down.sql` is an ordinary migration, unless it has a counterpart. */
function isUndoFile(file: string, { convention, files }: Folder): boolean {
  if (/[./]down\.sql$/i.test(file) || convention?.undoes?.test(file) === true) return true
  const lower = file.toLowerCase()
  const counterpart = lower
    .replace(/(?<=^|[-_.])down(?=[-_.])(?!.*down)/, 'up')
    .replace('.undo.', '.do.')
  return counterpart !== lower && files.some((each) => each.toLowerCase() === counterpart)
}

/** The listed migrations follow the journal. Hand-written ones keep the places that their names give them. */
function inJournalOrder(
  found: readonly MigrationSource[],
  journal: readonly string[],
): MigrationSource[] {
  const problem = 'is listed in the journal, but is missing; restore the file'
  const missing = journal
    .filter((name) => !found.some((each) => each.name === name))
    .map((name) => ({ name, file: `${name}.sql`, text: null, isListed: true, problem }))
  const all = [...found, ...missing].sort((a, b) => compareNames(a.file, b.file))
  const listed = all
    .filter((each) => each.isListed)
    .sort((a, b) => journal.indexOf(a.name) - journal.indexOf(b.name))
  return all.map((each) => (each.isListed ? (listed.shift() ?? each) : each))
}

function readJournal(file: string): string[] {
  const text = normalizeText(readText(file))
  return reading(file, 'restore it, or resolve its merge conflict', () => {
    const { entries } = (JSON.parse(text) ?? {}) as { entries?: ({ tag?: unknown } | null)[] }
    if (!Array.isArray(entries)) throw new Error('the journal has no list of entries')
    return entries.map((entry, position) => {
      if (typeof entry?.tag === 'string') return entry.tag.normalize()
      throw new Error(`entry ${position} of the journal has no tag`)
    })
  })
}

function filesOf(root: string, entry: string): string[] {
  const place = path.join(root, entry)
  const isFolder = statSync(place, { throwIfNoEntry: false })?.isDirectory() === true
  // A mounted volume has this folder, which only root can read.
  return isFolder && entry !== 'lost+found'
    ? namesIn(place).map((name) => `${entry}/${name}`)
    : [entry]
}

const namesIn = (folder: string): string[] =>
  reading(folder, 'deploy the folder with the program', () =>
    readdirSync(folder).filter((name) => !name.startsWith('.')),
  )

const readText = (file: string): string =>
  reading(file, 'it must be a readable file in UTF-8', () =>
    new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(readFileSync(file)),
  )

function reading<Value>(file: string, remedy: string, read: () => Value): Value {
  try {
    return read()
  } catch (cause) {
    const message = `cannot read the migrations at ${file}: ${messageOf(cause)}; ${remedy}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause, fields: { path: file } })
  }
}

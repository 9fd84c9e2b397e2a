/** Finds the migrations in a folder, and gives every other file a role. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { conventions, numberedName } from './conventions.js'
import type { Convention } from './conventions.js'
import { compareNames, normalizeText } from './migration.js'
import type { Doubt, MigrationSet, MigrationSource } from './migration.js'
import { mayLoseData } from './tool-rules.js'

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

/** @throws ERR_INVALID_ARGUMENT for a file that cannot be read. */
export function readFolder(
  root: string,
): Omit<MigrationSet, 'migrations'> & { sources: MigrationSource[] } {
  const entries = namesIn(root)
    .sort(compareNames)
    .map((entry) => ({ entry, files: filesOf(root, entry) }))
  const files = entries.flatMap((each) => each.files)
  const convention = conventions.find(({ marker }) =>
    files.some((file) => marker?.test(file) === true),
  )
  const listed = convention?.journal === undefined ? null : readJournal(root, convention.journal)
  const journal = Array.isArray(listed) ? listed : null
  const folder = { root, files, convention, journal }
  const sources: MigrationSource[] = []
  const ignored: string[] = []
  for (const { entry, files: own } of entries) {
    const candidates = own.filter((file) => !isUndoFile(file, folder))
    const source = sourceOf(entry, candidates, folder)
    if (source !== null) sources.push(source)
    ignored.push(...candidates.filter((file) => file !== source?.file && /\.sql\b/i.test(file)))
  }
  if (listed !== null && !Array.isArray(listed)) sources.push(listed)
  const warning = `${root} has files that do not run: ${ignored.slice(0, 10).join(', ')}${ignored.length > 10 ? ' and more' : ''}. A migration is NAME.sql, NAME/migration.sql or NAME/up.sql; move other SQL elsewhere`
  return {
    sources: journal === null ? sources : inJournalOrder(sources, journal),
    warnings: ignored.length > 0 ? [warning] : [],
    marked: convention?.tool,
    journal: journal === null ? undefined : convention?.journal,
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
    const settingsFile = `${entry}/metadata.toml`
    const { allowsQuotedStrings } = folder.convention ?? {}
    return {
      name,
      file,
      text,
      isListed,
      allowsQuotedStrings,
      settings: folder.files.includes(settingsFile)
        ? readText(path.join(folder.root, settingsFile))
        : undefined,
      doubt: isListed ? undefined : possibleUndo(file, text, folder),
    }
  }
  const other = files.find((each) => scriptFile.test(each) || sqlFile.test(each))
  if (other === undefined || !numberedName.test(entry)) return null
  const text =
    'is numbered like a migration, but only NAME.sql, NAME/migration.sql and NAME/up.sql can run; rewrite it as one of these, or move it out of the folder'
  return { name, file: other, text: null, isListed: false, doubt: { text, refusedIn: 'imported' } }
}

function possibleUndo(file: string, sql: string, { files }: Folder): Doubt | undefined {
  const original = file.replace(/[-_.](down|undo|rollback|revert)(?=\.sql$)/i, '')
  if (original === file || !files.includes(original)) return undefined
  return {
    text: `may undo ${original}; end its name with .down.sql if it does, and otherwise give it a number of its own`,
    refusedIn: mayLoseData(sql) ? 'used' : 'imported',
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
  const doubt: Doubt = {
    text: 'is listed in the journal, but is missing; restore the file',
    refusedIn: 'used',
  }
  const missing = journal
    .filter((name) => !found.some((each) => each.name === name))
    .map((name) => ({ name, file: `${name}.sql`, text: null, isListed: true, doubt }))
  const all = [...found, ...missing].sort((a, b) => compareNames(a.file, b.file))
  const listed = all
    .filter((each) => each.isListed)
    .sort((a, b) => journal.indexOf(a.name) - journal.indexOf(b.name))
  return all.map((each) => (each.isListed ? (listed.shift() ?? each) : each))
}

/** @returns the listed names; for a journal that cannot be read, a migration without SQL that says so. */
function readJournal(root: string, file: string): string[] | MigrationSource {
  try {
    const text = normalizeText(readFileSync(path.join(root, file), 'utf8'))
    const { entries } = (JSON.parse(text) ?? {}) as { entries?: ({ tag?: unknown } | null)[] }
    if (!Array.isArray(entries)) throw new Error('it has no list of entries')
    return entries.map((entry, position) => {
      if (typeof entry?.tag === 'string') return entry.tag.normalize()
      throw new Error(`its entry ${position} has no tag`)
    })
  } catch (error) {
    const text = `cannot be read (${messageOf(error)}), so the order of the files is unknown; restore it, or resolve its merge conflict`
    return { name: file, file, text: null, isListed: true, doubt: { text, refusedIn: 'used' } }
  }
}

function filesOf(root: string, entry: string): string[] {
  const place = path.join(root, entry)
  const isFolder = statSync(place, { throwIfNoEntry: false })?.isDirectory() === true
  try {
    return isFolder ? namesIn(place).map((name) => `${entry}/${name}`) : [entry]
  } catch (error) {
    // A mounted volume has the folder lost+found, which only root can read.
    if (numberedName.test(entry)) throw error
    return []
  }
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

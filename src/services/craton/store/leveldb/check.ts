/** Verifies the checksums in the files of a LevelDB database. classic-level has no option for that: it returns a damaged block's
 *  values, and skips damaged records of the write-ahead log. */
import { existsSync, writeFileSync } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { CratonError } from '../../core/errors.js'
import type { Manifest } from './journal.js'
import { readJournal, readManifest } from './journal.js'
import { isTableIntact } from './table.js'

/** LevelDB ignores a file of this name. */
const markName = 'DAMAGED'

export const tableName = (number: number): string => `${String(number).padStart(6, '0')}.ldb`

/** @returns undefined if the file is no write-ahead log. */
export const logNumberOf = (name: string): number | undefined =>
  /^\d+\.log$/.test(name) ? parseInt(name) : undefined

/** Has `checkClosed` refuse a database, even if a compaction has rewritten its damaged file. */
export function markDamaged(directory: string): void {
  try {
    writeFileSync(path.join(directory, markName), '')
  } catch {
    // The disk may be failing. The caller reports the damage, and the running node replaces the directory anyway.
  }
}

/** Checks a database that nobody has open. @throws log_damaged. */
export async function checkClosed(directory: string): Promise<void> {
  if (existsSync(path.join(directory, markName))) throw damagedFile(directory)
  const manifest = await currentManifest(directory)
  if (manifest === null) return
  if (!manifest.isIntact) throw damagedFile(directory, 'MANIFEST')
  for (const name of Array.from(manifest.tables, tableName)) {
    // LevelDB itself refuses to open without a table that it needs.
    const table = await readIfPresent(directory, name)
    if (table !== null && !isTableIntact(table)) throw damagedFile(directory, name)
  }
  const logs = (await readdir(directory))
    .filter((name) => (logNumberOf(name) ?? -1) >= manifest.logNumber)
    .sort((a, b) => parseInt(a) - parseInt(b))
  // A lost end only takes the database back to an earlier write, as a crash does. A gap leaves a state that never existed.
  let skippedIn: string | null = null
  for (const name of logs) {
    for (const record of readJournal(await readFile(path.join(directory, name)))) {
      if (record === null) skippedIn ??= name
      else if (skippedIn !== null) throw damagedFile(directory, skippedIn)
    }
  }
}

/** @returns null if there is no database. */
async function currentManifest(directory: string): Promise<Manifest | null> {
  const current = await readIfPresent(directory, 'CURRENT')
  if (current === null) return null
  const name = /^(MANIFEST-\d+)\n$/.exec(current.toString())?.[1]
  const file = name === undefined ? null : await readIfPresent(directory, name)
  if (file === null) throw damagedFile(directory, 'CURRENT')
  return readManifest(file)
}

const readIfPresent = (directory: string, name: string): Promise<Buffer | null> =>
  readFile(path.join(directory, name)).catch((error: unknown) => {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT') return null
    throw code === 'EIO' ? damagedFile(directory, name) : error
  })

export const damagedFile = (...file: readonly string[]): CratonError =>
  new CratonError(
    'log_damaged',
    `${path.join(...file)} is damaged; the node builds this folder again, at the latest when it starts`,
  )

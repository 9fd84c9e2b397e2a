/** Verifies the checksums in the files of a LevelDB database. classic-level has no option for that: it returns a damaged block's
 *  values, and skips damaged records of the write-ahead log. */
import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { CratonError } from '../../core/errors.js'
import type { Manifest } from './journal.js'
import { readJournal, readManifest } from './journal.js'
import { isTableIntact } from './table.js'

/** Called with the size of each file that was verified; the next one waits for it. */
export type Pace = (bytes: number) => Promise<void>

/** Checks a database that nobody has open. @throws log_damaged. */
export async function checkClosed(directory: string): Promise<void> {
  const manifest = await currentManifest(directory)
  if (manifest === null) return
  if (!manifest.isIntact) throw damagedFile(directory, 'MANIFEST')
  await checkTables(directory, manifest)
  const logs = (await readdir(directory))
    .filter((name) => /^\d+\.log$/.test(name) && parseInt(name) >= manifest.logNumber)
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

/** Checks the files that an open database reads, which are its tables. @throws log_damaged. */
export async function checkOpen(directory: string, pace?: Pace): Promise<void> {
  const manifest = await currentManifest(directory)
  if (manifest !== null) await checkTables(directory, manifest, pace)
}

async function checkTables(directory: string, { tables }: Manifest, pace?: Pace): Promise<void> {
  for (const number of tables) {
    const name = `${String(number).padStart(6, '0')}.ldb`
    // A compaction may have replaced it. LevelDB itself refuses to open without a table that it needs.
    const table = await readIfPresent(directory, name)
    if (table === null) continue
    if (!isTableIntact(table)) throw damagedFile(directory, name)
    await pace?.(table.length)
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

const damagedFile = (directory: string, name: string): CratonError =>
  new CratonError(
    'log_damaged',
    `${path.join(directory, name)} is damaged; the node builds this folder again, at the latest when it starts`,
  )

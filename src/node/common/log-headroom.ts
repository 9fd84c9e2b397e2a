/** The last resort of a node that starts on a full disk without a reserve. */
import { randomBytes } from 'node:crypto'
import { appendFile, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'

import { freeBytesAt } from '../../os/free-space.js'
import { reserveFileIn, startBytes } from './data-directory.js'

/** A log makes its headroom again only if all of it fits. So after this much has gone into the reserve, most of one stays free. */
const withheldBytes = 16 * 1024

/** Removes the spares and headrooms of the logs in a full data directory. They hold no entries. Call it when the directory is claimed,
 *  before a log is opened. It ignores errors, because the start then reports what it lacks. */
export async function giveUpHeadroom(dataDir: string): Promise<void> {
  try {
    const freeBytes = await freeBytesAt(dataDir)
    if (freeBytes >= startBytes / 2) return
    for (const partition of await directoriesIn(dataDir, /^[^.]/)) {
      for (const log of await directoriesIn(partition, /^wal(-\d+)?$/)) await removeSpares(log)
    }
    if ((await freeBytesAt(dataDir)) > freeBytes)
      await appendFile(reserveFileIn(dataDir), randomBytes(withheldBytes), { mode: 0o600 })
  } catch {
    // The logs are on another volume, or the directory has a fault of its own.
  }
}

async function directoriesIn(directory: string, pattern: RegExp): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true })
  const found = entries.filter((entry) => entry.isDirectory() && pattern.test(entry.name))
  return found.map(({ name }) => join(directory, name))
}

async function removeSpares(log: string): Promise<void> {
  for (const name of await readdir(log)) {
    if (/^(spare-\d+|headroom)\.log$/.test(name)) await rm(join(log, name))
  }
}

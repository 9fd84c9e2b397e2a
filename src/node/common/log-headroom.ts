/** The last resort of a node that starts on a full disk without a reserve. */
import { readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'

import { startBytes } from './volume.js'
import type { Volume } from './volume.js'

/** A log makes its headroom again only if all of it fits. So after this much has gone into the reserve, most of one stays free. */
const withheldBytes = 16 * 1024

/** Removes the spares and headrooms of the logs in a full data directory. They hold no entries. Call it when the directory is claimed,
 *  before a log is opened. It ignores errors, because the start then reports what it lacks. */
export async function giveUpHeadroom(data: Volume): Promise<void> {
  try {
    const freeBytes = await data.measureFreeBytes()
    if (freeBytes >= startBytes / 2) return
    for (const partition of await directoriesIn(data.directory, /^[^.]/)) {
      for (const log of await directoriesIn(partition, /^wal(-\d+)?$/)) await removeSpares(log)
    }
    if ((await data.measureFreeBytes()) > freeBytes) await data.withhold(withheldBytes)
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

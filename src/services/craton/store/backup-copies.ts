import { createReadStream } from 'node:fs'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import { repairFolder } from './damage.js'
import type { ReadCopies } from './repair.js'
import { segmentName } from './segments.js'

/** Reads the segments that an operator has copied from a backup into the data directory. */
export function backupCopies(dataDirectory: string): ReadCopies {
  return async function* (segment, from, to) {
    const file = path.join(dataDirectory, repairFolder, segmentName(segment))
    if (to !== null && to <= from) return
    try {
      yield await buffer(createReadStream(file, { start: from, end: (to ?? Infinity) - 1 }))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}

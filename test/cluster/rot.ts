import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'

import { currentLogDirectory } from '../../src/wal/current-log.js'

/** Flips a bit of a row in the log of a partition. */
export function rot(partitionDirectory: string, row: string): void {
  const directory = currentLogDirectory(partitionDirectory)
  for (const name of readdirSync(directory).filter((each) => each.startsWith('segment-'))) {
    const path = join(directory, name)
    const bytes = readFileSync(path)
    const position = bytes.indexOf(row)
    if (position < 0) continue
    const file = openSync(path, 'r+')
    writeSync(file, Buffer.of((bytes[position] ?? 0) ^ 1), 0, 1, position)
    closeSync(file)
    return
  }
  throw new Error(`${row} is in no segment of ${directory}`)
}

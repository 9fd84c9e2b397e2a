/** Reads and replaces `current.json`. Replacing it is the one step by which a new snapshot, or a log that begins behind one, takes the
 *  place of what was before. */
import { currentFileOf, currentFormats, firstLog, parseCurrent } from '../wal/current-log.js'
import type { Current } from '../wal/current-log.js'
import type { Files } from './files.js'

/** The log that begins behind a snapshot that was installed. */
export const logBehind = (index: number): string => `${firstLog}-${index + 1}`

/** @throws as `parseCurrent`. */
export async function readCurrent(files: Files, directory: string): Promise<Current> {
  const path = currentFileOf(directory)
  const bytes = await files.read(path)
  return bytes === null ? { log: firstLog, snapshot: null } : parseCurrent(bytes, path)
}

export function writeCurrent(files: Files, directory: string, current: Current): Promise<void> {
  const hasVolumes = (current.walVolume ?? current.snapshotVolume) !== undefined
  const format = hasVolumes ? currentFormats.withVolumes : currentFormats.withoutVolumes
  const text = `${JSON.stringify({ format, ...current }, null, 2)}\n`
  return files.replace(currentFileOf(directory), text)
}

/** `replaced.json` in the directory of a partition whose log was lost to rot and begins anew (docs/reference/data-directory.md). */
import { join } from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { parseCheckedJson, toCheckedJson } from '../../os/checked-json.js'
import { diskFiles } from '../../snapshot/files.js'
import type { Files } from '../../snapshot/files.js'

/** What the file says. */
export interface ReplacedLog {
  /** The replica votes for nobody before the entry at this index is back. */
  readonly votesFrom: LogIndex
  /** Where the damaged files are going, in the data directory; null when all of them are there. */
  readonly moving: string | null
}

const format = 1
const fileName = 'replaced.json'

/** Puts what a partition has into `damaged-<ms>/` of the data directory, so that its log begins anew. Nobody may have it open.
 *  @param votesFrom see ReplacedLog. @throws what the file system says; the next `readReplacedLog` goes on then. */
export async function replaceLog(
  dataDir: string,
  partition: string,
  votesFrom: LogIndex,
  files: Files = diskFiles,
): Promise<void> {
  const directory = join(dataDir, partition)
  await files.makeDirectory(directory)
  // Without a log, the state machine's directory is that of the machine which is about to start.
  const hasFiles = (await files.list(directory)).some(
    (name) => name !== fileName && name !== 'machine',
  )
  await write(files, directory, { votesFrom, moving: hasFiles ? `damaged-${Date.now()}` : null })
  await readReplacedLog(dataDir, partition, files)
}

/** Reads the file, and ends a replacement that a crash has interrupted. Null for a log that was never replaced.
 *  @throws ERR_LOG_CORRUPT when the file has not its form, ERR_FORMAT_NEWER; what the file system says. */
export async function readReplacedLog(
  dataDir: string,
  partition: string,
  files: Files = diskFiles,
): Promise<ReplacedLog | null> {
  const directory = join(dataDir, partition)
  const path = join(directory, fileName)
  const bytes = await files.read(path)
  if (bytes === null) return null
  const found = parse(bytes, path)
  if (found.moving === null) return found
  const aside = join(dataDir, found.moving)
  await files.makeDirectory(aside)
  await files.makeDirectory(join(aside, partition))
  for (const name of await files.list(directory)) {
    if (name !== fileName) await files.move(join(directory, name), join(aside, partition, name))
  }
  const moved = { ...found, moving: null }
  await write(files, directory, moved)
  return moved
}

/** Lets the replica in a directory vote with what it has: after a recovery by force nobody gives the rest back. */
export const endReplacement = (directory: string): Promise<void> =>
  diskFiles.remove(join(directory, fileName))

const write = (files: Files, directory: string, replaced: ReplacedLog): Promise<void> =>
  files.replace(join(directory, fileName), toCheckedJson({ format, ...replaced }))

function parse(bytes: Buffer, path: string): ReplacedLog {
  const found = parseJson(bytes)
  if (found.format !== undefined && found.format > format) {
    const message = `${path} has format ${found.format}, but this version supports ${format}; update clustor`
    throw new ClustorError('ERR_FORMAT_NEWER', message, { fields: { path } })
  }
  const { votesFrom, moving = null } = found
  const isAside = moving === null || /^damaged-\d+$/.test(moving)
  if (isAside && Number.isSafeInteger(votesFrom)) {
    return { votesFrom: asIndex(votesFrom ?? 0), moving }
  }
  throw new ClustorError('ERR_LOG_CORRUPT', `${path} is malformed`, { fields: { path } })
}

function parseJson(bytes: Buffer): Partial<ReplacedLog & { readonly format: number }> {
  try {
    return parseCheckedJson(bytes.toString())
  } catch {
    return {}
  }
}

/** `replaced.json` in the directory of a partition whose log was lost and begins anew (docs/reference/data-directory.md). */
import { join } from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { asIndex } from '../../base/ids.js'
import { parseCheckedJson, toCheckedJson } from '../../os/checked-json.js'
import type { Files } from '../../snapshot/files.js'

/** What the file says. */
export interface ReplacedLog {
  /** The replica votes for nobody before the entry at this index is back. */
  readonly votesFrom: LogIndex
  /** Until then it ignores leaders of earlier terms. Written only behind the gate `release-0-8`. */
  readonly termMin?: number
  /** Where the damaged files are going, in the data directory; null when all of them are there. */
  readonly moving: string | null
}

const format = 1
export const replacedFileName = 'replaced.json'

export const isAsideName = (name: string): boolean => /^damaged-\d+$/.test(name)

export const writeReplacedFile = (
  files: Files,
  directory: string,
  replaced: ReplacedLog,
): Promise<void> =>
  files.replace(join(directory, replacedFileName), toCheckedJson({ format, ...replaced }))

/** @returns null for a log that was never replaced. @throws ERR_LOG_CORRUPT, ERR_FORMAT_NEWER; what the file system says. */
export async function readReplacedFile(
  files: Files,
  directory: string,
): Promise<ReplacedLog | null> {
  const path = join(directory, replacedFileName)
  const bytes = await files.read(path)
  if (bytes === null) return null
  const found = parseJson(bytes)
  if (found.format !== undefined && found.format > format) {
    const message = `${path} has format ${found.format}, but this version supports ${format}; update clustor`
    throw new ClustorError('ERR_FORMAT_NEWER', message, { fields: { path } })
  }
  const { votesFrom, termMin = 0, moving = null } = found
  if (
    (moving === null || isAsideName(moving)) &&
    [votesFrom, termMin].every(Number.isSafeInteger)
  ) {
    return { votesFrom: asIndex(votesFrom ?? 0), ...(termMin > 0 && { termMin }), moving }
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

/** `current.json` of a partition: which log and which snapshot count. docs/reference/wal-format.md §2.3 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

import { ClustorError } from '../base/errors.js'

export interface Current {
  /** Name of the directory with segments and ledger. */
  readonly log: string
  /** Name of the newest snapshot; null without one. */
  readonly snapshot: string | null
}

export const currentFormat = 1

/** What counts in a partition that never had a snapshot. */
export const firstLog = 'wal'

export const currentFileOf = (directory: string): string => join(directory, 'current.json')

/** Where the segments and the ledger of a partition are, whatever its directory holds.
 *  @throws as `parseCurrent`; what the file system says. */
export function currentLogDirectory(directory: string): string {
  const path = currentFileOf(directory)
  try {
    return join(directory, parseCurrent(readFileSync(path), path).log)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') return join(directory, firstLog)
    throw error
  }
}

/** @throws ERR_LOG_CORRUPT when the file has not its form; ERR_FORMAT_NEWER. */
export function parseCurrent(bytes: Uint8Array, path: string): Current {
  const { format = 0, log = '', snapshot = null } = parseJson(bytes)
  if (format > currentFormat) {
    const message = `${path} has format ${format}, known is ${currentFormat}; update clustor`
    throw new ClustorError('ERR_FORMAT_NEWER', message, { fields: { path } })
  }
  const isNamed = /^wal(-\d+)?$/.test(log) && (snapshot === null || /^\d+-\d+$/.test(snapshot))
  if (format === currentFormat && isNamed) return { log, snapshot }
  throw new ClustorError('ERR_LOG_CORRUPT', `${path} does not have its form`, { fields: { path } })
}

function parseJson(bytes: Uint8Array): Partial<Current & { readonly format: number }> {
  try {
    return (JSON.parse(Buffer.from(bytes).toString()) as object | null) ?? {}
  } catch {
    return {}
  }
}

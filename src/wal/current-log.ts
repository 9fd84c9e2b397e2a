/** `current.json` of a partition: which log and which snapshot count. docs/reference/data-directory.md */
import { readFileSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'

import { ClustorError } from '../base/errors.js'

export interface Current {
  /** Name of the directory with segments and ledger. */
  readonly log: string
  /** Name of the newest snapshot; null without one. */
  readonly snapshot: string | null
  /** The partition's directory on another volume, in which its logs are; absent: they are beside this file. */
  readonly walVolume?: string
  /** The same for `snapshots` and `incoming`. */
  readonly snapshotVolume?: string
}

/** A version that knows no volumes must refuse the file: it would begin an empty log beside it. */
export const currentFormats = { withoutVolumes: 1, withVolumes: 2 }

/** What counts in a partition that never had a snapshot. */
export const firstLog = 'wal'

export const currentFileOf = (directory: string): string => join(directory, 'current.json')

/** Where the segments and the ledger of a partition are, whatever its directory holds.
 *  @throws as `parseCurrent`; what the file system says. */
export function currentLogDirectory(directory: string): string {
  const path = currentFileOf(directory)
  try {
    const { log, walVolume = directory } = parseCurrent(readFileSync(path), path)
    return join(walVolume, log)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') return join(directory, firstLog)
    throw error
  }
}

/** @throws ERR_LOG_CORRUPT when the file has not its form; ERR_FORMAT_NEWER. */
export function parseCurrent(bytes: Uint8Array, path: string): Current {
  const { format = 0, log = '', snapshot = null, ...volumes } = parseJson(bytes)
  if (format > currentFormats.withVolumes) {
    const message = `${path} has format ${format}, but this version supports ${currentFormats.withVolumes}; update clustor`
    throw new ClustorError('ERR_FORMAT_NEWER', message, { fields: { path } })
  }
  const isNamed = /^wal(-\d+)?$/.test(log) && (snapshot === null || /^\d+-\d+$/.test(snapshot))
  const isPlaced = Object.entries(volumes).every(isVolume)
  if (format > 0 && isNamed && isPlaced) return { log, snapshot, ...volumes }
  throw new ClustorError('ERR_LOG_CORRUPT', `${path} is malformed`, { fields: { path } })
}

const isVolume = ([field, path]: readonly [string, unknown]): boolean =>
  ['walVolume', 'snapshotVolume'].includes(field) && typeof path === 'string' && isAbsolute(path)

function parseJson(bytes: Uint8Array): Partial<Current & { readonly format: number }> {
  try {
    return (JSON.parse(Buffer.from(bytes).toString()) as object | null) ?? {}
  } catch {
    return {}
  }
}

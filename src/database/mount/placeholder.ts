/** The file at a mounted path is a short text, so that any other SQLite fails on it instead of creating a local database. */
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { dirname } from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'

const placeholder =
  'This path is a mount of a database that clustor replicates. Only the process of its node can open it.\n' +
  'For a plain SQLite file, run: clustor sql export PARTITION FILE\n'
/** Processes that start together may each have appended the text. */
const placeholderBytesMax = 16 * placeholder.length
const pageBytesMin = 512

/** Creates the placeholder if it is missing. @returns the path as SQLite resolves it.
 *  @throws ERR_FILE_EXISTS if a mount would hide data; ERR_NOT_WRITABLE */
export function claimMountPath(path: string, partition: string): string {
  try {
    assertNoData(existsSync(path) ? realpathSync(path) : path, partition)
    mkdirSync(dirname(path), { recursive: true })
    writeIfEmpty(path)
    return realpathSync(path)
  } catch (cause) {
    if (cause instanceof ClustorError) throw cause
    const message = `cannot mount ${partition} at ${path}: ${messageOf(cause)}; choose a path at which a file can be created`
    throw new ClustorError('ERR_NOT_WRITABLE', message, { cause, fields: { path } })
  }
}

/** @returns whether it is gone. */
export function removePlaceholder(path: string): boolean {
  try {
    if (isUnused(path)) rmSync(path, { force: true })
    return !existsSync(path)
  } catch {
    return false
  }
}

/** Leaves another file at that path as it is. @returns false after a failure. */
export function restorePlaceholder(path: string): boolean {
  try {
    writeIfEmpty(path)
    return true
  } catch {
    return false
  }
}

/** `database`: it was replaced with a SQLite file. */
export type PlaceholderChange = 'deleted' | 'replaced' | 'database'

/** A file that cannot be read counts as intact. */
export async function inspectPlaceholder(path: string): Promise<'intact' | PlaceholderChange> {
  try {
    const stats = await stat(path)
    const mayBeIntact = stats.isFile() && stats.size > 0 && stats.size <= placeholderBytesMax
    if (mayBeIntact && isPlaceholder(await readFile(path, 'utf8'))) return 'intact'
    return stats.isFile() && isDatabaseSize(stats.size) ? 'database' : 'replaced'
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'deleted' : 'intact'
  }
}

/** It does not read the header: closing the file would drop the locks of a SQLite in this process, and an encrypted file has none. */
const isDatabaseSize = (bytes: number): boolean => bytes > 0 && bytes % pageBytesMin === 0

function writeIfEmpty(path: string): void {
  if (bytesOf(path) === 0) writeFileSync(path, placeholder, { flag: 'a' })
}

function assertNoData(path: string, partition: string): void {
  const refuse = (message: string): never => {
    throw new ClustorError('ERR_FILE_EXISTS', message, { fields: { path, partition } })
  }
  const command = `clustor sql import ${partition} ${quoteForShell(path)}`
  if (statSync(path, { throwIfNoEntry: false })?.isFile() === false)
    throw new Error('it is not a regular file')
  if (!isUnused(path))
    refuse(
      `${path} exists, and a mount would hide it; run \`${command}\` unless you have, and then move the file away, together with its -wal file`,
    )
  for (const side of [`${path}-wal`, `${path}-journal`]) {
    if (bytesOf(side) > 0)
      refuse(
        `${side} may hold transactions of the database that was at ${path}; move it beside that file, under the same name with its suffix, before you import that`,
      )
  }
}

const isPlaceholder = (text: string): boolean => text.replaceAll(placeholder, '') === ''

/** Whether a path is missing, empty or a placeholder. */
export const isUnused = (path: string): boolean =>
  bytesOf(path) === 0 ||
  (bytesOf(path) <= placeholderBytesMax && isPlaceholder(readFileSync(path, 'utf8')))

const bytesOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0

const quoteForShell = (text: string): string =>
  /^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`

import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

import { absolutePath } from '../os/absolute-paths.js'
import { currentLogDirectory, firstLog } from './current-log.js'

export interface LogDirectories {
  readonly directory: string
  /** Of the segments and the ledger. */
  readonly walDirectory: string
}

/** The paths of a log's directory and of its segments. They are absolute, because the program may change its working directory
 *  while they are in use. */
export function logDirectories(
  directory: string,
  walDirectory: string | undefined,
): [directory: string, walDirectory: string] {
  return [absolutePath(directory), absolutePath(givenWalDirectory(directory, walDirectory))]
}

/** Further paths under which an open log looks for its directories when it has lost them (native/wal/store/directory_guard.h). The
 *  real ones outlast the change of a symbolic link, and relative ones a renamed working directory. */
export function directoryAliases(
  directory: string,
  walDirectory: string | undefined,
): LogDirectories[] {
  const wal = givenWalDirectory(directory, walDirectory)
  return [
    { directory: realPathOf(directory), walDirectory: realPathOf(wal) },
    { directory, walDirectory: wal },
  ]
}

function givenWalDirectory(directory: string, walDirectory: string | undefined): string {
  return walDirectory === ''
    ? `${directory}/${firstLog}`
    : (walDirectory ?? currentLogDirectory(directory))
}

/** The directory need not exist yet. */
function realPathOf(path: string): string {
  const parent = dirname(path)
  if (parent !== path && !existsSync(path)) return join(realPathOf(parent), basename(path))
  try {
    return realpathSync.native(path)
  } catch {
    return path
  }
}

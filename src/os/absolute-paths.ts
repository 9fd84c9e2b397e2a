/** Resolves the paths among options when they are given, because the program may change its working directory later. */
import { realpathSync, statSync } from 'node:fs'
import { isAbsolute, resolve } from 'node:path'

import { pinnedPath } from './pinned-paths.js'

/** The settings of a node that name a file or a directory, and those of its `tls` table. `backupTo` is resolved apart from them,
 *  because nodes compare it as it was given. */
const pathNames = [
  'dataDir',
  'keysFile',
  'identity',
  'certFile',
  'keyFile',
  'caFile',
  'revokedFile',
]

/** These are never pinned, because each partition records its place on them. */
const volumeNames = ['walDir', 'snapshotDir']

/** A path that names the same file as the given one does now, also after a change of the working directory. */
export function absolutePath(path: string): string {
  if (process.platform === 'win32') return resolve(path)
  const base = isAbsolute(path) ? '/' : workingDirectory()
  if (base === null) return path
  // `resolve` would remove `link/..` as text, whereas the system follows the link first.
  const names = path.replace(/^(\.\.?\/)+/, '').split('/')
  if (!names.includes('..')) return resolve(base, path)
  return isAbsolute(path) ? path : `${base}/${path}`
}

/** The same, also after the working directory was renamed. Show it with `readablePaths`.
 *  A relative path that cannot be pinned stays relative: a caller can avoid `process.chdir` or pass an absolute path, but has no other
 *  way to follow a rename. Windows does not allow such a rename. */
function lastingPath(path: string): string {
  const staysRelative = !isAbsolute(path) && process.platform !== 'win32'
  return pinnedPath(path) ?? (staysRelative ? path : absolutePath(path))
}

/** The same for the place of a backup, which may be the URL of a bucket. */
export function absolutePlace(
  place: string | null,
  makeAbsolute: (path: string) => string = lastingPath,
): string | null {
  return place === null || place.includes('://') ? place : makeAbsolute(place)
}

/** A copy of a node's settings, or of a `tls` table, with absolute paths. A value that is no path stays as it is, so that its
 *  check can name it. */
export function withAbsolutePaths<Settings extends object>(
  settings: Settings,
  makeAbsolute?: (path: string) => string,
): Settings {
  const entries = Object.entries(settings).map(([name, value]: [string, unknown]) => {
    if (name === 'tls' && isTable(value)) return [name, withAbsolutePaths(value, makeAbsolute)]
    if (!isPath(value)) return [name, value]
    if (volumeNames.includes(name)) return [name, (makeAbsolute ?? absolutePath)(value)]
    return [name, pathNames.includes(name) ? (makeAbsolute ?? lastingPath)(value) : value]
  })
  return { ...settings, ...(Object.fromEntries(entries) as Settings) }
}

/** Asks the system, because `process.cwd()` keeps the old name of a directory that was renamed.
 *  @returns null if it has no path that this process can use, as after the process has dropped its privileges. */
function workingDirectory(): string | null {
  try {
    const path = realpathSync.native('.')
    statSync(path)
    return path
  } catch {
    return null
  }
}

const isTable = (value: unknown): value is object => typeof value === 'object' && value !== null

const isPath = (value: unknown): value is string => typeof value === 'string' && value !== ''

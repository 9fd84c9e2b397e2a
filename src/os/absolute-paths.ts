/** Resolves the paths among options when they are given, because the program may change its working directory later. */
import { realpathSync, statSync } from 'node:fs'
import { isAbsolute, resolve } from 'node:path'

import { ordinaryPath } from './pinned-paths.js'
import type { PathPins } from './pinned-paths.js'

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

/** The settings for separate volumes always become absolute paths, because each partition stores those paths on disk. */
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
export function lastingPath(path: string, pins: PathPins): string {
  const staysRelative = !isAbsolute(path) && process.platform !== 'win32'
  return pins.pin(path) ?? (staysRelative ? path : absolutePath(path))
}

/** The same for the place of a backup, which may be the URL of a bucket. */
export function absolutePlace(
  place: string | null,
  makeAbsolute: (path: string) => string,
): string | null {
  return place === null || place.includes('://') ? place : makeAbsolute(place)
}

/** A copy of a node's settings, or of a `tls` table, whose paths last until the pins are released. */
export const withLastingPaths = <Settings extends object>(
  settings: Settings,
  pins: PathPins,
): Settings =>
  withPaths(settings, (path, name) =>
    volumeNames.includes(name) ? absolutePath(path) : lastingPath(path, pins),
  )

/** The same settings as a program gets them. */
export const withOrdinaryPaths = <Settings extends object>(settings: Settings): Settings =>
  withPaths(settings, ordinaryPath)

/** A copy of such settings with each path replaced. A value that is no path stays as it is, so that its check can name it. */
export function withPaths<Settings extends object>(
  settings: Settings,
  replace: (path: string, name: string) => string,
): Settings {
  const entries = Object.entries(settings).map(([name, value]: [string, unknown]) => {
    if (name === 'tls' && isTable(value)) return [name, withPaths(value, replace)]
    const isReplaced = isPath(value) && (pathNames.includes(name) || volumeNames.includes(name))
    return [name, isReplaced ? replace(value, name) : value]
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

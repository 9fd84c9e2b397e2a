/** Resolves the paths among options when they are given, because the program may change its working directory later. */
import { resolve } from 'node:path'

/** The settings of a node that name a file or a directory, and those of its `tls` table. */
const pathNames = [
  'dataDir',
  'walDir',
  'snapshotDir',
  'keysFile',
  'backupTo',
  'identity',
  'certFile',
  'keyFile',
  'caFile',
  'revokedFile',
]

/** A copy of a node's settings, or of a `tls` table, with absolute paths. A value that is no path stays as it is, so that its
 *  check can name it. */
export function withAbsolutePaths<Settings extends object>(settings: Settings): Settings {
  const entries = Object.entries(settings).map(([name, value]: [string, unknown]) => {
    if (name === 'tls' && isTable(value)) return [name, withAbsolutePaths(value)]
    return [name, pathNames.includes(name) && isPath(value) ? resolve(value) : value]
  })
  return Object.fromEntries(entries) as Settings
}

const isTable = (value: unknown): value is object => typeof value === 'object' && value !== null

/** `backupTo` may be the URL of a bucket. */
const isPath = (value: unknown): value is string =>
  typeof value === 'string' && value !== '' && !value.includes('://')

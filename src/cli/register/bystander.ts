/** A process that has loaded `clustor/register`, and does not run the node. If it opens a mounted path, its error says why. */
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'

import { attachDrivers } from '../../database/mount/drivers.js'
import { isUnused } from '../../database/mount/placeholder.js'
import { loadAddon } from '../../native/addon.js'

/** The paths that a process mounts, as JSON, for its child processes. They may have another working directory. */
const pathsVariable = 'CLUSTOR_REGISTERED_PATHS'

export function announcePaths(paths: readonly string[], environment: NodeJS.ProcessEnv): void {
  environment[pathsVariable] = JSON.stringify(paths)
}

export function inheritedPaths(environment: NodeJS.ProcessEnv): string[] {
  try {
    return (JSON.parse(environment[pathsVariable] ?? '[]') as unknown[]).map(String)
  } catch {
    // Somebody else has set the variable.
    return []
  }
}

/** A configured path may be relative to another working directory than this one, and so name a file of this process's own. */
export function mountedPaths(
  configured: readonly string[],
  environment: NodeJS.ProcessEnv,
): string[] {
  const inherited = inheritedPaths(environment)
  const mayBeMount = (path: string): boolean => {
    try {
      return existsSync(path) ? isUnused(path) : inherited.length === 0
    } catch {
      // SQLite cannot read it either.
      return false
    }
  }
  return [...configured.filter(mayBeMount), ...inherited]
}

/** @param cause see ProcessRole. */
export function refusePaths(paths: readonly string[], cause: string): void {
  try {
    attachDrivers()
  } catch {
    // It may never open a database, so it must not fail where the addon cannot be loaded, as under `--permission`.
    return
  }
  for (const path of paths.map((each) => withoutLinks(resolve(each)))) {
    const message = `file is not a database: ${path} is a mount of clustor, and this process cannot open it, because ${cause}`
    loadAddon().mountDrivers.refusePath(path, message)
  }
}

/** As SQLite resolves a path, whose end may not exist yet. */
function withoutLinks(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return dirname(path) === path ? path : join(withoutLinks(dirname(path)), basename(path))
  }
}

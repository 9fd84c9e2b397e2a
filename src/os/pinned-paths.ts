/** Paths that stay with their directory when the working directory is changed or renamed. An absolute path does not outlast a rename,
 *  and a relative one does not outlast `process.chdir`. On Linux, a path through an open descriptor, `/proc/PID/fd/N/data`, does both. */
import { closeSync, constants, openSync, readlinkSync, statSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'

import { rewriteErrorTexts } from '../base/errors.js'

/** O_PATH, which needs no permission to read the directory. Node.js has no constant for it. */
const pathOnly = 0o10000000

/** The directory of this process's descriptors; null where there is none. With `/proc/self`, a child process could not use a path. */
const descriptors = findDescriptors()
const pinPattern = descriptors === null ? null : new RegExp(`(${descriptors}/\\d+)(/?)`, 'g')

/** By the directory's device and inode. A descriptor is never closed, because its number could then come to name another directory. */
const pins = new Map<string, string>()

/** @returns null for an absolute path that is not pinned already, and where the system cannot pin a path. */
export function pinnedPath(path: string): string | null {
  if (descriptors === null) return null
  const isPinned = path.startsWith(`${descriptors}/`)
  const pinned = isPinned ? path : isAbsolute(path) ? null : pinRelative(path)
  // Also for a path that another thread has pinned.
  if (pinned !== null) rewriteErrorTexts(readablePaths)
  return pinned
}

/** Replaces each pinned directory in a text or a path by the absolute path that it has now. */
export function readablePaths(text: string): string {
  if (pinPattern === null) return text
  return text.replace(pinPattern, (_, pinned: string, slash: string) => join(nameOf(pinned), slash))
}

/** `join` removes `..` as text, so the system must follow the last one before the path is pinned. */
function pinRelative(path: string): string | null {
  const names = path.split('/')
  const start = names.lastIndexOf('..') + 1
  try {
    const pinned = join(pin(['.', ...names.slice(0, start)].join('/')), ...names.slice(start))
    return isPermitted(pinned) ? pinned : null
  } catch {
    return null
  }
}

function pin(directory: string): string {
  const known = pins.get(identityOf(directory))
  if (known !== undefined) return known
  const descriptor = openSync(directory, pathOnly | constants.O_DIRECTORY)
  const pinned = `${descriptors}/${descriptor}`
  try {
    // A sandbox may hide /proc, or only imitate it.
    pins.set(identityOf(`${pinned}/.`), pinned)
    return pinned
  } catch (error) {
    closeSync(descriptor)
    throw error
  }
}

function identityOf(directory: string): string {
  const { dev, ino } = statSync(directory, { bigint: true })
  return `${dev} ${ino}`
}

/** Node.js's permission model grants access by the text of a path. */
function isPermitted(path: string): boolean {
  const { permission } = process as Partial<NodeJS.Process>
  return permission?.has('fs.write', path) ?? true
}

function nameOf(pinned: string): string {
  try {
    return readlinkSync(pinned).replace(/ \(deleted\)$/, '')
  } catch {
    return pinned
  }
}

function findDescriptors(): string | null {
  try {
    // In another PID namespace than that of /proc, `process.pid` names another process.
    return process.platform === 'linux' ? `/proc/${readlinkSync('/proc/self')}/fd` : null
  } catch {
    return null
  }
}

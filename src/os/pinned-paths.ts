/** Paths that stay with their directory when the working directory is changed or renamed. An absolute path does not outlast a rename,
 *  and a relative one does not outlast `process.chdir`. On Linux, a path through an open descriptor, `/proc/PID/fd/N/data`, does both.
 *  Such a path ends with its process, so a program gets it only if no ordinary path will do, and no file records it. */
import { closeSync, constants, openSync, readlinkSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'

import { rewriteErrorTexts } from '../base/errors.js'
import { identityOf, isSameFile } from './same-file.js'

/** O_PATH, which needs no permission to read the directory. Node.js has no constant for it. */
const pathOnly = 0o10000000

/** The directory of this process's descriptors; null where there is none. With `/proc/self`, a child process could not use a path. */
const descriptors = findDescriptors()
const pinPattern = descriptors === null ? null : new RegExp(`(${descriptors}/\\d+)(/?)`, 'g')

interface Pin {
  readonly descriptor: number
  readonly path: string
  readonly holders: Set<PathPins>
}

/** The pins that this thread has opened, by their directory's identity and its name as given. */
const pins = new Map<string, Pin>()

/** The relative name under which each directory was pinned. A thread inherits those of its parent. */
const givenNamesKey = 'clustor pinned directories'
const givenNames = new Map(getEnvironmentData(givenNamesKey) as Map<string, string> | undefined)

/** The directories that one owner, such as a node, holds open. */
export class PathPins {
  /** @returns null for an absolute path that is not pinned already, and where the system cannot pin a path. */
  pin(path: string): string | null {
    if (descriptors === null) return null
    const isPinned = path.startsWith(`${descriptors}/`)
    const pinned = isPinned ? path : isAbsolute(path) ? null : this.#pinRelative(path)
    if (pinned === null) return null
    for (const each of pins.values())
      if (`${pinned}/`.startsWith(`${each.path}/`)) each.holders.add(this)
    // Also for a path that another thread has pinned.
    rewriteErrorTexts(readablePaths)
    return pinned
  }

  /** Closes the directories that have no other owner. Call it last, because a descriptor's number then comes to name another file. */
  release(): void {
    for (const [key, { descriptor, path, holders }] of pins) {
      if (!holders.delete(this) || holders.size > 0) continue
      pins.delete(key)
      givenNames.delete(path)
      closeSync(descriptor)
    }
  }

  /** `join` removes `..` as text, so the system must follow the last one before the path is pinned. */
  #pinRelative(path: string): string | null {
    const names = path.split('/')
    const start = names.lastIndexOf('..') + 1
    try {
      const base = pinOf(['.', ...names.slice(0, start)].join('/'))
      base.holders.add(this)
      const pinned = join(base.path, ...names.slice(start))
      return isPermitted(pinned) ? pinned : null
    } catch {
      return null
    }
  }
}

/** The path for a program: the relative one that it has configured, while that names the same directory, and otherwise the pinned one. */
export function ordinaryPath(path: string): string {
  for (const [pinned, given] of givenNames) {
    if (!`${path}/`.startsWith(`${pinned}/`)) continue
    // `join` would remove `link/..` as text, so the name is checked as the program gets it.
    const base = join(given)
    return isSameFile(base, pinned) ? join(base, path.slice(pinned.length)) : path
  }
  return path
}

/** Replaces each pinned directory in a text or a path by the absolute path that it has now. */
export function readablePaths(text: string): string {
  if (pinPattern === null) return text
  return text.replace(pinPattern, (_, pinned: string, slash: string) => join(nameOf(pinned), slash))
}

function pinOf(directory: string): Pin {
  const key = `${identityOf(directory)} ${directory}`
  const known = pins.get(key)
  if (known !== undefined) return known
  const descriptor = openSync(directory, pathOnly | constants.O_DIRECTORY)
  const path = `${descriptors}/${descriptor}`
  // A sandbox may hide /proc, or only imitate it.
  if (!isSameFile(directory, `${path}/.`)) {
    closeSync(descriptor)
    throw new Error(`${path} does not lead to ${directory}`)
  }
  const pin = { descriptor, path, holders: new Set<PathPins>() }
  pins.set(key, pin)
  setEnvironmentData(givenNamesKey, givenNames.set(path, directory))
  return pin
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

/** Paths that stay with their directory when the working directory is changed or renamed. An absolute path does not outlast a rename,
 *  and a relative one does not outlast `process.chdir`. On Linux, a path through an open descriptor, `/proc/PID/fd/N/data`, does both.
 *  Such a path ends with its process, so a program gets it only if no ordinary path will do, and no file records it. */
import { closeSync, constants, openSync, readlinkSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'

import { rewriteErrorTexts } from '../base/errors.js'
import { hasIdentity, identityOf, isSameFile } from './same-file.js'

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

/** A pinned directory, as a program knows it. */
interface PinnedDirectory {
  /** The relative name under which it was pinned. */
  readonly given: string
  readonly identity: string
  /** Its absolute name when the pin was released; null before that. */
  lastName: string | null
}

/** By their pinned paths. A thread inherits those of its parent. */
const directoriesKey = 'clustor pinned directories'
const directories = new Map(
  getEnvironmentData(directoriesKey) as Map<string, PinnedDirectory> | undefined,
)
const watched = new WeakSet<PinnedDirectory>()
const watchEveryMs = 1_000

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
      const directory = directories.get(path)
      if (directory !== undefined) directory.lastName = nameOf(path)
      directories.delete(path)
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

/** A pinned path as a program gets it. This object outlasts the pin. */
export class ProgramPath {
  readonly #pinned: string
  readonly #rest: string
  /** Undefined if the path is not pinned. */
  readonly #directory: PinnedDirectory | undefined

  constructor(path: string) {
    this.#pinned = [...directories.keys()].find((each) => `${path}/`.startsWith(`${each}/`)) ?? ''
    this.#rest = path.slice(this.#pinned.length)
    this.#directory = directories.get(this.#pinned)
  }

  /** The relative path that the program has configured, while that names the same directory. Otherwise it is the pinned one, or an
   *  absolute one once the pin is released. */
  get current(): string {
    const directory = this.#directory
    if (directory === undefined) return this.#rest
    const base = isInPlace(directory) ? directory.given : (directory.lastName ?? this.#pinned)
    return join(base, this.#rest)
  }

  /** Warns once if the working directory changes while the program may be keeping the relative path. */
  warnAfterChdir(): void {
    const directory = this.#directory
    if (directory === undefined || watched.has(directory) || !isInPlace(directory)) return
    watched.add(directory)
    const message = `the working directory has changed, so ${this.current} no longer names the directory of a state machine. A machine that has kept that path must read it from its context again, or needs an absolute dataDir`
    const timer = setInterval(() => {
      if (directory.lastName === null && isInPlace(directory)) return
      clearInterval(timer)
      if (directory.lastName === null) process.emitWarning(message, { code: 'CLUSTOR_CHDIR' })
    }, watchEveryMs).unref()
  }
}

export const ordinaryPath = (path: string): string => new ProgramPath(path).current

const isInPlace = ({ given, identity }: PinnedDirectory): boolean => hasIdentity(given, identity)

/** Replaces each pinned directory in a text or a path by the absolute path that it has now. */
export function readablePaths(text: string): string {
  if (pinPattern === null) return text
  return text.replace(pinPattern, (_, pinned: string, slash: string) => join(nameOf(pinned), slash))
}

function pinOf(directory: string): Pin {
  const identity = identityOf(directory)
  const key = `${identity} ${directory}`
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
  // `join` removes `link/..` as text, so the name is later checked as the program gets it.
  directories.set(path, { given: join(directory), identity, lastName: null })
  setEnvironmentData(directoriesKey, directories)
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

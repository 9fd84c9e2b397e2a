import { errnoOf } from './errnos.js'
import type { Errno } from './errnos.js'
import { Directory, File, spaceFor } from './inodes.js'
import type { Inode } from './inodes.js'
import { systemError } from './system-error.js'
import type { World } from './world.js'

/** A name in a directory. */
export interface Link {
  readonly directory: Directory
  readonly name: string
}

/** A creation, removal or rename. It reaches the disk whole or not at all. */
export interface NameChange {
  readonly inode: Inode
  readonly from?: Link
  readonly to?: Link
}

const ampleBytes = 100 * 2 ** 30

/** One volume, with the guarantees of POSIX and no more: bytes are durable after a sync of their file, and names after a sync
 *  of their directory. */
export class Disk {
  root = new Directory()
  capacityBytes = ampleBytes
  /** The error of the calls that `failing` and `failingPrefix` select. */
  errno: Errno = 'EIO'
  /** Which calls fail. */
  failing: 'nothing' | 'syncs' | 'changes' | 'everything' = 'nothing'
  /** Every call fails for the paths that begin with this. */
  failingPrefix: string | null = null
  /** The share of SQLite's commits and checkpoints that fail with an I/O error, while all other calls succeed. */
  sqliteFailureRate = 0
  /** How many of them have failed for that reason. */
  sqliteFailureCount = 0
  /** Whether an overwrite needs free space for a moment, as on btrfs and ZFS. `free` ends that. */
  copiesOnWrite = false
  /** How much longer than usual a sync may take. */
  extraSyncMs = 0
  readonly #world: World
  readonly #first: Disk
  #unsynced: NameChange[] = []
  /** Null unless it hangs. */
  #waitingCalls: (() => void)[] | null = null
  #beforeChange: ((path: string) => void) | null = null
  /** What the files may take together; null unless another program has filled the disk. */
  #usableBytes: number | null = null
  /** These have no name, and take space until their process closes them or ends. */
  #temporaryFiles: { readonly inode: Inode; readonly process: World['current'] }[] = []

  /** @param first the first disk of the same machine, whose `interruptAfter` counts the changes of this one too. */
  constructor(world: World, first?: Disk) {
    this.#world = world
    this.#first = first ?? this
  }

  get space(): { readonly freeBytes: number; readonly totalBytes: number } {
    const { capacityBytes } = this
    const freeBytes = (this.#usableBytes ?? capacityBytes) - this.#usedBytes
    return { freeBytes: Math.max(0, freeBytes), totalBytes: capacityBytes }
  }

  get temporaryBytes(): number {
    this.#temporaryFiles = this.#temporaryFiles.filter(({ process }) => process.isAlive)
    return this.#temporaryFiles.reduce((sum, { inode }) => sum + inode.usedBytes, 0)
  }

  get #usedBytes(): number {
    return this.root.usedBytes + this.temporaryBytes
  }

  addTemporaryFile(inode: Inode): void {
    this.#temporaryFiles.push({ inode, process: this.#world.current })
  }

  /** Another program takes all free space but `leftBytes`, until `free`. */
  fill(leftBytes: number): void {
    this.#usableBytes = Math.min(this.capacityBytes, this.#usedBytes + leftBytes)
  }

  free(): void {
    this.#usableBytes = null
    this.copiesOnWrite = false
  }

  /** Background calls do not return, until the returned function is called. */
  hang(): () => void {
    const waiting = (this.#waitingCalls = [] as (() => void)[])
    return () => {
      this.#waitingCalls = null
      for (const resume of waiting) resume()
    }
  }

  /** Runs a background call of the current process: at once, unless the disk hangs. */
  whenResponsive(call: () => void): void {
    const { scheduler, current } = this.#world
    if (this.#waitingCalls === null) call()
    else this.#waitingCalls.push(() => scheduler.after(0, current, call))
  }

  /** Calls `interrupt` once, just before the nth change from now on. If that ends the calling process, the change fails.
   *  @param counts selects the files whose changes are counted. */
  interruptAfter(
    nth: number,
    interrupt: () => void,
    counts = (_path: string): boolean => true,
  ): void {
    let left = nth
    this.#beforeChange = (path) => {
      if (this.#world.current === this.#world.main || !counts(path) || --left > 0) return
      this.cancelInterruption()
      interrupt()
    }
  }

  cancelInterruption(): void {
    this.#beforeChange = null
  }

  /** Replaces the whole volume with a copy of a directory. */
  restore(image: Directory): void {
    this.root = image.copy()
    this.#unsynced = []
  }

  /** Begins a call that only reads. @throws `errno` */
  beginRead(syscall: string, path: string): void {
    const isBroken = this.failingPrefix !== null && path.startsWith(this.failingPrefix)
    if (isBroken || this.failing === 'everything' || !this.#world.current.isAlive) {
      throw this.#failure(syscall, path)
    }
  }

  /** Begins a call that changes something. @throws `errno` */
  beginChange(syscall: string, path: string): void {
    this.beginRead(syscall, path)
    this.#first.#beforeChange?.(path)
    if (this.failing === 'changes' || !this.#world.current.isAlive) {
      throw this.#failure(syscall, path)
    }
    this.#world.record(`${syscall} ${path}`)
  }

  /** @throws `errno` */
  beginSync(path: string, inode: Inode): void {
    if (this.failing !== 'nothing' && this.#world.current.isAlive) {
      if (inode instanceof File) inode.failSync()
      throw this.#failure('fsync', path)
    }
    this.beginChange('fsync', path)
  }

  hasRoomToGrow(fromBytes: number, toBytes: number): boolean {
    const neededBytes = spaceFor(toBytes) - spaceFor(fromBytes)
    const isAmple = this.#usableBytes === null && this.capacityBytes === ampleBytes
    return isAmple || neededBytes <= 0 || neededBytes <= this.space.freeBytes
  }

  hasRoomToOverwrite(byteCount: number): boolean {
    return !this.copiesOnWrite || this.hasRoomToGrow(0, byteCount)
  }

  changeName(change: NameChange): void {
    apply(change, 'entries')
    this.#unsynced.push(change)
  }

  /** A rename between two directories also takes the earlier changes of the other one to the disk. */
  syncDirectory(directory: Directory): void {
    const directories = new Set([directory])
    const synced: NameChange[] = []
    for (const change of this.#unsynced.toReversed()) {
      const touched = linksOf(change).map((link) => link.directory)
      if (!touched.some((each) => directories.has(each))) continue
      for (const each of touched) directories.add(each)
      synced.unshift(change)
    }
    for (const change of synced) apply(change, 'durableEntries')
    this.#unsynced = this.#unsynced.filter((change) => !synced.includes(change))
  }

  /** The power fails. Any unsynced change of a name may be lost, and with it the later ones that depend on it. */
  crash(): void {
    const lost = new Set<string>()
    for (const change of this.#unsynced) {
      const links = linksOf(change).map(({ directory, name }) => `${directory.number}/${name}`)
      const subjects = [String(change.inode.number), ...links]
      if (subjects.some((each) => lost.has(each)) || this.#world.between(0, 1) < 0.5) {
        for (const each of subjects) lost.add(each)
      } else {
        apply(change, 'durableEntries')
      }
    }
    this.root = this.root.afterCrash(this.#world)
    this.#unsynced = []
  }

  #failure(syscall: string, path: string): Error {
    const errno = this.#world.current.isAlive ? errnoOf(syscall, this.errno) : 'EIO'
    return systemError(errno, syscall, path)
  }
}

const linksOf = ({ from, to }: NameChange): Link[] =>
  [from, to].filter((link) => link !== undefined)

function apply({ inode, from, to }: NameChange, view: 'entries' | 'durableEntries'): void {
  from?.directory[view].delete(from.name)
  to?.directory[view].set(to.name, inode)
}

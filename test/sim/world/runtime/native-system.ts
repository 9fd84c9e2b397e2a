/** The operating system as the C++ log sees it: native/simulation/world/script_env.cc calls these methods. */
import path from 'node:path'

import { File } from './inodes.js'
import { find, list, mkdir, open, remove, rename } from './syscalls.js'
import type { OpenFile } from './syscalls.js'
import { isSystemError } from './system-error.js'
import { currentWorld } from './world.js'
import type { World } from './world.js'

/** Of all processes, because a fault may read a node's database from outside. */
const descriptors = new WeakMap<World, Map<number, OpenFile>>()
/** No descriptor is used twice, because the garbage collector may close a file of an earlier world. */
let lastDescriptor = 0

function filesOf(world: World): Map<number, OpenFile> {
  const files = descriptors.get(world) ?? new Map<number, OpenFile>()
  descriptors.set(world, files)
  return files
}

const fileOf = (world: World, descriptor: number): OpenFile => filesOf(world).get(descriptor)!

/** A failed call returns its negated errno. */
function syscall<Arguments extends unknown[]>(
  call: (world: World, ...given: Arguments) => unknown,
): (...given: Arguments) => unknown {
  return (...given) => {
    try {
      return call(currentWorld()!, ...given)
    } catch (error) {
      if (isSystemError(error)) return error.errno
      throw error
    }
  }
}

/** Like `PosixEnv`, this makes each new directory durable. */
function makeDirectories(world: World, directory: string): void {
  if (find(world, directory) !== undefined) return
  makeDirectories(world, path.dirname(directory))
  mkdir(world, directory)
  open(world, path.dirname(directory)).sync()
}

export const nativeSystem = {
  open: syscall((world, file: string, flags: string) => {
    const opened = open(world, file, flags)
    if (file.includes('-temporary-')) world.locate(file).disk.addTemporaryFile(opened.inode)
    filesOf(world).set(++lastDescriptor, opened)
    return lastDescriptor
  }),
  /** Of a temporary file. No fault hits it, because a killed process's files shrink whenever they are collected. */
  shrink: syscall((world, descriptor: number, size: number) => {
    const inode = filesOf(world).get(descriptor)?.inode
    if (inode instanceof File) inode.resize(size)
  }),
  pread: syscall((world, descriptor: number, offset: number, byteCount: number) =>
    fileOf(world, descriptor).view(offset, byteCount),
  ),
  pwrite: syscall((world, descriptor: number, offset: number, bytes: Buffer) =>
    fileOf(world, descriptor).write(offset, bytes),
  ),
  fdatasync: syscall((world, descriptor: number) => fileOf(world, descriptor).sync()),
  fallocate: syscall((world, descriptor: number, size: number) =>
    fileOf(world, descriptor).allocate(size),
  ),
  punchHole: syscall((world, descriptor: number, offset: number, byteCount: number) =>
    fileOf(world, descriptor).punchHole(offset, byteCount),
  ),
  ftruncate: syscall((world, descriptor: number, size: number) =>
    fileOf(world, descriptor).resize(size),
  ),
  fstat: syscall((world, descriptor: number) => fileOf(world, descriptor).size),
  unlink: syscall((world, file: string) => remove(world, file)),
  rename: syscall(rename),
  /** The inode number; 0 for a missing file. */
  access: syscall((world, file: string) => find(world, file)?.number ?? 0),
  mkdir: syscall(makeDirectories),
  opendir: syscall((world, directory: string) => list(world, directory).map(([name]) => name)),
  fsync: syscall((world, directory: string) => open(world, directory).sync()),
  /** The inode number of the lock file. */
  flock: syscall((world, file: string) => open(world, file, 'a').inode.number),
  statvfs: syscall((world, file: string) => world.locate(file).disk.space.freeBytes),
  randomBytes: syscall((world, count: number) => world.randomBytes(count)),
  wallClockMs: syscall((world) => world.wallClockMs),
}

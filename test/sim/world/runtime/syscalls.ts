/** The system calls on simulated disks, which `node:fs` and the C++ log share. Each throws what Node.js would. */
import type { Disk, Link } from './disk.js'
import { Directory, File } from './inodes.js'
import type { Inode } from './inodes.js'
import { systemError } from './system-error.js'
import type { World } from './world.js'

/** An open file or directory. It stays usable after its name is removed. */
export class OpenFile {
  readonly inode: Inode
  readonly #disk: Disk
  readonly #path: string

  constructor(disk: Disk, inode: Inode, path: string) {
    this.inode = inode
    this.#disk = disk
    this.#path = path
  }

  get size(): number {
    return this.#file('fstat').size
  }

  read(offset?: number, byteCount?: number): Buffer {
    this.#disk.beginRead('read', this.#path)
    return this.#file('read').read(offset, byteCount)
  }

  view(offset: number, byteCount: number): [Buffer, number] {
    this.#disk.beginRead('read', this.#path)
    return this.#file('read').view(offset, byteCount)
  }

  write(offset: number, bytes: Uint8Array): void {
    const file = this.#beginChange('write', offset, offset + bytes.length)
    if (!this.#disk.hasRoomToOverwrite(bytes.length))
      throw systemError('ENOSPC', 'write', this.#path)
    file.write(offset, bytes)
  }

  /** Gives space to the first bytes of the file, which grows if it is shorter. */
  allocate(size: number): void {
    const file = this.#beginChange('ftruncate', 0, size)
    file.resize(Math.max(size, file.size))
    file.allocate(0, size)
  }

  punchHole(offset: number, byteCount: number): void {
    this.#beginChange('fallocate', 0, 0).punchHole(offset, byteCount)
  }

  resize(size: number): void {
    this.#beginChange('ftruncate', Infinity, size).resize(size)
  }

  sync(): void {
    const { inode } = this
    this.#disk.beginSync(this.#path, inode)
    if (inode instanceof File) inode.sync()
    else this.#disk.syncDirectory(inode)
  }

  /** The change needs space for the holes from `start` to `end`, and for a file that reaches `end`. */
  #beginChange(syscall: string, start: number, end: number): File {
    const file = this.#file(syscall)
    this.#disk.beginChange(syscall, this.#path)
    const size = Math.max(file.size, end) + file.holeBytesIn(start, end)
    if (this.#disk.hasRoomToGrow(file.size, size)) return file
    throw systemError('ENOSPC', syscall, this.#path)
  }

  #file(syscall: string): File {
    if (this.inode instanceof File) return this.inode
    throw systemError('EISDIR', syscall, this.#path)
  }
}

/** @param flags those of `fs.open`, such as `r+` or `wx`. */
export function open(world: World, path: string, flags = 'r'): OpenFile {
  if (!world.current.canOpenFile) throw systemError('EMFILE', 'open', path)
  const { disk, link, inode } = resolve(world, path, 'open')
  if (inode === undefined) {
    if (flags.startsWith('r')) throw systemError('ENOENT', 'open', path)
    const created = new File()
    disk.beginChange('open', path)
    disk.changeName({ inode: created, to: link })
    return new OpenFile(disk, created, path)
  }
  if (flags.includes('x')) throw systemError('EEXIST', 'open', path)
  if (inode instanceof Directory && !flags.startsWith('r'))
    throw systemError('EISDIR', 'open', path)
  const file = new OpenFile(disk, inode, path)
  if (flags.startsWith('w')) file.resize(0)
  return file
}

export function stat(world: World, path: string, syscall = 'stat'): Inode {
  const { inode } = resolve(world, path, syscall)
  if (inode === undefined) throw systemError('ENOENT', syscall, path)
  return inode
}

/** The inode at a path, or undefined. @throws EIO */
export function find(world: World, path: string): Inode | undefined {
  const { disk, names } = world.locate(path)
  disk.beginRead('access', path)
  return names.reduce<Inode | undefined>(
    (inode, name) => (inode instanceof Directory ? inode.entries.get(name) : undefined),
    disk.root,
  )
}

/** The entries of a directory, sorted by name. */
export function list(world: World, path: string): [string, Inode][] {
  const inode = stat(world, path, 'scandir')
  if (inode instanceof File) throw systemError('ENOTDIR', 'scandir', path)
  return [...inode.entries].sort(([a], [b]) => (a < b ? -1 : 1))
}

export function mkdir(world: World, path: string): void {
  const { disk, link, inode } = resolve(world, path, 'mkdir')
  if (inode !== undefined) throw systemError('EEXIST', 'mkdir', path)
  disk.beginChange('mkdir', path)
  if (!disk.hasRoomToGrow(0, 1)) throw systemError('ENOSPC', 'mkdir', path)
  disk.changeName({ inode: new Directory(), to: link })
}

/** `unlink`, or `rmdir` for a directory. */
export function remove(world: World, path: string, syscall = 'unlink'): void {
  const { disk, link, inode } = resolve(world, path, syscall)
  if (inode === undefined) throw systemError('ENOENT', syscall, path)
  if (inode instanceof File && syscall === 'rmdir') throw systemError('ENOTDIR', syscall, path)
  if (hasEntries(inode)) throw systemError('ENOTEMPTY', syscall, path)
  disk.beginChange(syscall, path)
  disk.changeName({ inode, from: link })
}

export function hardLink(world: World, from: string, to: string): void {
  const inode = stat(world, from, 'link')
  const target = resolve(world, to, 'link')
  if (target.inode !== undefined) throw systemError('EEXIST', 'link', to)
  target.disk.beginChange('link', to)
  target.disk.changeName({ inode, to: target.link })
}

export function rename(world: World, from: string, to: string): void {
  const [source, target] = [resolve(world, from, 'rename'), resolve(world, to, 'rename')]
  if (source.inode === undefined) throw systemError('ENOENT', 'rename', from)
  if (source.disk !== target.disk) throw systemError('EXDEV', 'rename', from)
  if (hasEntries(target.inode)) throw systemError('ENOTEMPTY', 'rename', from)
  source.disk.beginChange('rename', from)
  source.disk.changeName({ inode: source.inode, from: source.link, to: target.link })
}

const hasEntries = (inode: Inode | undefined): boolean =>
  inode instanceof Directory && inode.entries.size > 0

interface Resolved {
  readonly disk: Disk
  readonly link: Link
  /** Undefined if only the parent exists. */
  readonly inode: Inode | undefined
}

function resolve(world: World, path: string, syscall: string): Resolved {
  const { disk, names } = world.locate(path)
  disk.beginRead(syscall, path)
  let link: Link = { directory: disk.root, name: '.' }
  let inode: Inode | undefined = disk.root
  for (const name of names) {
    if (inode === undefined) throw systemError('ENOENT', syscall, path)
    if (inode instanceof File) throw systemError('ENOTDIR', syscall, path)
    link = { directory: inode, name }
    inode = inode.entries.get(name)
  }
  return { disk, link, inode }
}

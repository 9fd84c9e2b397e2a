/** `node:fs` on simulated disks. Only the files of the package itself are read from the real one. */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

import { packageRoot } from '../../../../src/native/package-files.js'
import { Directory, File } from './inodes.js'
import type { Inode } from './inodes.js'
import { inThreadPool, replace } from './replace.js'
import { find, hardLink, list, mkdir, open, OpenFile, remove, rename, stat } from './syscalls.js'
import { isSystemError, systemError } from './system-error.js'
import { currentWorld } from './world.js'
import type { World } from './world.js'

/** Paths that begin with it are real too. Syncs cost nothing in /dev/shm. */
export const realScratchPrefix = path.join(
  fs.existsSync('/dev/shm') ? '/dev/shm' : tmpdir(),
  'clustor-world-scratch-',
)

type Data = string | Uint8Array
type Call = (world: World, file: string, ...rest: never[]) => unknown

interface Options {
  readonly encoding?: BufferEncoding
  readonly flag?: string
  readonly recursive?: boolean
  readonly throwIfNoEntry?: boolean
  readonly force?: boolean
  readonly withFileTypes?: boolean
}

/** Each exists as `fs.promises.NAME` and as `fs.NAMESync`. */
const calls = {
  access: (world, file) => void stat(world, file, 'access'),
  appendFile: (world, file, data: Data) => append(open(world, file, 'a'), data),
  chmod: (world, file) => void stat(world, file, 'chmod'),
  copyFile: copyAll,
  cp: copyAll,
  link: hardLink,
  lstat: (world, file) => statsOf(stat(world, file, 'lstat')),
  mkdir: (world, file, options?: Options) =>
    options?.recursive === true ? makeAll(world, file) : mkdir(world, file),
  mkdtemp: (world, prefix) => {
    const directory = prefix + world.randomBytes(3).toString('hex')
    makeAll(world, directory)
    return directory
  },
  readdir: readDirectory,
  readFile: (world, file, options?: Options | BufferEncoding) => {
    const encoding = typeof options === 'string' ? options : options?.encoding
    const bytes = open(world, file).read()
    return encoding === undefined ? bytes : bytes.toString(encoding)
  },
  realpath: (world, file) => (stat(world, file, 'realpath'), path.resolve(file)),
  rename,
  rm: removeAll,
  rmdir: (world, file) => remove(world, file, 'rmdir'),
  stat: (world, file, options?: Options) =>
    options?.throwIfNoEntry === false && find(world, file) === undefined
      ? undefined
      : statsAt(world, file),
  statfs: (world, file) => {
    stat(world, file, 'statfs')
    const { freeBytes, totalBytes } = world.locate(file).disk.space
    return { bsize: 1, bavail: freeBytes, blocks: totalBytes }
  },
  truncate: (world, file, size: number) => open(world, file, 'r+').resize(size),
  unlink: (world, file) => remove(world, file),
  writeFile: (world, file, data: Data, options?: Options) =>
    // The engine uses `r+` only to overwrite a whole file.
    append(open(world, file, options?.flag?.replace('r+', 'w') ?? 'w'), data),
} satisfies Record<string, Call>

export function installFiles(): void {
  const simulated: Record<string, Call> = calls
  for (const [name, call] of Object.entries(simulated)) replaceSync(`${name}Sync`, call)
  installDescriptors()
  replaceSync('existsSync', exists)
  const promised: Record<string, Call | undefined> = { ...calls, open: FileHandle.open }
  for (const [name, original] of Object.entries(fs.promises)) {
    if (typeof original !== 'function') continue
    replace(fs.promises, name, (world, file: string, ...rest: never[]) => {
      const call = promised[name]
      // The real call would complete at a moment that the seed does not determine.
      if (call === undefined || isReal(file)) return notSimulated(name, file)
      const extraMs = world.current.machine.extraCallMs?.(name, file) ?? 0
      const run = (): Promise<unknown> =>
        inThreadPool(world, callMs(world) + extraMs, () => call(world, file, ...rest))
      const { current } = world
      const hung = current.machine.hungDirectory
      if (hung === null || !file.startsWith(hung.prefix)) return run()
      return new Promise((resolve) => {
        hung.waiting.push(() => world.scheduler.after(0, current, () => resolve(run())))
      })
    })
  }
}

/** The engine uses descriptors only for key files and databases. An `OpenFile` stands in for the number. */
function installDescriptors(): void {
  const releases = new WeakMap<OpenFile, () => void>()
  replaceSync('openSync', (world, name, flags?: string) => {
    const file = open(world, name, flags)
    releases.set(file, world.current.hold(name))
    return file
  })
  const descriptorCalls: Record<string, (file: OpenFile, ...rest: never[]) => unknown> = {
    closeSync: (file) => releases.get(file)?.(),
    fdatasync: (file, done: (error: unknown) => void) => {
      const world = currentWorld()!
      inThreadPool(world, syncMs(world), () => file.sync()).then(() => done(null), done)
    },
    fstatSync: (file) => statsOf(file.inode),
    fsyncSync: (file) => file.sync(),
    read: readLater,
    readSync: (file, target: Buffer, offset: number, length: number, position: number) =>
      file.read(position, length).copy(target, offset),
    readFileSync: (file) => file.read(),
    writeSync: (file, data: Data, offset?: number, length?: number, position?: number) =>
      file.write(position ?? file.size, Buffer.from(data).subarray(offset).subarray(0, length)),
  }
  for (const [name, call] of Object.entries(descriptorCalls)) {
    const original = Reflect.get(fs, name) as (...given: unknown[]) => unknown
    replace(fs, name, (_, file: unknown, ...rest: never[]) =>
      file instanceof OpenFile ? call(file, ...rest) : original(file, ...rest),
    )
  }
}

type ReadCallback = (error: unknown, byteCount?: number, target?: Buffer) => void

function readLater(
  file: OpenFile,
  ...[target, offset, length, position, done]: [Buffer, number, number, number, ReadCallback]
): void {
  const world = currentWorld()!
  const read = (): number => file.read(position, length).copy(target, offset)
  inThreadPool(world, callMs(world), read).then((byteCount) => done(null, byteCount, target), done)
}

function replaceSync(name: string, call: Call): void {
  const original = Reflect.get(fs, name) as (...given: unknown[]) => unknown
  replace(fs, name, (world, file: string, ...rest: never[]) =>
    isReal(file) ? original(file, ...rest) : call(world, file, ...rest),
  )
}

function notSimulated(name: string, file: string): never {
  throw new Error(`${name}(${file}) is not simulated`)
}

const isReal = (file: unknown): boolean =>
  typeof file !== 'string' ||
  file.startsWith(`${packageRoot}/`) ||
  file.startsWith(realScratchPrefix)

const callMs = (world: World): number => world.between(0.02, 0.2)

/** How long a sync takes. */
export const syncMs = (world: World): number =>
  world.between(0.3, world.syncMsMax + world.current.machine.disk.extraSyncMs)

/** The methods of a real `FileHandle` that the engine uses. It only writes at the end of a file. */
class FileHandle {
  readonly #world: World
  readonly #file: OpenFile
  readonly #release: () => void

  static readonly open = (world: World, file: string, flags?: string): FileHandle =>
    new FileHandle(world, open(world, file, flags), world.current.hold(file))

  constructor(world: World, file: OpenFile, release: () => void) {
    this.#world = world
    this.#file = file
    this.#release = release
  }

  readonly write = (data: Data): Promise<void> => this.#run(() => append(this.#file, data))
  readonly writeFile = this.write
  readonly appendFile = this.write
  readonly read = (buffer: Buffer, start: number, count: number, position: number) =>
    this.#run(() => ({ buffer, bytesRead: this.#file.read(position, count).copy(buffer, start) }))
  readonly truncate = (size: number): Promise<void> => this.#run(() => this.#file.resize(size))
  readonly stat = (): Promise<object> => this.#run(() => statsOf(this.#file.inode))
  readonly sync = (): Promise<void> => this.#run(() => this.#file.sync(), syncMs)
  readonly datasync = this.sync
  readonly close = (): Promise<void> => this.#run(this.#release);

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #run<Result>(call: () => Result, durationMs = callMs): Promise<Result> {
    return inThreadPool(this.#world, durationMs(this.#world), call)
  }
}

function append(file: OpenFile, data: Data): void {
  if (data.length > 0) file.write(file.size, typeof data === 'string' ? Buffer.from(data) : data)
}

function exists(world: World, file: string): boolean {
  try {
    return find(world, file) !== undefined
  } catch {
    return false
  }
}

const statsOf = (inode: Inode): object => ({
  ino: inode.number,
  size: inode instanceof File ? inode.size : 0,
  isFile: () => inode instanceof File,
  isDirectory: () => inode instanceof Directory,
})

/** Only a directory tells its disk, because the statistics of an open file must equal those of its path. */
function statsAt(world: World, file: string): object {
  const inode = stat(world, file)
  const dev = inode instanceof Directory ? world.locate(file).disk.root.number : undefined
  return { ...statsOf(inode), dev }
}

function readDirectory(world: World, directory: string, options: Options = {}): unknown[] {
  const below = (parent: string): [string, Inode][] =>
    list(world, path.join(directory, parent)).flatMap(([name, inode]): [string, Inode][] => {
      const relative = path.join(parent, name)
      const descends = options.recursive === true && inode instanceof Directory
      return [[relative, inode], ...(descends ? below(relative) : [])]
    })
  return below('').map(([name, inode]) =>
    options.withFileTypes === true ? { name, ...statsOf(inode) } : name,
  )
}

function makeAll(world: World, directory: string): void {
  if (find(world, directory) instanceof Directory) return
  makeAll(world, path.dirname(directory))
  try {
    mkdir(world, directory)
  } catch (error) {
    // Node.js looks for the directory after an unexpected error, and reports that it is missing.
    const isFull = isSystemError(error) && error.code === 'ENOSPC'
    throw isFull ? systemError('ENOENT', 'mkdir', directory) : error
  }
}

function copyAll(world: World, from: string, to: string): void {
  if (stat(world, from) instanceof File) {
    append(open(world, to, 'w'), open(world, from).read())
    return
  }
  makeAll(world, to)
  for (const [name] of list(world, from)) copyAll(world, path.join(from, name), path.join(to, name))
}

function removeAll(world: World, file: string, options: Options = {}): void {
  const inode = find(world, file)
  if (inode === undefined && options.force === true) return
  if (inode instanceof Directory) {
    if (options.recursive !== true) throw systemError('EISDIR', 'rm', file)
    for (const [name] of list(world, file)) removeAll(world, path.join(file, name), options)
  }
  remove(world, file)
}

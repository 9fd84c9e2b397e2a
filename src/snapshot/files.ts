/** The one way of this room to the disk. Every call that changes something is durable when it resolves, so that a crash between
 *  two of them is the only kind there is. Tests put a disk that fails in its place. */
import { mkdir, open, readdir, readFile, rm } from 'node:fs/promises'
import { dirname } from 'node:path'

import { adopt } from '../os/lent-bytes.js'
import type { Ownership } from '../os/lent-bytes.js'
import { makeDirectories, renameWhenFree, replaceFile, syncDirectory } from '../os/replace-file.js'

export interface Files {
  /** Null when there is no such file. */
  read(path: string, ownership?: Ownership): Promise<Buffer | null>
  /** Names in a directory, sorted; empty when there is none. */
  list(path: string): Promise<readonly string[]>
  /** Makes a directory, in one that is there; one that exists stays. */
  makeDirectory(path: string): Promise<void>
  /** Writes a file whose name becomes durable with `settle` of its directory. */
  write(path: string, bytes: Uint8Array): Promise<void>
  /** Makes the names in a directory durable, or the bytes of a file that another process wrote. */
  settle(path: string): Promise<void>
  /** Puts a file in the place of another: after a crash there is the old one or the new one, whole. */
  replace(path: string, text: string): Promise<void>
  append(path: string, text: string): Promise<void>
  /** Both in the same file system. */
  move(from: string, to: string): Promise<void>
  /** A file or a directory with all that is in it; absent ones are no error. */
  remove(path: string): Promise<void>
}

export const diskFiles: Files = {
  async read(path, ownership) {
    const bytes = await unlessMissing(readFile(path), null)
    if (bytes !== null && ownership === 'borrow') adopt(bytes)
    return bytes
  },
  list: async (path) => (await unlessMissing(readdir(path), [])).sort(),
  async makeDirectory(path) {
    // With the option `recursive`, Node.js reports a full disk as ENOENT.
    await mkdir(path, 0o700).catch(() => makeDirectories(path))
    await syncDirectory(dirname(path))
  },
  write: (path, bytes) => writeAndSync(path, 'w', bytes),
  settle: syncDirectory,
  replace: replaceFile,
  async append(path, text) {
    await writeAndSync(path, 'a', text)
    await syncDirectory(dirname(path))
  },
  async move(from, to) {
    await renameWhenFree(from, to)
    await syncDirectory(dirname(to))
    if (dirname(from) !== dirname(to)) await syncDirectory(dirname(from))
  },
  async remove(path) {
    await rm(path, { recursive: true, force: true })
    await unlessMissing(syncDirectory(dirname(path)), undefined)
  },
}

async function writeAndSync(
  path: string,
  flags: 'w' | 'a',
  bytes: Uint8Array | string,
): Promise<void> {
  const file = await open(path, flags, 0o600)
  try {
    await file.writeFile(bytes)
    await file.datasync()
  } finally {
    await file.close()
  }
}

export async function unlessMissing<Value>(work: Promise<Value>, otherwise: Value): Promise<Value> {
  try {
    return await work
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return otherwise
    throw error
  }
}

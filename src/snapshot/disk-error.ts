import { ClustorError, isError } from '../base/errors.js'
import { isNoSpaceError } from '../os/no-space.js'
import type { Files } from './files.js'

/** Gives the failure of a system call its code, ERR_DISK_FULL or ERR_IO; anything else stays as it is. */
export function withDiskCode(error: unknown): unknown {
  if (!isError(error) || !('syscall' in error)) return error
  const { code: errno, syscall, path, message } = error as NodeJS.ErrnoException
  const code = isNoSpaceError(error) ? 'ERR_DISK_FULL' : 'ERR_IO'
  return new ClustorError(code, message, { cause: error, fields: { errno, syscall, path } })
}

/** Frees a little space. @returns false when there is nothing left to free. */
export type FreeSome = () => Promise<boolean>

/** Repeats a call that finds the disk full, for as long as space can be freed. That is done in small steps and only on demand: a
 *  log that waits for a segment would take any larger space before the snapshot that lets it be cut. */
export async function makingRoom(call: () => Promise<void>, freeSome: FreeSome): Promise<void> {
  for (;;) {
    try {
      await call()
      return
    } catch (error) {
      if (!isNoSpaceError(error) || !(await freeSome())) throw error
    }
  }
}

/** The same for every call of `files` that can be repeated; an append cannot. */
export const filesMakingRoom = (files: Files, freeSome: FreeSome): Files => ({
  read: (path) => files.read(path),
  list: (path) => files.list(path),
  settle: (directory) => files.settle(directory),
  append: (path, text) => files.append(path, text),
  move: (from, to) => files.move(from, to),
  remove: (path) => files.remove(path),
  makeDirectory: (path) => makingRoom(() => files.makeDirectory(path), freeSome),
  write: (path, bytes) => makingRoom(() => files.write(path, bytes), freeSome),
  replace: (path, text) => makingRoom(() => files.replace(path, text), freeSome),
})

import { accessSync, constants, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'

import { ClustorError } from '../base/errors.js'

/** tmpfs and ramfs, as statfs(2) of Linux numbers them. */
const memoryFileSystems = [0x01021994, 0x858458f6]

/** Like `os.tmpdir()`, for temporary logs and nodes. A log is refused on a file system in memory, which `/tmp` often is.
 *  @returns the first of `os.tmpdir()`, `/var/tmp` and `/tmp` that is writable and on a disk, or else `os.tmpdir()`.
 *  @throws ERR_UNSAFE_FILE_SYSTEM if none is on a disk and `required` is set. */
export function diskTmpdir(options: { readonly required?: boolean } = {}): string {
  const candidates = [...new Set([tmpdir(), '/var/tmp', '/tmp'])]
  const found = candidates.find(isWritableDisk)
  if (found === undefined && options.required === true) {
    const message = `no temporary directory is writable and on a disk (tried ${candidates.join(', ')}): set TMPDIR to a directory on a local disk`
    throw new ClustorError('ERR_UNSAFE_FILE_SYSTEM', message)
  }
  return found ?? tmpdir()
}

/** Whether a directory is on a tmpfs or ramfs. */
export const isInMemory = (directory: string): boolean =>
  memoryFileSystems.includes(statfsSync(directory).type)

function isWritableDisk(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK)
    return !isInMemory(directory)
  } catch {
    return false
  }
}

import { accessSync, constants, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'

import { ClustorError } from '../base/errors.js'

/** The file systems on which a log needs `unsafeFileSystem`, as statfs(2) of Linux numbers them. A test compares them with
 *  native/os/file_system.cc, which has their names. */
export const unsafeFileSystems = {
  memory: [0x01021994, 0x858458f6, 0x958458f6],
  network: [
    0x6969, 0x517b, 0xff534d42, 0xfe534d42, 0x01021997, 0x00c36400, 0x0bd00bd0, 0x47504653,
    0x5346414f, 0x6b414653, 0x73757245, 0x19830326, 0xaad7aaea, 0x20030528, 0x786f4256, 0xbacbacbc,
  ],
  fuse: [0x65735546],
}

type UnsafeKind = keyof typeof unsafeFileSystems

/** Like `os.tmpdir()`, for temporary logs and nodes. A log is refused on a file system in memory, which `/tmp` often is.
 *  @returns the first of `os.tmpdir()`, `/var/tmp` and `/tmp` that is writable and on a disk, or else `os.tmpdir()`. A local disk
 *  is preferred to a network or FUSE file system.
 *  @throws ERR_UNSAFE_FILE_SYSTEM if none is on a disk and `required` is set. */
export function diskTmpdir(options: { readonly required?: boolean } = {}): string {
  const candidates = [...new Set([tmpdir(), '/var/tmp', '/tmp'])]
  const found =
    candidates.find((each) => isWritableOn(each, ['local'])) ??
    candidates.find((each) => isWritableOn(each, ['network', 'fuse']))
  if (found === undefined && options.required === true) {
    const message = `no temporary directory is writable and on a disk (tried ${candidates.join(', ')}): set TMPDIR to a directory on a local disk`
    throw new ClustorError('ERR_UNSAFE_FILE_SYSTEM', message)
  }
  return found ?? tmpdir()
}

/** The kind of file system that an existing directory is on. */
export function fileSystemKindOf(directory: string): UnsafeKind | 'local' {
  const { type } = statfsSync(directory)
  const kinds = Object.keys(unsafeFileSystems) as UnsafeKind[]
  return kinds.find((kind) => unsafeFileSystems[kind].includes(type)) ?? 'local'
}

function isWritableOn(directory: string, kinds: readonly (UnsafeKind | 'local')[]): boolean {
  try {
    accessSync(directory, constants.W_OK)
    return kinds.includes(fileSystemKindOf(directory))
  } catch {
    return false
  }
}

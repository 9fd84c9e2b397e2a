/** File calls for a directory that may never answer. A call that hangs on libuv's pool takes one of its four threads from the whole
 *  program, and the process cannot exit before it returns. So the addon runs each on a thread of its own. */
import { readdir, readFile, rename, rmdir, stat, unlink } from 'node:fs/promises'
import { constants } from 'node:os'

import { loadAddon } from '../../native/addon.js'
import type { FileCallResults, NativeAddon } from '../../native/addon.js'
import { makeDirectories, syncDirectory } from '../../os/replace-file.js'
import { diskFiles } from '../files.js'

/** @throws errors with the codes of `node:fs`. */
export type CallFiles = <Name extends keyof FileCallResults>(
  name: Name,
  paths: readonly string[],
  bytes?: Uint8Array,
) => Promise<FileCallResults[Name]>

type PooledCalls = {
  readonly [Name in keyof FileCallResults]: (
    path: string,
    more: { readonly paths: readonly string[]; readonly bytes: Uint8Array },
  ) => Promise<FileCallResults[Name]>
}

const pooledCalls: PooledCalls = {
  write: (path, { bytes }) => diskFiles.write(path, bytes),
  read: (path) => readFile(path),
  async list(path) {
    const entries = await readdir(path, { withFileTypes: true })
    return {
      files: entries.filter((entry) => entry.isFile()).map(({ name }) => name),
      directories: entries.filter((entry) => entry.isDirectory()).map(({ name }) => name),
    }
  },
  measure: (_, { paths }) =>
    Promise.all(paths.map(async (path) => (await stat(path).catch(() => null))?.size ?? -1)),
  makeDirectories: (path) => makeDirectories(path),
  rename: (from, { paths: [, to = ''] }) => rename(from, to),
  syncDirectory: (path) => syncDirectory(path),
  remove: (path) => unlink(path),
  removeDirectory: (path) => rmdir(path),
}

/** The same calls through `node:fs`. A backup can be listed and copied on a machine that has no addon. */
export const callOnPool: CallFiles = (name, paths, bytes = new Uint8Array(0)) =>
  pooledCalls[name](paths[0] ?? '', { paths, bytes })

let addon: NativeAddon | null | undefined

/** @param abandoned once it is aborted, the calls no longer keep the process alive. */
export function fileCallsUntil(abandoned: AbortSignal): CallFiles {
  if (addon === undefined) addon = loadIfPresent()
  const native = addon
  if (native === null) return callOnPool
  return async (name, paths, bytes) => {
    const { result, release } = native.callFiles(name, paths, bytes)
    if (abandoned.aborted) release()
    abandoned.addEventListener('abort', release)
    try {
      return await result
    } catch (error) {
      const failure = error as NodeJS.ErrnoException
      // Some network volumes of macOS have only the weaker sync, which Node.js then uses.
      if (failure.syscall === 'F_FULLFSYNC' && failure.errno === constants.errno.ENOTSUP)
        return await callOnPool(name, paths, bytes)
      throw withSystemCode(failure)
    } finally {
      abandoned.removeEventListener('abort', release)
    }
  }
}

function loadIfPresent(): NativeAddon | null {
  try {
    return loadAddon()
  } catch {
    return null
  }
}

/** The addon's errors have a code of the log, and a positive `errno`. */
function withSystemCode(error: NodeJS.ErrnoException): NodeJS.ErrnoException {
  const [code] = Object.entries(constants.errno).find(([, errno]) => errno === error.errno) ?? []
  if (code === undefined) return error
  return Object.assign(error, { code, errno: -Number(error.errno) })
}

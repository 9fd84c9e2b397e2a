import { closeSync, fsyncSync, openSync, renameSync, writeFileSync } from 'node:fs'
import { mkdir, open, rename, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'

const isWindows = process.platform === 'win32'
const renameAttemptsMax = 40
const renameRetryMs = 50

/** The newest unfinished replacement of each path. */
const replacements = new Map<string, Promise<void>>()
let avoidsThreadPool = false

/** From now on, `replaceFile` blocks this thread instead of using libuv's pool. For a node whose application can fill that pool
 *  with calls that wait for the node: it must store a returning peer before that peer counts towards a majority. */
export function replaceFilesWithoutThreadPool(): void {
  avoidsThreadPool = true
}

/** Puts a small file in the place of another, durably: after a crash there is the old one or the new one, whole. Calls for one
 *  path take effect in their order. @throws what the file system says. */
export async function replaceFile(path: string, text: string, mode = 0o600): Promise<void> {
  const replace = (): Promise<void> =>
    (avoidsThreadPool ? writeAndRenameBlocking : writeAndRename)(path, text, mode)
  const replaced = replacements.get(path)?.then(replace, replace) ?? replace()
  replacements.set(path, replaced)
  try {
    await replaced
  } finally {
    if (replacements.get(path) === replaced) replacements.delete(path)
  }
}

async function writeAndRename(path: string, text: string, mode: number): Promise<void> {
  const beside = `${path}.next`
  const file = await open(beside, 'w', mode)
  try {
    await file.writeFile(text)
    await file.sync()
  } finally {
    await file.close()
  }
  await renameWhenFree(beside, path)
  await syncDirectory(dirname(path))
}

async function writeAndRenameBlocking(path: string, text: string, mode: number): Promise<void> {
  const beside = `${path}.next`
  syncAndClose(openSync(beside, 'w', mode), text)
  await renameWhenFree(beside, path, () => {
    renameSync(beside, path)
    return Promise.resolve()
  })
  syncAndClose(openSync(dirname(path), syncOpenFlags))
}

function syncAndClose(descriptor: number, text?: string): void {
  try {
    if (text !== undefined) writeFileSync(descriptor, text)
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

/** Renames. Windows refuses while a reader or a virus scanner has one of the files open, so there it is retried for two seconds. */
export async function renameWhenFree(
  from: string,
  to: string,
  move: (from: string, to: string) => Promise<unknown> = rename,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await move(from, to)
      return
    } catch (error) {
      if (!isRefusedByWindows(error) || attempt === renameAttemptsMax) throw error
    }
    await delay(renameRetryMs)
  }
}

const isRefusedByWindows = (error: unknown): boolean =>
  isWindows && ['EPERM', 'EACCES', 'EBUSY'].includes((error as NodeJS.ErrnoException).code ?? '')

/** How to open a directory or a file in order to sync it: Windows flushes only through a handle that may write. */
export const syncOpenFlags = isWindows ? 'r+' : 'r'

/** Makes names in a directory durable. */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, syncOpenFlags)
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}

/** Makes a directory and those above it that are missing, for the owner alone, each durable in its parent. */
export async function makeDirectories(directory: string): Promise<void> {
  const parent = dirname(directory)
  // Below a file system that takes no directories, such as /proc, mkdir's option `recursive` tries forever.
  if (parent === directory || (await isDirectory(directory))) return
  await makeDirectories(parent)
  await mkdir(directory, 0o700).catch(async (error: unknown) => {
    // Another process may have made it meanwhile.
    if (!(await isDirectory(directory))) throw error
  })
  await syncDirectory(parent).catch((error: unknown) => {
    // Users of Windows may create directories in the root of a drive, but may not open the root for writing.
    if (!isRefusedByWindows(error)) throw error
  })
}

const isDirectory = async (path: string): Promise<boolean> =>
  (await stat(path).catch(() => null))?.isDirectory() ?? false

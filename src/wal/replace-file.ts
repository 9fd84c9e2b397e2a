import { mkdir, open, rename, stat } from 'node:fs/promises'
import { dirname } from 'node:path'

/** Puts a small file in the place of another, durably: after a crash there is the old one or the new one, whole. One call for a
 *  path at a time. @throws what the file system says. */
export async function replaceFile(path: string, text: string, mode = 0o600): Promise<void> {
  const beside = `${path}.next`
  const file = await open(beside, 'w', mode)
  try {
    await file.writeFile(text)
    await file.sync()
  } finally {
    await file.close()
  }
  await rename(beside, path)
  await syncDirectory(dirname(path))
}

/** Makes names in a directory durable. */
export async function syncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return
  const directory = await open(path, 'r')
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
  await syncDirectory(parent)
}

const isDirectory = async (path: string): Promise<boolean> =>
  (await stat(path).catch(() => null))?.isDirectory() ?? false

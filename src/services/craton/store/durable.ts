import { closeSync, fsyncSync, openSync, renameSync, writeFileSync } from 'node:fs'
import { open, readdir } from 'node:fs/promises'
import path from 'node:path'

/** Syncs that wait together share a commit of the file system's journal. */
const syncsAtOnce = 64

/** Replaces a file that only its owner reads. After a power failure there is the old one or the new one. */
export function writeDurably(file: string, text: string): void {
  writeFileSync(`${file}.part`, text, { mode: 0o600 })
  renameDurably(`${file}.part`, file)
}

export function renameDurably(from: string, to: string): void {
  syncPath(from)
  renameSync(from, to)
  syncPath(path.dirname(to))
}

/** Syncs a file, or the names in a directory. */
export function syncPath(name: string): void {
  const descriptor = openSync(name, 'r')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

/** Syncs a directory and everything below it. */
export async function syncTree(directory: string): Promise<void> {
  const names = ['.', ...(await readdir(directory, { recursive: true }))]
  await syncPaths(names.map((name) => path.join(directory, name)))
}

export async function syncPaths(paths: readonly string[]): Promise<void> {
  const sync = async (name: string): Promise<void> => {
    const handle = await open(name)
    await handle.sync().finally(() => handle.close())
  }
  for (let at = 0; at < paths.length; at += syncsAtOnce)
    await Promise.all(paths.slice(at, at + syncsAtOnce).map(sync))
}

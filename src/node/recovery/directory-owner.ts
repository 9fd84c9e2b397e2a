/** Keeps a data directory usable by the service's user when root runs an offline command on it. */
import { existsSync } from 'node:fs'
import { lchown, lstat, readdir, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'

import { withVolumes } from '../common/volumes.js'

interface Owner {
  readonly uid: number
  readonly gid: number
}

/** Runs `work`, then gives the files that it wrote as root the user and group of `directory`, also if it fails. A directory that does
 *  not exist yet takes those of its nearest existing parent. Does nothing more unless the process runs as root.
 *  @param directory a data directory, or that of one partition. Its logs and snapshots on other volumes are included.
 *  @throws what `work` throws; what the file system says. */
export async function withDirectoryOwner<Result>(
  directory: string,
  work: () => Promise<Result>,
): Promise<Result> {
  if (process.geteuid?.() !== 0) return await work()
  let top = resolve(directory)
  while (!existsSync(top) && !existsSync(dirname(top))) top = dirname(top)
  const owner = await stat(existsSync(top) ? top : dirname(top))
  if (owner.uid === 0) return await work()
  const foreign = await foreignEntries(top)
  try {
    return await work()
  } finally {
    if (existsSync(top)) await handOver(await realpath(top), owner, foreign)
    for (const volume of await volumesOf(directory, owner)) await handOver(volume, owner, [])
  }
}

/** Root's entries of a data directory that no offline command writes, such as a key file or `lost+found`. */
async function foreignEntries(directory: string): Promise<readonly string[]> {
  if (!existsSync(directory) || isPartition(directory)) return []
  const foreign: string[] = []
  for (const name of await readdir(directory)) {
    const path = join(directory, name)
    // An earlier run may have been killed before it handed these over.
    const isOwn =
      isPartition(path) || /^(damaged-\d+|restored\.json|node\.(copy\.)?json)$/.test(name)
    if (!isOwn && (await lstat(path)).uid === 0) foreign.push(name)
  }
  return foreign
}

const isPartition = (directory: string): boolean =>
  ['identity.json', 'incoming'].some((name) => existsSync(join(directory, name)))

/** The owner can write the file that names a volume, so only volumes that it owns already count. */
async function volumesOf(directory: string, { uid }: Owner): Promise<readonly string[]> {
  const volumes: string[] = []
  for (const each of (await withVolumes(directory)).slice(0, -1)) {
    if (existsSync(each) && (await lstat(each)).uid === uid) volumes.push(each)
  }
  return volumes
}

/** Follows no symbolic link, and leaves hard links alone: either may lead out of the directory. */
async function handOver(path: string, owner: Owner, skipped: readonly string[]): Promise<void> {
  const found = await lstat(path).catch((error: unknown) => {
    // The node of another partition in this directory may be running.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  })
  if (found === null) return
  if (found.isDirectory()) {
    const children = (await readdir(path)).map((name) => join(path, name))
    for (const child of children) {
      if (!skipped.includes(basename(child))) await handOver(child, owner, [])
    }
  }
  if (found.uid === 0 && (found.isDirectory() || found.nlink === 1)) {
    await lchown(path, owner.uid, owner.gid)
  }
}

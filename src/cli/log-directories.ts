import { readdir } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { ClustorError } from '../base/errors.js'

/** How far below a node's data directory its partitions may lie. */
const depthMax = 2

/** What a node holds no more; who wants to look at it names it. */
const isPutAside = /^(trash|(damaged|restoring)-.*)$/
/** At the root of a volume; only root may read it. */
const fileSystemsOwn = 'lost+found'

/** The logs in a directory: itself, when it is the directory of a partition, else the partitions of a node below it.
 *  @throws ERR_INVALID_ARGUMENT when there is none; what the file system says when it cannot be read. */
export async function findLogDirectories(directory: string): Promise<string[]> {
  const found = await search(directory, depthMax)
  if (found.length > 0) return found.sort()
  throw new ClustorError(
    'ERR_INVALID_ARGUMENT',
    `${directory} holds no log: neither it nor a directory below it has an identity.json`,
    { fields: { path: directory } },
  )
}

/** The same without the node's own partitions, such as `_control`, unless the directory is that of one. */
export async function findUserLogDirectories(directory: string): Promise<string[]> {
  const found = await findLogDirectories(directory)
  const ofUser = found.filter((each) => each === directory || !basename(each).startsWith('_'))
  return ofUser.length > 0 ? ofUser : found
}

async function search(directory: string, depth: number): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true })
  if (entries.some(({ name }) => name === 'identity.json') && (await hasLog(directory))) {
    return [directory]
  }
  if (depth === 0) return []
  const below = entries.filter(
    (entry) => entry.isDirectory() && entry.name !== fileSystemsOwn && !isPutAside.test(entry.name),
  )
  const found = await Promise.all(below.map(({ name }) => search(join(directory, name), depth - 1)))
  return found.flat()
}

// A node's own directory may have an identity too; a log also has segments, or a file that says where they are.
async function hasLog(directory: string): Promise<boolean> {
  const names = await readdir(directory)
  return names.some((name) => name === 'current.json' || /^wal(-\d+)?$/.test(name))
}

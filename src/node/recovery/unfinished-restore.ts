/** While a restore runs, `restored.json` names the partitions being written instead of describing a cluster. A node refuses such a file,
 *  so an interrupted restore cannot start as a cluster that lacks partitions. */
import path from 'node:path'

import { diskFiles } from '../../snapshot/files.js'
import { writeRestoredCluster } from '../members/restored-cluster.js'
import type { RestoredCluster } from '../members/restored-cluster.js'

interface UnfinishedRestore {
  readonly restoring: readonly string[]
  /** What earlier, complete restores had put into the directory. */
  readonly before: RestoredCluster | null
}

const pathIn = (dataDir: string): string => path.join(dataDir, 'restored.json')

export const markUnfinished = (dataDir: string, restore: UnfinishedRestore): Promise<void> =>
  diskFiles.replace(pathIn(dataDir), `${JSON.stringify({ format: 1, ...restore }, null, 2)}\n`)

/** Removes what an interrupted restore has written, if there was one. */
export async function discardUnfinished(dataDir: string): Promise<void> {
  const found = await readUnfinished(dataDir)
  if (found === null) return
  for (const name of await diskFiles.list(dataDir)) {
    const partition = name.replace(/^\.restoring-/, '')
    if (found.restoring.includes(partition)) await diskFiles.remove(path.join(dataDir, name))
  }
  if (found.before === null) await diskFiles.remove(pathIn(dataDir))
  else await writeRestoredCluster(dataDir, found.before)
}

async function readUnfinished(dataDir: string): Promise<UnfinishedRestore | null> {
  const bytes = await diskFiles.read(pathIn(dataDir))
  try {
    const found = JSON.parse(bytes?.toString() ?? '{}') as Partial<UnfinishedRestore>
    const { restoring, before = null } = found
    return Array.isArray(restoring) ? { restoring, before } : null
  } catch {
    // `readRestoredCluster` reports a malformed file.
    return null
  }
}

/** The states that were set aside after they had lost a dispute. Each has the file `outvoted.txt`, which says why. */
import path from 'node:path'

import { diskFiles } from '../../snapshot/files.js'
import { listAside, listCopiesIn, outvotedFileName, removeCopies } from '../replicas/copies.js'

export interface OutvotedCopy {
  readonly partition: string
  /** The directory `damaged-<ms>`. */
  readonly directory: string
  readonly cause: string
}

/** Oldest first. */
export async function listOutvotedCopies(dataDir: string): Promise<OutvotedCopy[]> {
  const copies: OutvotedCopy[] = []
  for (const directory of (await listAside(dataDir)).sort()) {
    for (const partition of await listCopiesIn(directory)) {
      const cause = await diskFiles.read(path.join(directory, partition, outvotedFileName))
      if (cause !== null) copies.push({ partition, directory, cause: cause.toString() })
    }
  }
  return copies
}

/** Before another one is set aside, only the first stays, so that repeated disputes cannot fill the disk. */
export async function pruneOutvotedCopies(dataDir: string, partition: string): Promise<void> {
  const earlier = (await listOutvotedCopies(dataDir)).filter((each) => each.partition === partition)
  for (const { directory } of earlier.slice(1)) {
    const isShared = (await diskFiles.list(directory)).length > 1
    await removeCopies(isShared ? path.join(directory, partition) : directory)
  }
}

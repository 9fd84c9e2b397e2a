import { existsSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { leafHash } from '../core/tree.js'
import { AppendFile } from './append-file.js'
import { allSyncs } from './disk-errors.js'
import { scanSegment, segmentNames } from './scan.js'
import type { LogEnd } from './segments.js'
import { placeOf, positionsName, positionsBytes } from './segments.js'
import { TreeFiles, treeDirectory, treeFileBytes } from './tree-files.js'

/** Raft shares this thread. */
const recordsAtOnce = 2000

/** Whether the files that are made from the records, places and tree, hold all that the log has. */
export function areIndexesWhole(directory: string, { size }: LogEnd): boolean {
  const wanted = [
    [path.join(directory, positionsName), positionsBytes(size)] as const,
    ...treeFileBytes(size).map(
      (bytes, level) => [path.join(directory, treeDirectory, String(level)), bytes] as const,
    ),
  ]
  return wanted.every(
    ([file, bytes]) => bytes === 0 || (existsSync(file) && statSync(file).size >= bytes),
  )
}

/** Makes places and tree again from the records. */
export async function rebuildIndexes(directory: string, { size }: LogEnd): Promise<void> {
  rmSync(path.join(directory, treeDirectory), { recursive: true, force: true })
  const places = new AppendFile(path.join(directory, positionsName), 0)
  const tree = new TreeFiles(path.join(directory, treeDirectory), 0)
  const write = (): void => {
    places.write()
    tree.write()
  }
  const fill = async (): Promise<void> => {
    for (const [segment, name] of segmentNames(directory).entries()) {
      for (const { head, offset } of scanSegment(directory, name)) {
        if (tree.size === size) return
        places.append(placeOf(segment, offset))
        tree.append(leafHash(head).toString('base64'))
        if (tree.size % recordsAtOnce !== 0) continue
        write()
        await setImmediate()
      }
    }
  }
  try {
    await fill()
    write()
    await allSyncs([places.sync(), tree.sync()])
  } catch (error) {
    // After a failed sync the files have their full size, and the next start would trust them.
    rmSync(places.path, { force: true })
    throw error
  } finally {
    places.close()
    tree.close()
  }
}

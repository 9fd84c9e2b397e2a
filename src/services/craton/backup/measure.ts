import { createHash } from 'node:crypto'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import { GrowingTree } from '../core/growing-tree.js'
import { textHash } from '../core/record.js'
import { leafHash } from '../core/tree.js'
import { scanSegment, segmentNames } from '../store/scan.js'
import { segmentName } from '../store/segments.js'
import { readTree, treeDirectory } from '../store/tree-files.js'
import { verifyLog } from '../store/verify.js'
import type { BackupSegment } from './manifest.js'

/** A log up to a record: its segments, the last one cut, and its root. */
export interface MeasuredLog {
  readonly segments: readonly BackupSegment[]
  readonly root: string
}

/** Reads the first `size` records. @throws log_damaged when there are fewer. */
export function measureLog(logDirectory: string, size: number): MeasuredLog {
  const measure = new Measure()
  const segments: BackupSegment[] = []
  while (measure.size < size) {
    // The node may have sealed its current segment since the last one was read.
    const name = segmentNames(logDirectory)[segments.length]
    if (name === undefined) break
    segments.push(measure.segment(logDirectory, name, size))
  }
  if (measure.size < size) {
    throw new CratonError('log_damaged', `the log has ${measure.size} records, not ${size}`)
  }
  return { segments, root: measure.root }
}

/** Compares the root over the records that were read with that of the node's tree. @throws log_damaged. */
export async function requireRoot(
  dataDirectory: string,
  size: number,
  root: string,
): Promise<void> {
  const log = path.join(dataDirectory, 'log')
  const tree = await readTree(path.join(log, treeDirectory), size)
  if (tree.root().toString('base64') === root) return
  const position = verifyLog(dataDirectory).firstBad?.position
  const place = position === undefined ? '' : ` at position ${position}`
  throw new CratonError(
    'log_damaged',
    `the records in ${log} do not match their tree${place}; run craton-admin log repair`,
    position === undefined ? {} : { position: String(position) },
  )
}

/** Reads segments in their order, and hashes them. */
export class Measure {
  readonly #tree: GrowingTree
  #segments: number

  /** @param tree over the records of the first `segmentCount` segments, which are not read. */
  constructor(tree = new GrowingTree(), segmentCount = 0) {
    this.#tree = tree
    this.#segments = segmentCount
  }

  get size(): number {
    return this.#tree.size
  }

  get root(): string {
    return this.#tree.root().toString('base64')
  }

  /** Reads the next segment, up to record `sizeMax` of the log. */
  segment(logDirectory: string, file: string, sizeMax = Infinity): BackupSegment {
    const hash = createHash('sha256')
    let bytes = 0
    for (const { head, stored } of scanSegment(logDirectory, file)) {
      if (this.#tree.size === sizeMax) break
      if (!head.includes(`"stored":"${textHash(stored)}"`)) {
        throw new CratonError(
          'log_damaged',
          `the record at position ${this.size} in ${path.join(logDirectory, file)} is damaged`,
          { position: String(this.size) },
        )
      }
      this.#tree.add(leafHash(head))
      hash.update(head).update('\n').update(stored).update('\n')
      bytes += head.length + stored.length + 2
    }
    const name = segmentName(this.#segments)
    this.#segments += 1
    return { name, bytes, sha256: hash.digest('hex') }
  }
}

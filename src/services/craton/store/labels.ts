import { CratonError } from '../core/errors.js'
import { Recent } from '../core/recent.js'
import type { RecordLabel } from '../core/record.js'
import { parseHead } from '../core/record.js'
import { leafHash } from '../core/tree.js'
import type { RawRecord } from './segments.js'

interface LabelledLog {
  read(from: number, count: number, bytesMax: number): RawRecord[]
  readTile(level: number, first: number, count: number): Buffer
}

/** More than a node appends between two syncs, after which they are indexed. */
const labelsKept = 32_768
const hashBytes = 32
/** How much of the log is read and decrypted in one turn of the event loop, which Raft shares. */
export const sliceBytes = 256 * 1024

/** The labels of a log's records. Those of the newest records are in memory. */
export class Labels {
  readonly #log: LabelledLog
  readonly #recent = new Recent<number, RecordLabel>(labelsKept)

  constructor(log: LabelledLog) {
    this.#log = log
  }

  add(label: RecordLabel): RecordLabel {
    return this.#recent.set(label.position, label)
  }

  /** At least one and at most `count` labels, from a position that the log has. @throws log_damaged. */
  read(from: number, count: number): RecordLabel[] {
    const labels: RecordLabel[] = []
    while (labels.length < count) {
      const label = this.#recent.get(from + labels.length)
      if (label === undefined) break
      labels.push(label)
    }
    return labels.length > 0 ? labels : this.#load(from, count)
  }

  clear(): void {
    this.#recent.clear()
  }

  /** Heads are checked against the tree, because a wrong label in the index would outlive the repair of its record. */
  #load(from: number, count: number): RecordLabel[] {
    const records = this.#log.read(from, count, sliceBytes)
    if (records.length === 0) throw damagedRecord(from)
    const leaves = this.#log.readTile(0, from, records.length)
    return records.map(({ position, head }, order) => {
      const leaf = leaves.subarray(order * hashBytes, (order + 1) * hashBytes)
      if (!leafHash(head).equals(leaf)) throw damagedRecord(position)
      const { tenant, stream } = parseHead(head)
      return (
        this.#recent.get(position) ?? this.add({ position, tenant, stream, typeTag: undefined })
      )
    })
  }
}

export const damagedRecord = (position: number): CratonError =>
  new CratonError(
    'log_damaged',
    `the record at position ${position} is damaged; run craton-admin log repair`,
  )

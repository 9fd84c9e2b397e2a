import { Recent } from '../core/recent.js'
import type { RecordLabel } from '../core/record.js'
import { parseHead } from '../core/record.js'
import type { LogFiles } from './log-files.js'
import { sliceBytes } from './log-files.js'

/** More than a node appends between two syncs, after which they are indexed. */
const labelsKept = 32_768

/** The labels of a log's records. Those of the newest records are in memory. */
export class Labels {
  readonly #log: { readonly files: LogFiles }
  readonly #recent = new Recent<number, RecordLabel>(labelsKept)

  constructor(log: { readonly files: LogFiles }) {
    this.#log = log
  }

  add(label: RecordLabel): RecordLabel {
    return this.#recent.set(label.position, label)
  }

  /** A label that is in memory. */
  get(position: number): RecordLabel | undefined {
    return this.#recent.get(position)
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

  #load(from: number, count: number): RecordLabel[] {
    const records = this.#log.files.read(from, count, { bytesMax: sliceBytes, part: 'head' })
    return records.map(({ position, head }) => {
      const { tenant, stream } = parseHead(head)
      return (
        this.#recent.get(position) ?? this.add({ position, tenant, stream, typeTag: undefined })
      )
    })
  }
}

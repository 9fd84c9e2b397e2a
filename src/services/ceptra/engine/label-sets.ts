import type { LabelValues } from './lanes.js'
import { textBytes } from './memory.js'

/** The label values of an event, with what is the same for all events that have them. */
export class LabelSet {
  readonly values: LabelValues
  readonly bytes: number
  /** What each `Windows` has looked up for these values, by its position. */
  readonly lanes: unknown[] = []

  constructor(values: LabelValues) {
    this.values = values
    this.bytes = textBytes(values)
  }
}

/** A node of the tree has a child for each value of the next label. */
type Branch = Map<string, Branch | LabelSet>

/** The cache is outside the budget, so it is small: about a megabyte and the text of the labels. */
const bytesMax = 2 ** 20
const setBytes = 128

/** Lets recent events with the same labels share one `LabelSet`. It is only a cache: no result depends on what it holds. */
export class LabelSets {
  readonly #root: Branch = new Map()
  #bytes = 0

  of(values: LabelValues): LabelSet {
    if (this.#bytes > bytesMax) {
      this.#root.clear()
      this.#bytes = 0
    }
    let branch = this.#root
    for (let position = 0; position < values.length - 1; position++) {
      const value = values[position] as string
      let next = branch.get(value) as Branch | undefined
      if (next === undefined) branch.set(value, (next = new Map()))
      branch = next
    }
    const last = values[values.length - 1] ?? ''
    let set = branch.get(last) as LabelSet | undefined
    if (set === undefined) {
      branch.set(last, (set = new LabelSet(values)))
      this.#bytes += setBytes + set.bytes
    }
    return set
  }
}

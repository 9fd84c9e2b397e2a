import type { LogIndex } from '../../base/ids.js'

/** The entries up to `index` were applied by this time of the monotonic clock. */
interface Mark {
  readonly index: LogIndex
  readonly atMs: number
}

/** Beyond this, every second mark is dropped. */
const marksMax = 1_024

/** When a replica applied its entries. A backup that catches up after an outage dates its objects by this, since a restore to a time
 *  would otherwise leave out everything from the beginning of the outage. Followers keep it too, because one may lead by then. */
export class AppliedTimes {
  readonly #intervalMs: number
  #marks: Mark[] = []

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs
  }

  note(index: LogIndex, atMs: number): void {
    const last = this.#marks.at(-1)
    if (last !== undefined && (index === last.index || atMs < last.atMs + this.#intervalMs)) return
    if (this.#marks.length === marksMax) this.#marks = this.#marks.filter((_, at) => at % 2 === 1)
    this.#marks.push({ index, atMs })
  }

  /** The first mark at or after an entry, if that entry should have been uploaded by now. Earlier marks are forgotten. */
  overdue(index: LogIndex, nowMs: number): Mark | null {
    this.#marks = this.#marks.filter((mark) => mark.index >= index)
    const [first] = this.#marks
    return first !== undefined && nowMs - first.atMs > 2 * this.#intervalMs ? first : null
  }
}

import { performance } from 'node:perf_hooks'
import { printable } from '../../base/control-characters.js'
import type { Place } from './records.js'

const refusalsShownMax = 100
const progressIntervalMs = 2000
/** A slow feed such as `tail -f` is not a long load. */
const progressRecordsMin = 1000

/** What a user is told about a file: refused records, progress, and warnings with their counts. */
export class InputReport {
  readonly #note: (message: string) => void
  readonly #warnings = new Map<string, { count: number; last: number; readonly first: string }>()
  #shownAt = performance.now()
  #shownCount = 0
  /** Records so far, the skipped ones included. */
  recordCount = 0
  skippedCount = 0

  constructor(note: (message: string) => void) {
    this.#note = (message) => {
      note(printable(message))
    }
  }

  skip(message: string): void {
    if (++this.skippedCount <= refusalsShownMax) this.#note(message)
  }

  /** A finding counts once for each record. */
  warn({ lineNumber, position }: Place, finding: string, advice: string): void {
    const known = this.#warnings.get(finding)
    if (known === undefined) {
      const first = `(first at line ${lineNumber})${advice === '' ? '' : `; ${advice}`}`
      this.#warnings.set(finding, { count: 1, last: position, first })
    } else if (known.last !== position) {
      known.count += 1
      known.last = position
    }
  }

  /** @param share of the file that has been read; null for a pipe. */
  progress(share: number | null): void {
    const now = performance.now()
    if (now - this.#shownAt < progressIntervalMs) return
    if (share === null && this.recordCount - this.#shownCount < progressRecordsMin) return
    this.#shownAt = now
    this.#shownCount = this.recordCount
    const percent = share === null ? '' : ` (${Math.floor(share * 100)}%)`
    this.#note(`${this.recordCount} records read${percent}`)
  }

  summarize({ remarks, isComplete }: { remarks: readonly string[]; isComplete: boolean }): void {
    if (this.recordCount === 0 && isComplete) this.#note('the input has no records')
    const ofAll = `of ${this.recordCount} record${this.recordCount === 1 ? '' : 's'}`
    for (const [finding, { count, first }] of this.#warnings)
      this.#note(`${finding} in ${count} ${ofAll} ${first}`)
    for (const remark of remarks) this.#note(remark)
    const shown =
      this.skippedCount > refusalsShownMax ? `; the first ${refusalsShownMax} are listed` : ''
    if (this.skippedCount > 0) this.#note(`${this.skippedCount} ${ofAll} skipped${shown}`)
  }
}

import type { Ready, Role } from '../../raft/ready.js'
import { stepMsMin } from '../../snapshot/backup/clock-steps.js'
import type { EntryTimes } from '../../snapshot/backup/entry-times.js'
import type { IndexRange } from '../../snapshot/backup/gaps.js'

/** A leader keeps its marks until they are uploaded, up to this many. */
const marksMax = 65_536
/** A follower keeps those of its last three upload intervals, and at least this many. */
const marksMin = 512

/** When each entry was written, to the millisecond, so that a restore to a time can stop within a log object.
 *
 *  A leader notes when it commits an entry, which is before the caller gets its answer. A follower notes when it receives one,
 *  because it may hear of the commit only after it has become the leader that uploads it. A follower that lags does so after
 *  the answer, so the restore must be able to tell its marks from a leader's. */
export class WriteTimes {
  readonly #followerKeepMs: number
  /** A mark dates the entries after the previous mark, up to its index. */
  readonly #indexes: number[] = []
  readonly #timesMs: number[] = []
  /** The entry before those of the first mark. */
  #forgottenIndex = 0
  /** The last entry that this replica has got from another leader. */
  #receivedIndex = 0
  #clockOffsetMs = Date.now() - performance.now()

  constructor(lagMs: number) {
    this.#followerKeepMs = 3 * lagMs
  }

  note({ truncateFrom, entries, committed }: Ready, role: Role): void {
    if (truncateFrom !== undefined) this.#truncate(truncateFrom)
    const index = (role === 'leader' ? committed : entries)?.lastIndex ?? 0
    if (role !== 'leader' && entries !== undefined) this.#receivedIndex = index
    if (index <= this.#lastIndex) return
    const nowMs = this.#readClock()
    if (this.#timesMs.at(-1) === nowMs) this.#indexes.pop()
    else this.#timesMs.push(nowMs)
    const count = this.#indexes.push(index)
    if (count < 2 * marksMin) return
    const isOld = (this.#timesMs[marksMin] ?? nowMs) < nowMs - this.#followerKeepMs
    if (count > marksMax || (isOld && role !== 'leader')) this.#forget(marksMin)
  }

  /** The known times within a range. Those of earlier entries are forgotten. @param shiftMs is added to each. */
  take({ firstIndex, lastIndex }: IndexRange, shiftMs: number): EntryTimes {
    this.#readClock()
    this.#forget(this.#countBefore(firstIndex))
    const marks = this.#indexes.slice(0, this.#countBefore(lastIndex) + 1).map((index, at) => ({
      lastIndex: Math.min(index, lastIndex),
      timeMs: (this.#timesMs[at] ?? 0) + shiftMs,
    }))
    const receivedIndex = Math.min(this.#receivedIndex, lastIndex)
    return { firstIndex: Math.max(firstIndex, this.#forgottenIndex + 1), marks, receivedIndex }
  }

  get #lastIndex(): number {
    return this.#indexes.at(-1) ?? this.#forgottenIndex
  }

  /** Moves the marks with a step of the clock, so that they can be compared with later ones. */
  #readClock(): number {
    let nowMs = Date.now()
    let offsetMs = nowMs - performance.now()
    if (Math.abs(offsetMs - this.#clockOffsetMs) >= stepMsMin) {
      // A pause between the two readings would look like a step.
      nowMs = Date.now()
      offsetMs = nowMs - performance.now()
    }
    const stepMs = Math.round(offsetMs - this.#clockOffsetMs)
    if (Math.abs(stepMs) >= stepMsMin)
      for (const [at, timeMs] of this.#timesMs.entries()) this.#timesMs[at] = timeMs + stepMs
    this.#clockOffsetMs = offsetMs
    return nowMs
  }

  #countBefore(index: number): number {
    return this.#indexes.findLastIndex((each) => each < index) + 1
  }

  #forget(count: number): void {
    this.#forgottenIndex = this.#indexes.splice(0, count).at(-1) ?? this.#forgottenIndex
    this.#timesMs.splice(0, count)
  }

  #truncate(firstIndex: number): void {
    const count = this.#countBefore(firstIndex)
    const [timeMs] = this.#timesMs.splice(count)
    this.#indexes.length = count
    this.#forgottenIndex = Math.min(this.#forgottenIndex, firstIndex - 1)
    if (timeMs === undefined || this.#lastIndex === firstIndex - 1) return
    this.#indexes.push(firstIndex - 1)
    this.#timesMs.push(timeMs)
  }
}

/** Removes from a request the times that differ when its turn runs again after a restore. Idempotency keys depend on this file, so
 *  its output must not change. */

const milliseconds = /(?<!\d)\d{13}(?!\d)|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/g
/** Unix time, ISO 8601 without a fraction, and the date format of HTTP. */
const seconds =
  /(?<!\d)(\d{10}(?:\.\d{1,3})?)(?!\d)|(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?!\.\d)|[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT/g

const minuteMs = 60_000
/** A number that is further from the clock is taken for an id or an amount. */
const nearMs = 100 * 86_400_000
/** Appointments fall on multiples of this, and a clock rarely does. */
const roundMs = 5 * minuteMs

export class TimeMask {
  readonly #readings = new Set<number>()
  readonly #masksDerivedTimes: boolean
  #latest = 0

  /** @param masksDerivedTimes since format 5, due dates and times in seconds are masked too. */
  constructor(masksDerivedTimes: boolean) {
    this.#masksDerivedTimes = masksDerivedTimes
  }

  noteClock(at: number): void {
    this.#readings.add(at)
    this.#latest = Math.max(this.#latest, at)
  }

  apply(text: string): string {
    const masked = text.replace(milliseconds, (time) => this.#maskExact(time))
    if (!this.#masksDerivedTimes) return masked
    return masked.replace(seconds, (time, unix?: string, day?: string, hour?: string) => {
      const written = day === undefined ? time : `${day}T${hour}Z`
      return this.#mayFollowClock(unix === undefined ? Date.parse(written) : 1_000 * Number(unix))
        ? '(time)'
        : time
    })
  }

  #maskExact(time: string): string {
    const at = Number(time) || Date.parse(time)
    if (this.#readings.has(at)) return '(now)'
    const offsetMs = at - this.#latest
    return this.#masksDerivedTimes && offsetMs % minuteMs === 0 ? `(now + ${offsetMs})` : time
  }

  /** Comparing seconds with the clock is not enough: a time that the turn has copied from its message or from a response often
   *  equals the clock in the first run, and would then give another key in the second. */
  #mayFollowClock(at: number): boolean {
    if (at % roundMs !== 0) return Math.abs(at - this.#latest) < nearMs
    return [...this.#readings].some((reading) => Math.abs(at - reading) < 1_000)
  }
}

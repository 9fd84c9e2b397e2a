/** Removes from a request the times that differ when its turn runs again after a restore. Idempotency keys depend on this file, so
 *  its output must not change. */
import type { TimeRules } from '../state/journal.js'

const milliseconds = /(?<!\d)\d{13}(?!\d)|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z/g
/** Unix time, ISO 8601 without a fraction, and the date format of HTTP. */
const seconds =
  /(?<!\d)(\d{10}(?:\.\d{1,3})?)(?!\d)|(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?!\.\d)|[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d GMT/g

/** The same forms with a colon, as a URL or a form body has them. */
const percentEncoded =
  /\d{4}-\d\d-\d\d(?:T|\+|%20)\d\d%3[Aa]\d\d%3[Aa]\d\d|[A-Z][a-z]{2}%2[Cc](?:(?:\+|%20)\w{2,4}){3}(?:\+|%20)\d\d%3[Aa]\d\d%3[Aa]\d\d(?:\+|%20)GMT/g
/** An escape such as `%22` would count as the first digits of the Unix time after it. */
const escapeBeforeUnixTime = /(%[\dA-Fa-f]\d)(?=(?:\d{10}|\d{13})(?!\d))/g

const minuteMs = 60_000
/** A number that is further from the clock is taken for an id or an amount. */
const nearMs = 100 * 86_400_000
/** Appointments fall on multiples of this, and a clock rarely does. */
const roundMs = 5 * minuteMs

export class TimeMask {
  readonly #readings = new Set<number>()
  readonly #rules: TimeRules
  #latest = 0

  /** @param rules `masksDerivedTimes` adds due dates and times in seconds. `masksEncodedAndEarlierTimes` adds percent-encoded times,
   *  and due dates from any reading of the clock. */
  constructor(rules: TimeRules) {
    this.#rules = rules
  }

  noteClock(at: number): void {
    this.#readings.add(at)
    this.#latest = Math.max(this.#latest, at)
  }

  apply(text: string): string {
    const decoded = this.#rules.masksEncodedAndEarlierTimes ? decodeTimes(text) : text
    const masked = decoded.replace(milliseconds, (time) => this.#maskExact(time))
    if (!this.#rules.masksDerivedTimes) return masked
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
    if (!this.#rules.masksDerivedTimes) return time
    const origins = this.#rules.masksEncodedAndEarlierTimes ? [...this.#readings] : []
    const origin = [...origins, this.#latest].findLast((reading) => (at - reading) % minuteMs === 0)
    return origin === undefined ? time : `(now + ${at - origin})`
  }

  /** Comparing seconds with the clock is not enough: a time that the turn has copied from its message or from a response often
   *  equals the clock in the first run, and would then give another key in the second. */
  #mayFollowClock(at: number): boolean {
    if (at % roundMs !== 0) return Math.abs(at - this.#latest) < nearMs
    return [...this.#readings].some((reading) => Math.abs(at - reading) < 1_000)
  }
}

function decodeTimes(text: string): string {
  return text
    .replace(percentEncoded, (time) => decodeURIComponent(time.replaceAll('+', ' ')))
    .replace(escapeBeforeUnixTime, '$1 ')
}

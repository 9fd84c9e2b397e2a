/** Reads the times of one file. Whatever could mean two moments is refused with the option that settles it. */
import type { EventOptions } from './options.js'
import type { Place, Warn } from './records.js'
import { RecordError, quote } from './records.js'
import { TimeZone, fixedOffsetMs } from './time-zone.js'

/** RFC 3339 writes the years 0 to 9999. */
const [timeMsMin, timeMsMax] = [-62_167_219_200_000, 253_402_300_799_999]
/** As seconds these are the years 1973 to 2103; as milliseconds, the first weeks of 1970. */
const [secondsMin, secondsMax] = [1e8, 4.2e9]
const unitAdvice = 'pass --time-unit s, ms, us or ns'

const clock = String.raw`(?:(?:T|,? +|:)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)? ?([AP]M)?)? ?([A-Z]{0,4}(?:[+-][\d:]+)?)(?: \(.*\))?$`
const yearFirst = new RegExp(String.raw`^(\d{4})[-/.](\d\d?)(?:[-/.](\d\d?))?${clock}`, 'i')
const yearLast = new RegExp(String.raw`^(\d\d?)[-/.](\d\d?)[-/.](\d{4}|\d\d)${clock}`, 'i')
const compact = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)/
const months = 'jan feb mar apr may jun jul aug sep oct nov dec'.split(' ')
const weekday = /^(mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? +/i

export class TimeReader {
  readonly #options: EventOptions
  readonly #zone: TimeZone
  readonly #warn: Warn
  /** The order that the option, or a date such as 13.03.2024, has shown. */
  #dateOrder: EventOptions['dateOrder']
  #previousNumber = 0

  constructor(options: EventOptions, warn: Warn) {
    this.#options = options
    this.#zone = new TimeZone(options.timeZone ?? 'UTC')
    this.#warn = warn
    this.#dateOrder = options.dateOrder
  }

  /** @returns milliseconds since 1970. @throws RecordError */
  read(value: unknown, place: Place): number {
    const ms =
      typeof value === 'number'
        ? this.#fromNumber(value, place)
        : typeof value === 'string'
          ? this.#fromText(value.trim(), place)
          : Number.NaN
    if (ms >= timeMsMin && ms <= timeMsMax) return ms
    throw new RecordError(
      `the time ${quote(value)} is not understood; write it like 2024-03-05T10:00:00Z, name another field with --time, or pass --no-time`,
    )
  }

  #fromNumber(number: number, place: Place): number {
    const unit = this.#options.timeUnit ?? this.#inferUnit(number, place)
    if (unit === 's') return Math.floor(Math.round(number * 1e6) / 1e3)
    return Math.trunc(number / { ms: 1, us: 1e3, ns: 1e6 }[unit])
  }

  #inferUnit(number: number, place: Place): NonNullable<EventOptions['timeUnit']> {
    if (number > timeMsMax) return number > timeMsMax * 1e3 ? 'ns' : 'us'
    // Milliseconds that count up from 0 reach the range of seconds after a day.
    const countsUp = this.#previousNumber < secondsMax && number <= this.#previousNumber * 10
    if (number >= secondsMin && number < secondsMax && !countsUp) {
      const date = new Date(number * 1000).toISOString().slice(0, 10)
      throw new RecordError(
        `the time ${number} is ${date} in seconds, but 1970 in milliseconds; pass --time-unit s or --time-unit ms`,
      )
    }
    if (number >= 1.9e13 && number < 2.1e13)
      throw new RecordError(
        `the time ${number} may be a date without punctuation; if not, ${unitAdvice}`,
      )
    if (number >= 0 && number < secondsMax)
      this.#warn(place, 'the time is read as milliseconds and falls in 1970', unitAdvice)
    this.#previousNumber = number
    return 'ms'
  }

  #fromText(text: string, place: Place): number {
    if (/^-?\d+(\.\d+)?$/.test(text)) return this.#fromDigits(text, place)
    const parts = yearFirst.exec(text)?.slice(1) ?? this.#reorder(text)
    if (parts === undefined) return Number.NaN
    const wallMs = wallTime(parts)
    const zone = parts[8] ?? ''
    if (zone !== '' || Number.isNaN(wallMs)) return wallMs - fixedOffsetMs(zone)
    const [first, second] = this.#zone.momentsOf(wallMs)
    if (first === undefined)
      throw new RecordError(`the time ${quote(text)} does not exist in the zone of --time-zone`)
    if (second !== undefined)
      this.#warn(place, 'the time occurs twice, as clocks go back,', 'the earlier one is used')
    return first
  }

  #fromDigits(text: string, place: Place): number {
    const { timeUnit } = this.#options
    if (timeUnit === undefined && /^(19|20)\d\d$/.test(text)) return Date.UTC(Number(text), 0)
    if (timeUnit === undefined && Math.abs(Number(text)) < secondsMin)
      throw new RecordError(`the time ${quote(text)} has no unit; ${unitAdvice}`)
    // A double would round nanoseconds, which can carry into the next millisecond.
    const isLong =
      /^\d{17,}$/.test(text) && (timeUnit ?? this.#inferUnit(Number(text), place)) === 'ns'
    return isLong ? Number(text.slice(0, -6)) : this.#fromNumber(Number(text), place)
  }

  /** The parts of a date that is not written year first, in the order of `yearFirst`. */
  #reorder(text: string): (string | undefined)[] | undefined {
    const [, first = '', second = '', year, ...rest] = yearLast.exec(text) ?? []
    if (year === undefined) return yearFirst.exec(withYearFirst(text))?.slice(1)
    const [one, two] = [Number(first), Number(second)]
    if (year.length === 4 && one > 12 !== two > 12) this.#dateOrder ??= one > 12 ? 'dmy' : 'mdy'
    if (this.#dateOrder === undefined && (one !== two || year.length === 2)) {
      throw new RecordError(
        `the date ${quote(text)} could have the day or the month first; pass --date-order dmy or --date-order mdy`,
      )
    }
    const century = year.length === 4 ? '' : Number(year) < 50 ? '20' : '19'
    const [month, day] = this.#dateOrder === 'dmy' ? [second, first] : [first, second]
    return [century + year, month, day, ...rest]
  }
}

/** The digits that `TimeReader` cut from a time, down to nanoseconds and without trailing zeros. @param ms what it returned. */
export function finerDigitsOf(value: string | number, ms: number): string {
  const text = String(value).trim()
  const digits = /^[1-9]\d*(\.\d+)?$/.test(text) ? text.replace('.', '') : ''
  const finer =
    ms > 0 && digits.startsWith(String(ms))
      ? digits.slice(String(ms).length)
      : (/(?::\d\d|T\d{6})[.,]\d{3}(\d+)/.exec(text)?.[1] ?? '')
  return finer.slice(0, 6).replace(/0+$/, '')
}

/** Rewrites `20240305T100000`, `Tue, 5 Mar 2024`, `March 5, 2024` and `Tue Mar 5 10:00:00 UTC 2024` to start with `2024-3-5`. */
function withYearFirst(text: string): string {
  const date = (year: string, name: string, day: string): string =>
    `${year}-${months.indexOf(name.toLowerCase()) + 1}-${day}`
  type Groups = [whole: string, first: string, second: string, third: string, fourth: string]
  return text
    .replace(compact, '$1-$2-$3T$4:$5:$6')
    .replace(weekday, '')
    .replace(/^([a-z]{3}) +(\d\d?) (\d.*) (\d{4})$/i, '$1 $2 $4 $3')
    .replace(/^([a-z]{3})[a-z]*\.?[ /-]+(\d\d?),?[ /-](\d{4})/i, '$2 $1 $3')
    .replace(
      /^(\d\d?)\.?[ /-]([a-z]{3})[a-z]*\.?,?[ /-](\d{4})/i,
      (...[, day, name, year]: Groups) => date(year, name, day),
    )
}

/** The time on the clock as if it were UTC; NaN if the calendar has no such day or the clock no such time. */
function wallTime(parts: readonly (string | undefined)[]): number {
  const [year, month, day = 1, hour = 0, minute = 0, second = 0, fraction = '', half] = parts
  const date = new Date(0)
  date.setUTCFullYear(Number(year), Number(month) - 1, Number(day))
  if (date.getUTCMonth() !== Number(month) - 1) return Number.NaN
  if (Number(minute) > 59 || Number(second) > 59) return Number.NaN
  if (half !== undefined && Number(hour) > 12) return Number.NaN
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0)
  const seconds = (hours * 60 + Number(minute)) * 60 + Number(second)
  const ms = seconds * 1000 + Number(fraction.slice(0, 3).padEnd(3, '0'))
  return ms > 86_400_000 ? Number.NaN : date.getTime() + ms
}

const [minuteMs, dayMs] = [60_000, 86_400_000]

/** The offset from UTC of `Z`, `+02:00`, `GMT+2` or a North American abbreviation such as `EST`; NaN for anything else. */
export function fixedOffsetMs(zone: string): number {
  const [, sign, hours, minutes = '0'] =
    /^(?:UTC|GMT)?([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?$/i.exec(zone) ?? []
  if (hours !== undefined)
    return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * minuteMs
  if (/^(Z|UTC?|GMT)$/i.test(zone)) return 0
  return /^[ECMP][SD]T$/i.test(zone) ? -Date.parse(`1 Jan 1970 00:00 ${zone}`) : Number.NaN
}

/** An IANA time zone or a fixed offset. */
export class TimeZone {
  readonly #zone: number | Intl.DateTimeFormat
  /** The offsets a day before and a day after the day that was asked for last. Asking Intl takes microseconds. */
  #around = { day: Number.NaN, before: 0, after: 0 }

  /** @throws RangeError for an unknown name. */
  constructor(name: string) {
    const offsetMs = fixedOffsetMs(name)
    this.#zone = Number.isNaN(offsetMs)
      ? new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' })
      : offsetMs
  }

  /** The moments at which the zone's clocks show a time: none or two where they are set forward or back.
   *  @param wallMs the time on the clock, as if it were UTC. */
  momentsOf(wallMs: number): number[] {
    const day = Math.floor(wallMs / dayMs)
    if (day !== this.#around.day) {
      const [before, after] = [this.#offsetAt((day - 1) * dayMs), this.#offsetAt((day + 2) * dayMs)]
      this.#around = { day, before, after }
    }
    const { before, after } = this.#around
    if (before === after) return [wallMs - before]
    return [before, after]
      .filter((offsetMs) => this.#offsetAt(wallMs - offsetMs) === offsetMs)
      .map((offsetMs) => wallMs - offsetMs)
  }

  #offsetAt(ms: number): number {
    if (typeof this.#zone === 'number') return this.#zone
    const [, sign, hours = 0, minutes = 0, seconds = 0] =
      /GMT([+-])(\d+):(\d+)(?::(\d+))?/.exec(this.#zone.format(ms)) ?? []
    const total = (Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)
    return (sign === '-' ? -1000 : 1000) * total
  }
}

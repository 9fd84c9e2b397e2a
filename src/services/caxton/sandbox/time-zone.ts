/** Lets a turn keep the time zone in which it began, on a node that has another. */

const zones = new Map<string, Intl.DateTimeFormat>()
let ownZone: { readonly name: string | undefined } | undefined

/** The IANA name of this process's time zone; undefined if `TZ` is an offset that has no such name. */
export function processTimeZone(): string | undefined {
  ownZone ??= { name: findProcessTimeZone() }
  return ownZone.name
}

export const isForeignTimeZone = (name: string | undefined): name is string =>
  name !== undefined && name !== processTimeZone()

/** Runs QuickJS in a time zone. Its C library derives all local times from `getTimezoneOffset`, and a worker thread cannot set `TZ`.
 *  @throws RangeError for a zone that this version of Node.js does not know. */
export function inTimeZone<Value>(name: string | undefined, run: () => Value): Value {
  if (!isForeignTimeZone(name)) return run()
  const zone =
    zones.get(name) ??
    new Intl.DateTimeFormat('en-US', { timeZone: name, timeZoneName: 'longOffset' })
  zones.set(name, zone)
  const original = Reflect.get(Date.prototype, 'getTimezoneOffset')
  Date.prototype.getTimezoneOffset = function (this: Date): number {
    return offsetMinutesOf(zone, this)
  }
  try {
    return run()
  } finally {
    Date.prototype.getTimezoneOffset = original
  }
}

/** A POSIX value of `TZ`, such as `EST5`, has no name in ICU, which treats it as a fixed offset. */
function findProcessTimeZone(): string | undefined {
  const now = new Date()
  const hours = now.getTimezoneOffset() / 60
  const reported = new Intl.DateTimeFormat().resolvedOptions().timeZone as string | undefined
  return [reported ?? '', `Etc/GMT${hours < 0 ? '' : '+'}${hours}`].find((timeZone) => {
    try {
      // Only newer versions of Node.js accept an offset as a name.
      return (
        /^[a-z]/i.test(timeZone) &&
        now.toLocaleString('en-US', { timeZone }) === now.toLocaleString('en-US')
      )
    } catch {
      return false
    }
  })
}

/** Like V8, this drops the seconds of historical offsets. */
function offsetMinutesOf(zone: Intl.DateTimeFormat, date: Date): number {
  if (Number.isNaN(date.getTime())) return Number.NaN
  const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(zone.format(date)) ?? []
  return (sign === '+' ? -1 : 1) * (60 * Number(hours) + Number(minutes))
}

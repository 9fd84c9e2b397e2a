/** QuickJS converts a local time to UTC with the offset that the zone has at that time in UTC. Near a change of the clocks, that is the
 *  wrong one. This replaces every such conversion by that of ECMA-262, UTC(t). The other direction is right. */
import { install } from './install.js'

const NativeDate = Date
const { prototype } = NativeDate
const parseNatively = NativeDate.parse.bind(NativeDate)
const minuteMs = 60_000
const dayMs = 86_400_000
const timeMsMax = 8.64e15
const isoDate = /^([+-]\d\d)?\d{4}(-\d\d){0,2}$/
const isoLocalTime = /^([+-]\d\d)?\d{4}(-\d\d){0,2}T[\d:.]+$/

function offsetMsAt(utcMs: number): number {
  const withinRange = Math.max(-timeMsMax, Math.min(timeMsMax, utcMs))
  return -new NativeDate(withinRange).getTimezoneOffset() * minuteMs
}

/** A local time that is skipped or repeated has the offset from before the change. */
function utcOf(localMs: number): number {
  const before = offsetMsAt(localMs - dayMs)
  const after = offsetMsAt(localMs + dayMs)
  const isAfter =
    before !== after &&
    offsetMsAt(localMs - before) !== before &&
    offsetMsAt(localMs - after) === after
  return localMs - (isAfter ? after : before)
}

function parse(given: unknown): number {
  const text = String(given)
  const parsed = parseNatively(text)
  if (Number.isNaN(parsed) || isoDate.test(text)) return parsed
  if (isoLocalTime.test(text)) return utcOf(parseNatively(`${text}Z`))
  // A zone in the text replaces one that precedes it, so the results differ only for a local time.
  const localMs = parseNatively(`GMT ${text}`)
  const isLocal = parseNatively(`EST ${text}`) - localMs === 5 * 60 * minuteMs
  return isLocal ? utcOf(localMs) : parsed
}

function argumentsOf(given: unknown[]): unknown[] {
  if (given.length > 1) return [utcOf(NativeDate.UTC(...(given as [number, number])))]
  return typeof given[0] === 'string' || given[0] instanceof String ? [parse(given[0])] : given
}

for (const field of ['FullYear', 'Month', 'Date', 'Hours', 'Minutes', 'Seconds', 'Milliseconds']) {
  const setInUtc = Reflect.get(prototype, `setUTC${field}`) as (...values: unknown[]) => number
  Reflect.set(prototype, `set${field}`, function (this: Date, ...values: unknown[]): number {
    const utcMs = prototype.getTime.call(this)
    const localMs = setInUtc.apply(new NativeDate(utcMs + offsetMsAt(utcMs)), values)
    return prototype.setTime.call(this, utcOf(localMs))
  })
}
Reflect.set(prototype, 'setYear', function (this: Date, given: unknown): number {
  const year = Math.trunc(Number(given))
  return prototype.setFullYear.call(this, year >= 0 && year <= 99 ? 1900 + year : year)
})
NativeDate.parse = parse

const CorrectedDate: DateConstructor = new Proxy(NativeDate, {
  construct: (target, given: unknown[], subclass) =>
    Reflect.construct(
      target,
      argumentsOf(given),
      subclass === CorrectedDate ? target : subclass,
    ) as Date,
})
prototype.constructor = CorrectedDate
install({ Date: CorrectedDate })

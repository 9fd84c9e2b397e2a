import { compareAscii, compareLetters } from './collation.js'
import { bridge, install } from './install.js'

type Options = Readonly<Record<string, unknown>> | undefined

const formats = ['format', 'formatToParts']
const ranges = ['formatRange', 'formatRangeToParts']
const methods = {
  Collator: ['compare'],
  DateTimeFormat: [...formats, ...ranges],
  DisplayNames: ['of'],
  ListFormat: formats,
  NumberFormat: [...formats, ...ranges],
  PluralRules: ['select'],
  RelativeTimeFormat: formats,
}

/** The worker thread does the formatting, so arguments travel as JSON. */
function call(
  type: keyof typeof methods,
  [locales, options]: readonly unknown[],
  method: string,
  given: readonly unknown[],
): unknown {
  const values = type === 'DateTimeFormat' ? timesOf(given) : given.map(portable)
  try {
    return bridge.host({ op: 'intl', type, locales, options, method, values })
  } catch (error) {
    const { name, message } = error as Error
    throw name === 'RangeError' ? new RangeError(message) : new TypeError(message)
  }
}

/** Without a date, the time is that of the turn. */
function timesOf([first = Date.now(), ...others]: readonly unknown[]): unknown[] {
  return [first, ...others.slice(0, 1)].map((date) => portable(Number(date)))
}

/** The formatters read numbers from strings too. */
function portable(value: unknown): unknown {
  if (value instanceof Set) return [...value]
  if (Object.is(value, -0)) return '-0'
  const isSpecial = typeof value === 'number' && !Number.isFinite(value)
  return isSpecial || typeof value === 'bigint' || value === undefined ? String(value) : value
}

const weights = new Map<string, number | null>()

/** Asks the host once for each character. */
function weightOf(character: string): number | null {
  let weight = weights.get(character)
  if (weight !== undefined) return weight
  try {
    weight = call('Collator', [], 'primaryWeight', [character]) as number | null
  } catch {
    // A node of release 0.6.0 has no such method, and compares each pair instead.
    weight = null
  }
  weights.set(character, weight)
  return weight
}

function constructorOf(type: keyof typeof methods): unknown {
  // As in the standard, it may be called without `new`, and its methods are bound.
  return function formatter(locales?: unknown, options?: Options): object {
    const settings = [locales, options && { ...options }]
    call(type, settings, 'resolvedOptions', [])
    const bound = [...methods[type], 'resolvedOptions'].map((method) => [
      method,
      (...given: unknown[]) => call(type, settings, method, given.slice(0, 2)),
    ])
    const made = Object.create(formatter.prototype as object) as object
    return Object.assign(made, Object.fromEntries(bound) as object)
  }
}

/** QuickJS ignores the locale and the options of these methods. */
function localize(
  prototype: object,
  name: string,
  format: (value: unknown, given: unknown[]) => unknown,
): void {
  Reflect.set(prototype, name, function (this: { valueOf(): unknown }, ...given: unknown[]) {
    return format(this.valueOf(), given)
  })
}

const dateFields = ['weekday', 'year', 'month', 'day']
const timeFields = ['dayPeriod', 'hour', 'minute', 'second', 'fractionalSecondDigits']
const date = { year: 'numeric', month: 'numeric', day: 'numeric' }
const time = { hour: 'numeric', minute: 'numeric', second: 'numeric' }

/** ECMA-402, CreateDateTimeFormat: the defaults apply unless the options name one of the fields or a style. */
for (const [name, fields, defaults] of [
  ['toLocaleString', [...dateFields, ...timeFields], { ...date, ...time }],
  ['toLocaleDateString', dateFields, date],
  ['toLocaleTimeString', timeFields, time],
] as const) {
  localize(Date.prototype, name, (value, [locales, given]) => {
    if (Number.isNaN(value)) return 'Invalid Date'
    const options = given as Options
    const isChosen = [...fields, 'dateStyle', 'timeStyle'].some(
      (key) => options?.[key] !== undefined,
    )
    const settings = [locales, isChosen ? options : { ...options, ...defaults }]
    return call('DateTimeFormat', settings, 'format', [value])
  })
}
for (const { prototype } of [Number, BigInt])
  localize(prototype, 'toLocaleString', (value, given) =>
    call('NumberFormat', given, 'format', [value]),
  )
String.prototype.localeCompare = function (
  this: unknown,
  other: unknown,
  locales?: unknown,
  options?: unknown,
): number {
  const left = String(this)
  const right = String(other)
  const isDefault = locales === undefined && options === undefined
  const order = isDefault
    ? (compareAscii(left, right) ?? compareLetters(left, right, weightOf))
    : null
  return order ?? (call('Collator', [locales, options], 'compare', [left, right]) as number)
}
localize(Array.prototype, 'toLocaleString', (value, given) =>
  (value as ({ toLocaleString(...given: unknown[]): string } | null)[])
    .map((each) => each?.toLocaleString(...given))
    .join(),
)
for (const [name, plain] of [
  ['toLocaleLowerCase', (text: string) => text.toLowerCase()],
  ['toLocaleUpperCase', (text: string) => text.toUpperCase()],
] as const) {
  localize(String.prototype, name, (value, [locales]) => {
    // Only these languages have case rules of their own.
    if (!/^(az|el|hy|lt|tr)\b/i.test(String(locales))) return plain(value as string)
    throw new RangeError(`${name} does not support the locale ${String(locales)}`)
  })
}

const types = Object.keys(methods) as (keyof typeof methods)[]
install({ Intl: Object.fromEntries(types.map((type) => [type, constructorOf(type)])) })

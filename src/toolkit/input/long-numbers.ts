/** A double has 15 to 17 digits, so `JSON.parse` can merge two long ids. A number that it would change becomes a string. */
import type { Place, Warn } from './records.js'

export interface NumberPolicy {
  /** Called for each number that is rounded, or kept as a string to preserve its digits. */
  readonly warn: Warn
  /** A fraction with too many digits stays a number, for a command that calculates with it. */
  readonly roundsFractions?: boolean
}

/** Every record is searched for these. V8 finds the repeated class five times faster than `[\d.]{16}`. */
const manyDigits = new RegExp(String.raw`[\d.]`.repeat(16))
const largeExponent = /\d[eE][+-]?\d\d\d/
const mayBeInexact = (text: string): boolean => manyDigits.test(text) || largeExponent.test(text)
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** Like `JSON.parse`, but a number that a double would change comes back as a string. `text` is the JSON of `value`.
 *  @throws SyntaxError */
export function parseExactJson(
  json: string,
  place: Place,
  policy: NumberPolicy,
): { readonly text: string; readonly value: unknown } {
  const value: unknown = JSON.parse(json)
  if (!mayBeInexact(json)) return { text: json, value }
  const text = json.replaceAll(stringOrNumber, (token) =>
    token.startsWith('"') || staysNumber(token, place, policy) ? token : `"${token}"`,
  )
  return { text, value: text.length === json.length ? value : JSON.parse(text) }
}

/** Whether a number in JSON's notation may become a double. Warns of one that a double would change. */
export function staysNumber(digits: string, place: Place, policy: NumberPolicy): boolean {
  if (!mayBeInexact(digits) || isExact(digits)) return true
  const isRounded =
    policy.roundsFractions === true && /[.e]/i.test(digits) && Number.isFinite(Number(digits))
  if (isRounded) policy.warn(place, 'a fraction is rounded to 17 digits', '')
  else policy.warn(place, 'a number is too long for a double', 'its digits are kept as a string')
  return isRounded
}

function isExact(digits: string): boolean {
  const number = Number(digits)
  if (/^-?\d+$/.test(digits)) return String(number) === digits
  if (!Number.isFinite(number)) return false
  const significant = significantDigits(digits)
  if (significantDigits(String(number)) === significant) return true
  // `%.17g` prints the double 0.1 as 0.10000000000000001, which loses nothing when it is read back.
  if (Number.isInteger(number) || significant.length > 100) return false
  return significantDigits(number.toPrecision(significant.length)) === significant
}

function significantDigits(text: string): string {
  const digits = text.replace(/e.*/i, '').replace('.', '')
  return /[1-9](\d*[1-9])?/.exec(digits)?.[0] ?? ''
}

/** A double has 15 to 17 digits, so `JSON.parse` can merge two long ids. Such integers become strings. */
import type { Place, Warn } from './records.js'

const mayBeInexact = /\d{16}|\.\d{9}|\d[eE]\+?\d{3}/
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** Like `JSON.parse`, but an integer that a double would change comes back as a string. `text` is the JSON of `value`.
 *  @throws SyntaxError */
export function parseExactJson(
  json: string,
  place: Place,
  warn: Warn,
): { readonly text: string; readonly value: unknown } {
  const value: unknown = JSON.parse(json)
  if (!mayBeInexact.test(json)) return { text: json, value }
  const text = json.replaceAll(stringOrNumber, (token) =>
    token.startsWith('"') || isExact(token, place, warn) ? token : `"${token}"`,
  )
  return { text, value: text.length === json.length ? value : JSON.parse(text) }
}

/** Whether a number in JSON's notation may become a double. A fraction may, with a warning if it has more digits than a double. */
export function isExact(digits: string, place: Place, warn: Warn): boolean {
  const number = Number(digits)
  if (digits.length < 16 && Number.isFinite(number)) return true
  if (!Number.isFinite(number) || (/^-?\d+$/.test(digits) && String(number) !== digits)) {
    warn(place, 'a number is too long for a double', 'its digits are kept as a string')
    return false
  }
  const significant = digits.replace(/e.*/i, '').replaceAll(/\D/g, '')
  if (/[1-9]\d{17,}?(?<=[1-9])/.test(significant.slice(0, 400)))
    warn(place, 'a fraction is rounded to 17 digits', 'write it as a string to keep all of them')
  return true
}

/** JSON allows U+0085, U+2028 and U+2029 in a string, but some readers end a line there, as `node:readline` does. */

/** Replaces these characters in a JSON text with escapes, which have the same meaning. */
export const escapeLineSeparators = (json: string): string =>
  json.replace(
    /[\u0085\u2028\u2029]/g,
    (separator) => `\\u${separator.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )

/** A value as JSON that every reader takes for one line. It has no line feed at its end. */
export function jsonLine(value: unknown): string {
  const json = JSON.stringify(value) as string | undefined
  return escapeLineSeparators(json ?? 'null')
}

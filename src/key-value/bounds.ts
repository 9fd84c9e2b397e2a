import type { KeyRange } from './codec.js'

/** A range of keys; `end` is exclusive, null for none. */
export interface Bounds {
  readonly start: string
  readonly end: string | null
}

export function boundsOf({ prefix, from = '', to }: KeyRange): Bounds {
  const end = to ?? null
  if (prefix === undefined) return { start: from, end }
  const after = prefixEnd(prefix)
  return {
    start: from > prefix ? from : prefix,
    end: end === null || (after !== null && after < end) ? after : end,
  }
}

export const isWithin = ({ start, end }: Bounds, key: string): boolean =>
  key >= start && (end === null || key < end)

/** The smallest string above everything that begins with `prefix`; null when there is none. */
function prefixEnd(prefix: string): string | null {
  for (let length = prefix.length; length > 0; length--) {
    const unit = prefix.charCodeAt(length - 1)
    if (unit < 0xffff) return prefix.slice(0, length - 1) + String.fromCharCode(unit + 1)
  }
  return null
}

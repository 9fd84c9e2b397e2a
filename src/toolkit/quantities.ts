/** The engine's readers of sizes and durations, with the check of options that src/config may not do. */
import * as units from '../config/units.js'
import type { UnitOptions } from '../config/units.js'
import { keysOf, warnUnknown } from '../options/check.js'

const unitKeys = keysOf<UnitOptions>({ binary: 0, ignoreCase: 0, fractions: 0 })

/** Reads a size such as `64MiB` or `4096`.
 *  @returns bytes, or null when the text is not a whole number of bytes. */
export const parseBytes = (text: string, options: UnitOptions = {}): number | null => {
  warnUnknown('parseBytes', options, unitKeys)
  return units.parseBytes(text, options)
}

/** Reads a duration such as `150ms` or `2 s`; a bare number is milliseconds.
 *  @returns milliseconds, or null when the text is not a whole number of milliseconds. */
export const parseDuration = (text: string, options: UnitOptions = {}): number | null => {
  warnUnknown('parseDuration', options, unitKeys)
  return units.parseDuration(text, options)
}

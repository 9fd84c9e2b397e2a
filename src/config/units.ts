const byteUnits = { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, KB: 1e3, MB: 1e6, GB: 1e9 }
const binaryByteUnits = { ...byteUnits, KB: 2 ** 10, MB: 2 ** 20, GB: 2 ** 30 }
const printedDurationUnits = { ms: 1, s: 1_000, min: 60_000, h: 3_600_000 }
const durationUnits = { ms: 1, s: 1_000, m: 60_000, min: 60_000, h: 3_600_000, d: 86_400_000 }

/** Where a program reads quantities differently from the engine. */
export interface UnitOptions {
  /** `KB`, `MB` and `GB` are powers of 1,024. */
  readonly binary?: boolean
  /** `64mb` is `64MB`. */
  readonly ignoreCase?: boolean
  /** A result with a fraction is returned instead of refused. */
  readonly fractions?: boolean
}

/** Units of sizes, as error messages list them. */
export const byteUnitNames = Object.keys(byteUnits).join(', ')
/** Units of durations, as error messages list them. */
export const durationUnitNames = Object.keys(durationUnits).join(', ')

/** Reads a size such as `64MiB` or `4096`.
 *  @returns bytes, or null when the text is not a whole number of bytes. */
export const parseBytes = (text: string, options: UnitOptions = {}): number | null =>
  parseWithUnit(text, options.binary === true ? binaryByteUnits : byteUnits, options)

/** Reads a duration such as `150ms` or `2 s`; a bare number is milliseconds.
 *  @returns milliseconds, or null when the text is not a whole number of milliseconds. */
export const parseDuration = (text: string, options: UnitOptions = {}): number | null =>
  parseWithUnit(text, durationUnits, options)

/** Reads a count such as `256` or `16_384`. */
export const parseCount = (text: string): number | null => parseWithUnit(text, {})

/** Writes a size with the largest binary unit that divides it. */
export const formatBytes = (value: number): string =>
  withLargestUnit(value, { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30 })

/** Writes a duration with the largest unit that divides it. */
export const formatDuration = (value: number): string =>
  withLargestUnit(value, printedDurationUnits)

function parseWithUnit(
  text: string,
  units: Readonly<Record<string, number>>,
  { ignoreCase = false, fractions = false }: UnitOptions = {},
): number | null {
  const match = /^(\d[\d_]*(?:\.\d+)?)\s*([A-Za-z]*)$/.exec(text.trim())
  if (match === null) return null
  const [, digits = '', unit = ''] = match
  const isUnit = (name: string): boolean =>
    ignoreCase ? name.toLowerCase() === unit.toLowerCase() : name === unit
  const factor = unit === '' ? 1 : Object.entries(units).find(([name]) => isUnit(name))?.[1]
  if (factor === undefined) return null
  // Scaled as a whole number first: in floating point, 1.1 × 3,600,000 has a fraction.
  const [whole = '', decimals = ''] = digits.replaceAll('_', '').split('.')
  const value = (Number(whole + decimals) * factor) / 10 ** decimals.length
  return Number.isSafeInteger(fractions ? Math.round(value) : value) ? value : null
}

function withLargestUnit(value: number, units: Readonly<Record<string, number>>): string {
  const fitting = Object.entries(units).filter(([, factor]) => value % factor === 0)
  const [unit, factor] = (value === 0 ? fitting.at(0) : fitting.at(-1)) ?? ['', 1]
  return `${value / factor} ${unit}`.trim()
}

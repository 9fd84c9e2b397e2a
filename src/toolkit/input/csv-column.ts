/** CSV has no types. A value becomes a number or a boolean only if nothing of it is lost. */
import type { NumberPolicy } from './long-numbers.js'
import { staysNumber } from './long-numbers.js'
import type { InputOptions } from './options.js'
import type { Place } from './records.js'
import { RecordError, quote } from './records.js'

type Mark = NonNullable<InputOptions['decimal']>

interface ColumnSettings extends NumberPolicy {
  readonly decimal: Mark | undefined
  readonly delimiter: string
  readonly isName: boolean
}

/** A leading zero or plus sign marks a code, such as a postal code or a phone number, and so may a bare exponent (`12e3`). */
const numberPatterns = {
  point: /^-?(0|[1-9]\d*|[1-9]\d{0,2}([,'’ \u00a0\u202f]\d{3})+)(\.\d+(e\d+)?)?(e[+-]\d+)?$/i,
  comma: /^-?(0|[1-9]\d*|[1-9]\d{0,2}([.'’ \u00a0\u202f]\d{3})+)(,\d+(e\d+)?)?(e[+-]\d+)?$/i,
}
const ipAddress = /^\d{1,3}(\.\d{1,3}){3}$/

export class Column {
  readonly name: string
  readonly #settings: ColumnSettings
  /** The decimal mark that the values so far have shown. */
  #mark: Mark | undefined
  /** A value such as `1.234` was read as a fraction before any had shown the mark. */
  #hasAssumedPoint = false
  #numberCount = 0
  #textCount = 0
  #firstText = ''

  constructor(name: string, settings: ColumnSettings) {
    this.name = name
    this.#settings = settings
  }

  /** @throws RecordError for a number that can be read in two ways. */
  read(cell: string, place: Place): unknown {
    if (this.#settings.isName)
      return String(Number(cell)) === cell && Number.isFinite(Number(cell)) ? Number(cell) : cell
    const digits = this.#digitsOf(cell, place)
    if (digits === null) {
      if (/^(true|false)$/i.test(cell)) return cell.length === 4
      if (this.#textCount++ === 0) this.#firstText = `line ${place.lineNumber}: ${quote(cell)}`
      return cell
    }
    this.#numberCount += 1
    return staysNumber(digits, place, this.#settings) ? Number(digits) : cell
  }

  describeMix(): string | null {
    if (this.#textCount === 0 || this.#numberCount === 0) return null
    const total = this.#numberCount + this.#textCount
    return `column ${quote(this.name)} is not a number in ${this.#textCount} of ${total} values (first at ${this.#firstText})`
  }

  /** The number in JSON's notation; null for text. */
  #digitsOf(cell: string, place: Place): string | null {
    const byPoint = numberPatterns.point.test(cell)
    if (byPoint && /^-?\d+$/.test(cell)) return cell
    const byComma = numberPatterns.comma.test(cell) && !ipAddress.test(cell)
    if (!byPoint && !byComma) return null
    const mark = this.#settings.decimal ?? this.#inferMark(cell, { byPoint, byComma })
    if (mark === null || !(mark === 'point' ? byPoint : byComma)) {
      const finding = `column ${quote(this.name)} was kept as text`
      this.#settings.warn(
        place,
        finding,
        `if ${quote(cell)} is a number, pass --decimal ${byPoint ? 'point' : 'comma'}`,
      )
      return null
    }
    return cell.replaceAll(mark === 'point' ? /[^\d.e+-]/gi : /[^\d,e+-]/gi, '').replace(',', '.')
  }

  /** Null where the value may as well be a list or a code. */
  #inferMark(cell: string, fits: { byPoint: boolean; byComma: boolean }): Mark | null {
    const { delimiter } = this.#settings
    if (!/[.,]/.test(cell)) return /^-?\d+e/i.test(cell) ? 'point' : null
    if (fits.byPoint && fits.byComma) {
      const mark = this.#mark ?? (delimiter !== ';' && cell.includes('.') ? 'point' : undefined)
      this.#hasAssumedPoint ||= mark === 'point'
      if (mark !== undefined) return mark
      throw new RecordError(
        `${quote(cell)} in column ${quote(this.name)} could have decimals or thousands; pass --decimal point or --decimal comma`,
      )
    }
    const mark = fits.byPoint ? 'point' : 'comma'
    const hasDecimals = cell.includes(mark === 'point' ? '.' : ',')
    const isList = delimiter === ',' && /^\d+,\d+$/.test(cell)
    if (mark !== this.#mark && (!hasDecimals || isList)) return null
    const earlier = this.#hasAssumedPoint ? 'point' : (this.#mark ?? mark)
    if (mark !== earlier)
      throw new RecordError(
        `${quote(cell)} in column ${quote(this.name)} has a decimal ${mark}, but earlier values were read with a decimal ${earlier}; check them, and pass --decimal point or --decimal comma`,
      )
    return (this.#mark = mark)
  }
}

import type { Place, Warn } from './records.js'
import { quote } from './records.js'

/** A field that a rule reads. */
export interface ExpectedField {
  /** The property names that lead to the field, outermost first. */
  readonly path: readonly string[]
  /** Its absence is foreseen, and not worth a warning. */
  readonly isOptional: boolean
  /** True warns if the value is a string, an object or an array. */
  readonly isNumber: boolean
}

/** Counts, for the summary, the records in which a field is missing or is not the number that it should be. */
export class FieldCheck {
  readonly #fields: readonly (ExpectedField & { readonly subject: string })[]
  readonly #warn: Warn
  /** The fields whose advice has been given. Only the first is shown, and looking for a similar name takes time. */
  readonly #advised = new Set<ExpectedField>()

  /** Takes the fields to check, and the function that receives each finding. */
  constructor(fields: readonly ExpectedField[], warn: Warn) {
    this.#fields = fields.map((field) => ({
      ...field,
      subject: `field ${quote(field.path.join('.'))}`,
    }))
    this.#warn = warn
  }

  /** Warns about each missing or non-numeric field of one record, without rejecting it. */
  check(payload: unknown, place: Place): void {
    for (const field of this.#fields) {
      let [outer, value, name]: [unknown, unknown, string] = [null, payload, '']
      for (name of field.path) {
        outer = value
        value = isObject(outer) && Object.hasOwn(outer, name) ? outer[name] : null
        if (value === null) break
      }
      if (value === null && !field.isOptional) {
        const advice =
          this.#advised.has(field) || !isObject(outer) ? '' : missingAdvice(outer, name)
        this.#advised.add(field)
        this.#warn(place, `${field.subject} is missing`, advice)
      } else if (field.isNumber && (typeof value === 'string' || isObject(value))) {
        this.#warn(
          place,
          `${field.subject} is not a number`,
          `it is ${isObject(value) ? 'an object or a list' : quote(value)}`,
        )
      }
    }
  }
}

/** A field whose name differs only in case, spaces or punctuation. */
export function similarField(fields: object, name: string): string | undefined {
  const plain = (text: string): string => text.toLowerCase().replaceAll(/[\s_.-]/g, '')
  return Object.keys(fields).find((key) => key !== name && plain(key) === plain(name))
}

export function missingAdvice(fields: object, name: string, prefix = ''): string {
  const similar = similarField(fields, name)
  return similar === undefined ? '' : `${prefix}the record has ${quote(similar)}`
}

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null

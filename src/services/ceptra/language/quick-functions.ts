/** The functions that quick.ts computes itself, for the usual types of their arguments. */
import { timestampOf } from './quick-times.js'

export interface QuickFunction {
  /** The receiver of a method counts as its first argument. */
  readonly arity: 1 | 2 | 3
  /** Whether the result is an `int` in CEL. It is a safe integer here. */
  readonly isWhole: boolean
  /** Arguments beyond `arity` are 0. @returns null to leave these arguments to the evaluator. */
  readonly compute: (a: unknown, b: unknown, c: unknown) => number | boolean | Date | null
}

const ofNumbers = (
  arity: QuickFunction['arity'],
  compute: (a: number, b: number, c: number) => number,
): QuickFunction => ({
  arity,
  isWhole: false,
  compute: (a, b, c) =>
    typeof a === 'number' && typeof b === 'number' && typeof c === 'number'
      ? compute(a, b, c)
      : null,
})

const ofTexts = (compute: (text: string, part: string) => boolean): QuickFunction => ({
  arity: 2,
  isWhole: false,
  compute: (text, part) =>
    typeof text === 'string' && typeof part === 'string' ? compute(text, part) : null,
})

/** A number as an `int`; null if a double cannot hold it exactly. An `int` has no negative zero. */
export const asWhole = (value: number): number | null =>
  Number.isSafeInteger(value) ? value + 0 : null

const int: QuickFunction = {
  arity: 1,
  isWhole: true,
  compute: (value) => (typeof value === 'number' ? asWhole(Math.trunc(value)) : null),
}

/** CEL counts code points, which differs from `length` only in a text with surrogates. */
const surrogate = /[\ud800-\udfff]/

const size: QuickFunction = {
  arity: 1,
  isWhole: true,
  compute: (value) =>
    Array.isArray(value) || (typeof value === 'string' && !surrogate.test(value))
      ? value.length
      : null,
}

export const quickFunctions: ReadonlyMap<string, QuickFunction> = new Map([
  ['double', ofNumbers(1, (value) => value)],
  ['int', int],
  ['size', size],
  ['timestamp', { arity: 1, isWhole: false, compute: timestampOf }],
  ['min', ofNumbers(2, (a, b) => Math.min(a, b))],
  ['max', ofNumbers(2, (a, b) => Math.max(a, b))],
  ['clamp', ofNumbers(3, (value, low, high) => Math.min(Math.max(value, low), high))],
  ['safe_div', ofNumbers(3, (a, b, otherwise) => (b === 0 ? otherwise : a / b))],
])

export const quickMethods: ReadonlyMap<string, QuickFunction> = new Map([
  ['size', size],
  ['startsWith', ofTexts((text, part) => text.startsWith(part))],
  ['endsWith', ofTexts((text, part) => text.endsWith(part))],
  ['contains', ofTexts((text, part) => text.includes(part))],
])

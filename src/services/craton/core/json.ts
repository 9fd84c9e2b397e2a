/** Parses JSON from clients. `JSON.parse` rounds numbers, keeps the last of repeated keys, and takes seconds for megabytes of
 *  brackets, so the text is scanned first. */
import { CratonError } from './errors.js'

/** Size limits that are checked before parsing. Sizes are lower bounds of the canonical form, so nothing that fits is refused. */
export interface JsonLimits {
  /** How many arrays and objects enclose an event: 2 in `{"events":[…]}`. */
  readonly eventDepth: number
  readonly eventsMax: number
  readonly eventBytesMax: number
  readonly bytesMax: number
  readonly refuse: (limit: 'events' | 'event' | 'total', event: number) => CratonError
}

/** The 128 levels of an event, and those of the request around it. */
const depthMax = 130
/** `\u0041` is one byte in canonical form. */
const escapeChars = 6
const shownCharsMax = 60
const numberPattern = /[\d.eE+-]*/y
const codes = {
  space: 32,
  quote: 34,
  zero: 48,
  nine: 57,
  colon: 58,
  openBracket: 91,
  closeBracket: 93,
  openBrace: 123,
  closeBrace: 125,
} as const

/** Parses JSON, and refuses what would be read back differently. @throws invalid_request; what `limits.refuse` returns. */
export function parseJson(text: string, limits?: JsonLimits): unknown {
  const problem = new Scanner(text, limits).scan()
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    const message = `invalid JSON: ${(error as Error).message}`
    throw new CratonError('invalid_request', message, {}, { cause: error })
  }
  if (problem !== null) throw invalid(problem)
  return value
}

/** Parses JSON from the server. A number that a double cannot hold becomes a string of its digits. */
export function parseKeepingDigits(text: string): unknown {
  if (!/[\d.]{16}|\de[+-]?\d{3}/i.test(text)) return JSON.parse(text)
  const quoted = text.replace(
    /"[^"\\]*(?:\\.[^"\\]*)*"|-?(\d[\d.eE+-]*)/g,
    (token, digits?: string) => (digits === undefined || isExact(digits) ? token : `"${token}"`),
  )
  return JSON.parse(quoted)
}

/** Refuses a repeated key and excessive nesting, but no number. @param text valid JSON. @throws invalid_request. */
export function checkStructure(text: string): void {
  const problem = new Scanner(text, undefined, { checksNumbers: false }).scan()
  if (problem !== null) throw invalid(problem)
}

/** One pass over text that may be invalid: syntax errors are left to `JSON.parse`. */
class Scanner {
  readonly #text: string
  readonly #limits: JsonLimits | undefined
  /** The keys seen in each enclosing object; null for an array, or before the first key. */
  readonly #keys: (Set<string> | null)[] = []
  readonly #checksNumbers: boolean
  #problem: string | null = null
  #bytes = 0
  #events = 0
  #bytesBeforeEvent = 0
  #stringStart = 0
  #stringEnd = 0

  constructor(text: string, limits: JsonLimits | undefined, { checksNumbers = true } = {}) {
    this.#checksNumbers = checksNumbers
    this.#text = text
    this.#limits = limits
  }

  /** @returns why the value would change, or null. */
  scan(): string | null {
    const text = this.#text
    for (let at = 0; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (code <= codes.space) continue
      this.#bytes += 1
      if (code === codes.quote) at = this.#string(at)
      else if (code === codes.colon) this.#key()
      else if (code === codes.openBrace || code === codes.openBracket) this.#open()
      else if (code === codes.closeBrace || code === codes.closeBracket) this.#keys.pop()
      else if (code >= codes.zero && code <= codes.nine) at = this.#number(at)
      this.#checkSize()
    }
    return this.#problem
  }

  #open(): void {
    const limits = this.#limits
    if (this.#keys.length === limits?.eventDepth) {
      this.#bytesBeforeEvent = this.#bytes
      if (++this.#events > limits.eventsMax) throw limits.refuse('events', this.#events)
    }
    if (this.#keys.push(null) > depthMax)
      throw invalid('the JSON has more than 128 levels of nesting')
  }

  #checkSize(): void {
    const limits = this.#limits
    if (limits === undefined) return
    const isInEvent = this.#keys.length > limits.eventDepth
    if (isInEvent && this.#bytes - this.#bytesBeforeEvent > limits.eventBytesMax)
      throw limits.refuse('event', this.#events)
    if (this.#bytes > limits.bytesMax) throw limits.refuse('total', this.#events)
  }

  /** @returns the position of the closing quote. */
  #string(start: number): number {
    const text = this.#text
    let end = text.indexOf('"', start + 1)
    while (end >= 0 && isEscaped(text, end)) end = text.indexOf('"', end + 1)
    if (end < 0) end = text.length
    this.#stringStart = start + 1
    this.#stringEnd = end
    this.#bytes += Math.floor((end - start) / escapeChars)
    return end
  }

  #key(): void {
    const depth = this.#keys.length
    if (depth === 0 || this.#problem !== null) return
    const key = unescape(this.#text.slice(this.#stringStart, this.#stringEnd))
    if (key === null) {
      // Each failed attempt costs an exception, and JSON.parse will report this one.
      this.#problem = 'a key has an invalid escape'
      return
    }
    // Invalid text may have many colons after one string.
    this.#stringStart = this.#stringEnd
    const keys = (this.#keys[depth - 1] ??= new Set())
    if (keys.has(key))
      this.#problem = `the key ${JSON.stringify(shown(key))} occurs twice in one object`
    keys.add(key)
  }

  /** @returns the position of its last character. */
  #number(start: number): number {
    numberPattern.lastIndex = start
    const [digits = ''] = numberPattern.exec(this.#text) ?? []
    if (this.#checksNumbers && this.#problem === null && !isExact(digits)) {
      const sign = this.#text.charAt(start - 1) === '-' ? '-' : ''
      this.#problem = `the number ${sign}${shown(digits)} would be stored as ${Number(sign + digits)}; send it as a string`
    }
    return start + digits.length - 1
  }
}

function isEscaped(text: string, quote: number): boolean {
  let before = quote - 1
  while (text.charAt(before) === '\\') before -= 1
  return (quote - before) % 2 === 0
}

function unescape(key: string): string | null {
  if (!key.includes('\\')) return key
  try {
    return JSON.parse(`"${key}"`) as string
  } catch {
    return null
  }
}

/** Whether the shortest text of the nearest double has the same decimal value. A double keeps any 15 digits, except near the ends of its range. */
function isExact(digits: string): boolean {
  if (digits.length <= 15 && !/e[+-]?\d{3}/i.test(digits)) return true
  const number = Number(digits)
  if (!Number.isFinite(number)) return false
  const stored = String(number)
  return stored === digits || decimalOf(stored) === decimalOf(digits)
}

/** The significant digits and their power of ten: `19.90` and `1.99e1` are both `199e2`. */
function decimalOf(text: string): string {
  const [mantissa = '', exponent = '0'] = text.toLowerCase().split('e')
  const [whole = '', fraction = ''] = mantissa.split('.')
  const digits = whole + fraction
  const first = digits.search(/[1-9]/)
  if (first < 0) return '0'
  let end = digits.length
  while (digits.charAt(end - 1) === '0') end -= 1
  return `${digits.slice(first, end)}e${whole.length - first + Number(exponent)}`
}

const shown = (text: string): string =>
  text.length > shownCharsMax ? `${text.slice(0, shownCharsMax)}…` : text

const invalid = (message: string): CratonError => new CratonError('invalid_request', message)

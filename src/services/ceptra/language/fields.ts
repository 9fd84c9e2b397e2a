import type { Node, Scalar } from 'yaml'
import { LineCounter, isAlias, isMap, isScalar, isSeq, parseDocument } from 'yaml'
import { parseDuration } from './duration.js'

/** A bundle that cannot be used: what is wrong, and on which line. */
export class BundleError extends Error {
  readonly line: number

  constructor(message: string, line: number) {
    super(`line ${line}: ${message}`)
    this.name = 'BundleError'
    this.line = line
  }
}

/** A value of a YAML document that knows its place, so that every complaint can name the line. */
export class Field {
  readonly name: string
  readonly #node: Node | null
  readonly #lines: LineCounter
  readonly #parentOffset: number

  private constructor(name: string, node: Node | null, lines: LineCounter, parentOffset: number) {
    this.name = name
    this.#node = node
    this.#lines = lines
    this.#parentOffset = parentOffset
  }

  /** @throws BundleError for what is no YAML. */
  static parse(text: string): Field {
    const lines = new LineCounter()
    const document = parseDocument(text, { lineCounter: lines, prettyErrors: false })
    const [error] = document.errors
    if (error !== undefined) throw new BundleError(error.message, lines.linePos(error.pos[0]).line)
    return new Field('the bundle', document.contents, lines, 0)
  }

  /** Whether there is anything. */
  get present(): boolean {
    return this.#node !== null && !(isScalar(this.#node) && this.#node.value === null)
  }

  get isMap(): boolean {
    return isMap(this.#node)
  }

  /** Where the value stands in the document: its first offset, and the one after it. */
  get range(): readonly [number, number] {
    return [this.#offset, this.#node?.range?.[1] ?? this.#offset]
  }

  /** A field of a map; absent ones are fields that are not `present`. */
  get(key: string): Field {
    const node = isMap(this.#node) ? this.#node.get(key, true) : undefined
    return this.#child(key, (node as Node | undefined) ?? null)
  }

  /** Refuses a map with any other key, naming the ones there are. */
  allow(keys: readonly string[]): this {
    for (const [key, field] of this.entries()) {
      if (!keys.includes(key))
        field.fail(`${this.name} has no option "${key}"; there are ${keys.join(', ')}`)
    }
    return this
  }

  entries(): (readonly [string, Field])[] {
    if (!this.present) return []
    if (!isMap(this.#node)) return this.fail(`${this.name} must be a map`)
    return this.#node.items.map(({ key, value }) => {
      const name = String((key as Scalar).value)
      const place = (key as Scalar).range?.[0] ?? this.#offset
      return [name, new Field(name, value as Node | null, this.#lines, place)]
    })
  }

  items(): Field[] {
    if (!this.present) return []
    if (!isSeq(this.#node)) return this.fail(`${this.name} must be a list`)
    return this.#node.items.map((item, position) =>
      this.#child(`${this.name}[${position}]`, item as Node),
    )
  }

  /** Any scalar as text; numbers as they were written. */
  text(): string {
    if (!this.present) return this.fail(`${this.name} is missing`)
    if (!isScalar(this.#node)) return this.fail(`${this.name} must be a text`)
    return typeof this.#node.value === 'string' ? this.#node.value : (this.#node.source ?? '')
  }

  textOr<Otherwise>(otherwise: Otherwise): string | Otherwise {
    return this.present ? this.text() : otherwise
  }

  /** A whole number of at least 1. */
  count(): number {
    const value = Number(this.text())
    if (!Number.isSafeInteger(value) || value < 1)
      this.fail(`${this.name} must be a whole number from 1`)
    return value
  }

  duration(): number {
    return parseDuration(this.text()) ?? this.fail(`${this.name} must be a duration such as 5m`)
  }

  durationOrZero(): number {
    return /^0(ms|[smh])?$/.test(this.text()) ? 0 : this.duration()
  }

  /** @param offset a place within the text of this field. */
  fail(message: string, offset = 0): never {
    const isReference = isAlias(this.#node) || this.name === '<<'
    const remedy = isReference
      ? '; a bundle cannot use YAML aliases or merge keys, so write the value out'
      : ''
    throw new BundleError(message + remedy, this.#lineOf(offset))
  }

  #lineOf(offset: number): number {
    const { line } = this.#lines.linePos(this.#offset)
    if (!isScalar(this.#node) || offset === 0) return line
    const text = String(this.#node.value).slice(0, offset)
    const isBlock = this.#node.type === 'BLOCK_LITERAL' || this.#node.type === 'BLOCK_FOLDED'
    return line + text.split('\n').length - 1 + (isBlock ? 1 : 0)
  }

  get #offset(): number {
    return this.#node?.range?.[0] ?? this.#parentOffset
  }

  #child(name: string, node: Node | null): Field {
    return new Field(name, node, this.#lines, this.#offset)
  }
}

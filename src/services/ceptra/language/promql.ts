import { parseDuration } from './duration.js'

/** The functions over a window of samples. */
export const rangeFunctions = [
  'count_over_time',
  'sum_over_time',
  'avg_over_time',
  'min_over_time',
  'max_over_time',
  'last_over_time',
  'quantile_over_time',
  'distinct_over_time',
  'rate',
  'increase',
] as const
export type RangeFunction = (typeof rangeFunctions)[number]

export const isCounterFunction = (fn: RangeFunction): boolean => fn === 'rate' || fn === 'increase'

/** What joins the series of a lane. */
export const aggregations = ['sum', 'count', 'avg', 'min', 'max', 'topk'] as const
export type Aggregation = (typeof aggregations)[number]

export type MatchOperator = '=' | '!=' | '=~' | '!~'

/** One condition on a label. */
export interface Matcher {
  readonly label: string
  readonly operator: MatchOperator
  readonly text: string
}

/** `fn(metric{…}[duration])`. */
export interface RangeQuery {
  readonly fn: RangeFunction
  /** Of `quantile_over_time`: 0 to 1. */
  readonly quantile: number
  /** Of `distinct_over_time`: the label whose values are counted. */
  readonly item: string
  readonly metric: string
  readonly matchers: readonly Matcher[]
  readonly windowMs: number
  /** How long before the evaluation time the window ends; 0 without `offset`. */
  readonly offsetMs: number
}

/** A query: a range, or an aggregation of one. */
export interface Query {
  readonly range: RangeQuery
  readonly aggregation: Aggregation | null
  /** Of `topk`. */
  readonly k: number
  /** Labels of the lanes; null for a bare range, whose lanes are all label values. */
  readonly by: readonly string[] | null
}

/** A query that is none, with the place in its text. */
export class QueryError extends Error {
  readonly offset: number

  constructor(message: string, offset: number) {
    super(message)
    this.name = 'QueryError'
    this.offset = offset
  }
}

const topkMax = 100

/** Parses the part of PromQL that a rule needs.
 *  @throws QueryError saying what was expected. */
export function parseQuery(text: string): Query {
  const tokens = new Tokens(text)
  const query = readQuery(tokens)
  tokens.end()
  return query
}

function readQuery(tokens: Tokens): Query {
  const name = tokens.among(aggregations)
  if (name === undefined) return { range: readRange(tokens), aggregation: null, k: 0, by: null }
  tokens.next()
  const before = readBy(tokens)
  tokens.take('(')
  const k = name === 'topk' ? readK(tokens) : 0
  const range = readRange(tokens)
  tokens.take(')')
  const by = before ?? readBy(tokens) ?? []
  return { range, aggregation: name, k, by }
}

function readBy(tokens: Tokens): string[] | null {
  if (tokens.peek() === 'without')
    tokens.fail('`without` is not supported; name the labels with `by`')
  if (tokens.peek() !== 'by') return null
  tokens.next()
  tokens.take('(')
  const labels: string[] = []
  while (tokens.peek() !== ')') {
    labels.push(tokens.name('a label'))
    if (tokens.peek() !== ')') tokens.take(',')
  }
  tokens.take(')')
  return labels
}

function readK(tokens: Tokens): number {
  const k = tokens.number()
  if (!Number.isInteger(k) || k < 1 || k > topkMax) {
    tokens.fail(`topk takes a whole number from 1 to ${topkMax}`)
  }
  tokens.take(',')
  return k
}

function readRange(tokens: Tokens): RangeQuery {
  const fn = tokens.among(rangeFunctions)
  if (fn === undefined) {
    tokens.fail(`expected one of ${rangeFunctions.join(', ')}, found ${shown(tokens.peek())}`)
  }
  tokens.next()
  tokens.take('(')
  const quantile = fn === 'quantile_over_time' ? readQuantile(tokens) : 0
  const item = fn === 'distinct_over_time' ? readItem(tokens) : ''
  const metric = tokens.name('the name of a metric')
  const matchers = tokens.peek() === '{' ? readMatchers(tokens) : []
  const windowMs = readWindow(tokens)
  const offsetMs = readOffset(tokens, windowMs)
  tokens.take(')')
  return { fn, quantile, item, metric, matchers, windowMs, offsetMs }
}

function readQuantile(tokens: Tokens): number {
  const quantile = tokens.number()
  if (!(quantile >= 0 && quantile <= 1)) tokens.fail('a quantile is a number from 0 to 1')
  tokens.take(',')
  return quantile
}

function readItem(tokens: Tokens): string {
  const label = tokens.name('the label whose values are counted')
  tokens.take(',')
  return label
}

function readMatchers(tokens: Tokens): Matcher[] {
  tokens.take('{')
  const matchers: Matcher[] = []
  while (tokens.peek() !== '}') {
    const label = tokens.name('a label')
    const operator = tokens.next()
    if (!isOperator(operator)) tokens.fail(`expected = != =~ or !~, found ${shown(operator)}`)
    matchers.push({ label, operator, text: tokens.string() })
    if (tokens.peek() !== '}') tokens.take(',')
  }
  tokens.take('}')
  return matchers
}

function readWindow(tokens: Tokens): number {
  if (tokens.peek() !== '[') tokens.fail('a window such as [5m] is missing')
  tokens.next()
  const windowMs = parseDuration(tokens.peek())
  if (windowMs === null)
    tokens.fail(`${shown(tokens.peek())} is not a duration; write for example 5m`)
  tokens.next()
  tokens.take(']')
  return windowMs
}

function readOffset(tokens: Tokens, windowMs: number): number {
  if (tokens.peek() !== 'offset') return 0
  tokens.next()
  const offsetMs = parseDuration(tokens.peek())
  if (offsetMs === null) tokens.fail(`invalid offset ${shown(tokens.peek())}; write for example 5m`)
  // The shifted window must end before the pane that is still being filled.
  if (offsetMs < Math.max(1_000, windowMs / 100)) {
    tokens.fail('an offset must be at least 1s, and at least a hundredth of the window')
  }
  tokens.next()
  return offsetMs
}

const isOperator = (name: string): name is MatchOperator => ['=', '!=', '=~', '!~'].includes(name)
const shown = (token: string): string => (token === '' ? 'the end' : `"${token}"`)

const tokenPattern =
  /\s*(?:#[^\n]*\n?\s*)*("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`|\d+[a-df-z][\da-z]*|[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|[a-zA-Z_:][\w:]*|=~|!~|!=|[=(){}[\],]|\S|$)/gy

/** The tokens of a query, one ahead. */
class Tokens {
  readonly #tokens: { readonly text: string; readonly offset: number }[] = []
  #position = 0

  constructor(source: string) {
    for (const match of source.matchAll(tokenPattern)) {
      const text = match[1] ?? ''
      this.#tokens.push({ text, offset: match.index + match[0].length - text.length })
      if (text === '') break
    }
  }

  peek(): string {
    return this.#tokens[this.#position]?.text ?? ''
  }

  /** The word of the list, not the slice of the source: the engine compares it for each event, and a slice is compared letter by letter. */
  among<Word extends string>(words: readonly Word[]): Word | undefined {
    return words.find((word) => word === this.peek())
  }

  next(): string {
    const text = this.peek()
    this.#position++
    return text
  }

  take(expected: string): void {
    if (this.peek() !== expected) this.fail(`expected "${expected}", found ${shown(this.peek())}`)
    this.#position++
  }

  name(what: string): string {
    if (!/^[a-zA-Z_:]/.test(this.peek())) this.fail(`expected ${what}, found ${shown(this.peek())}`)
    return this.next()
  }

  number(): number {
    const value = this.peek() === '' ? Number.NaN : Number(this.peek())
    if (Number.isNaN(value)) this.fail(`expected a number, found ${shown(this.peek())}`)
    this.#position++
    return value
  }

  string(): string {
    const text = this.peek()
    if (!/^["'`]./s.test(text)) this.fail(`expected a text in quotes, found ${shown(text)}`)
    const read = (escape: string): string =>
      unescaped(escape.slice(1)) ??
      this.fail(`${escape} is not a valid escape; in a regular expression write \\${escape}`)
    const inner = text.slice(1, -1)
    const value = text.startsWith('`') ? inner : inner.replaceAll(escapePattern, read)
    this.#position++
    return value
  }

  end(): void {
    if (this.peek() !== '') this.fail(`expected the end, found ${shown(this.peek())}`)
  }

  fail(message: string): never {
    throw new QueryError(message, this.#tokens[this.#position]?.offset ?? 0)
  }
}

/** The escapes of Go, as in Prometheus, without those for single bytes beyond ASCII. */
const escapePattern = /\\(?:x[0-7][\da-fA-F]|u[\da-fA-F]{4}|U000[\da-fA-F]{5}|[01][0-7]{2}|.)/g
const escapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}

function unescaped(escape: string): string | undefined {
  if (escape.length === 1) return `\\"'`.includes(escape) ? escape : escapes[escape]
  return String.fromCodePoint(
    /^\d/.test(escape) ? parseInt(escape, 8) : parseInt(escape.slice(1), 16),
  )
}

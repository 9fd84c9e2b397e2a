/** Converts between the arguments that a driver accepts and the values in the log.
 *
 *  Drivers disagree about arrays, unused names, `undefined` and booleans. So the log holds one SQL value for each parameter, in the
 *  order of SQLite's parameter numbers, and the trial binds those values in the same way as a replay. */
import { isUtf8 } from 'node:buffer'

import { describeValue, isBytes } from '../../base/values.js'

/** A statement, and what it runs with. */
export interface BoundStatement {
  readonly sql: string
  readonly values: readonly unknown[]
}

interface Occurrence {
  readonly text: string
  readonly offset: number
  /** SQLite's number of the parameter, from 1. */
  readonly number: number
}

/** Comments, quoted text and words are matched only to skip them. The group is a parameter. */
const tokenPattern =
  /--[^\n]*|\/\*[^]*?(?:\*\/|$)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|\ufeff|[\w\u0080-\uffff][\w$\u0080-\uffff]*|(\?\d*|[:@$#](?:[\w$\u0080-\uffff]|::)+(?:\([^\s)]*\))?)/g
const portableName = /^[?:@$](?!__proto__$)[\w$\u0080-\uffff]+$/

/** `node:sqlite` binds NULL for bytes that have no memory behind them. */
const emptyBlob = Buffer.allocUnsafeSlow(1).subarray(0, 0)

/** The parameters of one statement. */
export class Parameters {
  /** The statement in a form whose parameters every driver can bind. Usually it is the original text. */
  readonly portableSql: string
  readonly #sql: string
  readonly #occurrences: readonly Occurrence[]
  /** The first occurrence of each parameter, ordered by number. */
  readonly #distinct: readonly Occurrence[]
  /** The names in `portableSql` without their prefixes; null if all parameters are `?`. */
  readonly #keys: readonly string[] | null
  readonly #isRewritten: boolean

  constructor(sql: string) {
    const occurrences = occurrencesIn(sql)
    const byNumber = new Map(occurrences.toReversed().map((each) => [each.number, each]))
    const distinct = [...byNumber.values()].sort((a, b) => a.number - b.number)
    const names = distinct.map(({ text }) => text.slice(1))
    const isAnonymous = occurrences.every(({ text }) => text === '?')
    const isNamed =
      new Set(names).size === distinct.at(-1)?.number &&
      distinct.every(({ text }) => portableName.test(text))
    this.#sql = sql
    this.#occurrences = occurrences
    this.#distinct = distinct
    this.#isRewritten = !isAnonymous && !isNamed
    this.#keys = isAnonymous ? null : names.map((name, at) => (isNamed ? name : String(at + 1)))
    this.portableSql = this.#isRewritten ? this.#renumbered() : sql
  }

  /** A query with the same parameters, which returns what the driver has bound to each. Text comes as JSON, because some drivers
   *  stop reading at a NUL character, and also as bytes if it may have an unpaired surrogate. */
  get echoSql(): string {
    const rows = this.#occurrences.map(({ text, number }) => `, (${number}, ${text})`)
    return `
      SELECT column1 AS number, iif(typeof(column2) = 'text', json_quote(column2), column2) AS value,
        iif(typeof(column2) = 'text' AND hex('a') = '61' AND instr(CAST(column2 AS BLOB), x'ED'), CAST(column2 AS BLOB), NULL) AS bytes
      FROM (VALUES (0, NULL)${rows.join('')})`
  }

  /** The values for arguments that mean the same to every driver; null for any other arguments. */
  plainValues(given: readonly unknown[]): unknown[] | null {
    const values = this.#keys === null ? given : this.#namedValues(this.#keys, given)
    const isPlain = values?.length === this.#distinct.length && values.every(isSqlValue)
    return isPlain ? values.map(copyValue) : null
  }

  /** The name of each parameter with its prefix, by number. It is null for `?` and for an unused number. */
  get names(): (string | null)[] {
    const names = new Array<string | null>(this.#distinct.at(-1)?.number ?? 0).fill(null)
    for (const { text, number } of this.#distinct) if (text !== '?') names[number - 1] = text
    return names
  }

  /** The values for arguments that are given by SQLite's number of each parameter, or by its name with or without the prefix.
   *  @throws RangeError if one is missing, or a positional one is left over. */
  valuesOf(
    positional: readonly unknown[],
    named: readonly (readonly [string, unknown])[],
  ): unknown[] {
    const count = this.#distinct.at(-1)?.number ?? 0
    if (positional.length > count)
      throw new RangeError(
        `the statement has ${count} parameters, and got ${positional.length} values`,
      )
    const isPlain = this.#keys === null && named.length === 0 && positional.length === count
    if (isPlain) return positional.slice()
    const byName = new Map(named)
    return this.#distinct.map(({ text, number }) => {
      const key = byName.has(text) ? text : text.slice(1)
      if (byName.has(key)) return byName.get(key)
      if (number <= positional.length) return positional[number - 1]
      throw new RangeError(`the parameter ${text === '?' ? number : text} has no value`)
    })
  }

  /** Converts the rows of `echoSql`, read with integers as BigInts. */
  fromEcho(rows: readonly unknown[]): BoundStatement {
    const bound = new Map<number, unknown>()
    const rawTexts = new Set<number>()
    for (const row of rows) {
      const [number, value, bytes] = Object.values(row as object) as unknown[]
      // better-sqlite3 stores an unpaired surrogate as invalid UTF-8, which another driver can bind only as bytes.
      if (isBytes(bytes) && !isUtf8(bytes)) {
        rawTexts.add(Number(number))
        bound.set(Number(number), bytes)
      } else bound.set(Number(number), typeof value === 'string' ? JSON.parse(value) : value)
    }
    return {
      sql: rawTexts.size === 0 ? this.portableSql : this.#renumbered(rawTexts),
      values: this.#distinct.map(({ number }) => copyValue(bound.get(number))),
    }
  }

  /** The values for arguments that some other driver has accepted. Entries without the rule `checksWrites` hold such arguments. */
  lenientValues(given: readonly unknown[]): unknown[] {
    const named = new Map(Object.entries(given.find(isRecord) ?? {}))
    const positional = given.filter((each) => !isRecord(each)).flat()
    let namedCount = 0
    return this.#distinct.map(({ text, number }) => {
      const key = text === '?' ? undefined : [text, text.slice(1)].find((each) => named.has(each))
      const isPositional = text.startsWith('?') && key === undefined
      if (!isPositional) namedCount += 1
      const value = isPositional ? positional[number - 1 - namedCount] : named.get(key ?? text)
      return typeof value === 'boolean' ? BigInt(value) : (value ?? null)
    })
  }

  /** The arguments that bind these values to `portableSql`. */
  argumentsFor(values: readonly unknown[]): readonly unknown[] {
    const bindable = values.some(isEmptyBlob)
      ? values.map((value) => (isEmptyBlob(value) ? emptyBlob : value))
      : values
    if (this.#keys === null) return bindable
    const named: Record<string, unknown> = {}
    this.#keys.forEach((key, at) => (named[key] = bindable[at]))
    return [named]
  }

  /** Rewrites the parameters as `?1`, `?2` and so on, without gaps. @param rawTexts the parameters whose bytes become text. */
  #renumbered(rawTexts?: ReadonlySet<number>): string {
    const names = new Map(this.#distinct.map(({ number }, at) => [number, `?${at + 1}`]))
    let result = ''
    let end = 0
    for (const { text, offset, number } of this.#occurrences) {
      const name = names.get(number) ?? text
      result +=
        this.#sql.slice(end, offset) + (rawTexts?.has(number) === true ? `(${name} || '')` : name)
      end = offset + text.length
    }
    return result + this.#sql.slice(end)
  }

  #namedValues(keys: readonly string[], given: readonly unknown[]): unknown[] | null {
    const [named] = given
    if (this.#isRewritten || given.length !== 1 || !isRecord(named)) return null
    return Object.keys(named).length === keys.length ? keys.map((key) => named[key]) : null
  }
}

/** Copies a caller's arguments, without the values that the statement does not name. @throws TypeError for an object as a value. */
export function copyArguments(sql: string, given: readonly unknown[]): unknown[] {
  const isUsed = (name: string): boolean =>
    /^[$:@?]/.test(name) || ['$', ':', '@', '?'].some((prefix) => sql.includes(prefix + name))
  // A name may be only the beginning of another, so the driver decides whether an object is an error.
  const copyNamed = (value: unknown): unknown =>
    Object(value) === value && !ArrayBuffer.isView(value) ? {} : copyValue(value)
  return given.map((argument) => {
    if (Array.isArray(argument)) return Array.from(argument, copyValue)
    if (!isRecord(argument)) return copyValue(argument)
    return Object.fromEntries(
      Object.entries(argument).map(([name, value]) => [
        name,
        isUsed(name) ? copyNamed(value) : null,
      ]),
    )
  })
}

function copyValue(value: unknown): unknown {
  if (typeof value === 'number' || typeof value === 'string') return value
  if (ArrayBuffer.isView(value)) {
    return Buffer.from(new Uint8Array(value.buffer, value.byteOffset, value.byteLength))
  }
  if (Object(value) !== value && typeof value !== 'symbol') return value
  throw new TypeError(
    `SQLite can bind only numbers, strings, BigInts, bytes and null, not ${describeValue(value)}`,
  )
}

/** Numbers the parameters as SQLite does: sqlite.org/lang_expr.html#parameters. */
function occurrencesIn(sql: string): Occurrence[] {
  const numbers = new Map<string, number>()
  const occurrences: Occurrence[] = []
  let highest = 0
  for (const { 1: text, index: offset } of sql.matchAll(tokenPattern)) {
    if (text === undefined) continue
    const number = /^\?\d/.test(text) ? Number(text.slice(1)) : (numbers.get(text) ?? highest + 1)
    if (text !== '?') numbers.set(text, number)
    highest = Math.max(highest, number)
    occurrences.push({ text, offset, number })
  }
  return occurrences
}

function isSqlValue(value: unknown): boolean {
  // Drivers encode an unpaired surrogate differently.
  if (typeof value === 'string') return !/\p{Cs}/u.test(value)
  if (typeof value === 'bigint') return BigInt.asIntN(64, value) === value
  return typeof value === 'number' || value === null || isBytes(value)
}

function isRecord(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || prototype === Object.prototype
}

const isEmptyBlob = (value: unknown): boolean =>
  typeof value === 'object' && isBytes(value) && value.length === 0

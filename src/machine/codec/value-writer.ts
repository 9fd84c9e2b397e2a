import { types } from 'node:util'

import { copyingSmallValues, ObjectTable } from './object-numbers.js'
import type { ObjectNumbers } from './object-numbers.js'
import { isReference, tags } from './tokens.js'
import type { Token } from './tokens.js'

/** A value that would not be the same after decoding. The message names the place and the remedy. */
export class UnsupportedValue extends Error {}

/** Encoding has stopped at a limit. */
export class ValueTooLarge extends RangeError {}

/** A Map or Set of a transaction has this property, since it is a proxy and lacks the internal type. */
export const viewedCollection = Symbol('viewed collection')

/** A container whose items are being written. */
interface Frame {
  readonly tag: number
  readonly count: number
  /** The elements of an array, or the keys and values of an object. */
  readonly items: readonly unknown[]
  /** Iterates over a container that has no `items`. */
  readonly iterator: Iterator<unknown> | null
  position: number
}

interface WriterOptions {
  /** What errors call the value, such as `state`. */
  readonly name: string
  readonly numbers: ObjectNumbers
  readonly depthMax: number
}

interface ValueOptions extends Partial<Omit<WriterOptions, 'name'>> {
  readonly bytesMax?: number
}

const noOptions: ValueOptions = {}
/** `writeValue` checks its size limit each time that it has written this many bytes. */
const sliceBytes = 256 * 1024
const unsharedBytesMax = 16 * 1024 * 1024
/** A sparse array has millions of these. */
const holeToken: Token = [tags.hole]
const undefinedToken: Token = [tags.undefined]
const pieceBytes = 1024 * 1024
/** What a token is counted as, besides its text or bytes. */
const tokenBytes = 16
/** Listing the keys of a longer array would cost more than writing it. */
const checkedArrayLengthMax = 256
const hole = Symbol('hole')
const noItems: readonly unknown[] = []

/** Appends the tokens of a value in one go. @throws UnsupportedValue, ValueTooLarge */
export function writeValue(
  tokens: Token[],
  value: unknown,
  name: string,
  options: ValueOptions = noOptions,
): Token[] {
  const { bytesMax = Infinity, depthMax = Infinity } = options
  const token = scalarToken(value)
  let writer: ValueWriter | null = null
  let counted = tokens.length
  if (token !== undefined) tokens.push(token)
  else if (options.numbers !== undefined || !writeRecord(tokens, value as object)) {
    const numbers = options.numbers ?? new ObjectTable()
    writer = new ValueWriter(value, { name, numbers, depthMax })
  }
  for (let bytes = 0, isComplete = false; !isComplete;) {
    isComplete = writer?.write(tokens, sliceBytes) ?? true
    while (counted < tokens.length) bytes += leastBytesOf(tokens[counted++] as Token)
    if (bytes > bytesMax) throw new ValueTooLarge(`${name} has more than ${bytesMax} bytes`)
  }
  return tokens
}

/** A shortcut for a plain object of scalars. @returns false for any other value, and then appends nothing. */
function writeRecord(tokens: Token[], value: object): boolean {
  if (Object.getPrototypeOf(value) !== Object.prototype || typeof value === 'function') return false
  const start = tokens.length
  const keys = Reflect.ownKeys(value)
  tokens.push([tags.object, 2 * keys.length])
  const isRecord = keys.every((key) => {
    const property = Object.getOwnPropertyDescriptor(value, key) ?? {}
    if (typeof key === 'symbol' || property.enumerable !== true || !('value' in property))
      return false
    const token = scalarToken(property.value)
    if (token !== undefined) tokens.push(scalarToken(key) as Token, token)
    return token !== undefined
  })
  if (!isRecord) tokens.length = start
  return isRecord
}

/** The tokens of a value as they would be if it shared no small objects. Replicas may differ in that: see `copyingSmallValues`. */
export function withoutSharing(tokens: readonly Token[], value: unknown): readonly Token[] {
  if (!tokens.some(isReference)) return tokens
  const numbers = copyingSmallValues(new ObjectTable())
  return writeValue([], value, 'value', { numbers, bytesMax: unsharedBytesMax })
}

/** A lower bound of a token's encoding, so that nothing is refused that would fit. */
function leastBytesOf(token: Token): number {
  if (typeof token === 'string') return 1 + token.length
  return typeof token === 'object' && token !== null ? 1 + token.length : 1
}

/** Turns a value into tokens, a part at a time. The value must not change until the last part is written. */
export class ValueWriter {
  readonly #options: WriterOptions
  readonly #frames: Frame[]

  constructor(value: unknown, options: WriterOptions) {
    this.#options = options
    this.#frames = [listFrame(tags.array, [value])]
  }

  /** Appends tokens of about `budgetBytes`. @returns whether the value is complete. @throws UnsupportedValue */
  write(tokens: Token[], budgetBytes: number): boolean {
    const frames = this.#frames
    for (let left = budgetBytes; left > 0; left -= tokenBytes) {
      const frame = frames.at(-1)
      if (frame === undefined) return true
      if (frame.position === frame.count) {
        frames.pop()
        continue
      }
      const item = nextItem(frame)
      if (frame.tag >= tags.buffer) {
        tokens.push(item as Uint8Array)
        left -= (item as Uint8Array).length
      } else {
        const scalar = scalarToken(item)
        tokens.push(scalar === undefined ? this.#objectToken(item) : scalar)
        if (typeof item === 'string') left -= item.length
      }
    }
    return false
  }

  #objectToken(value: unknown): Token {
    if (value === hole) return holeToken
    if (typeof value !== 'object' || value === null) throw this.#unsupported(`a ${typeof value}`)
    const number = this.#options.numbers.visit(value)
    if (number >= 0) return [tags.reference, number]
    const tag = tagOf(value)
    if (tag === undefined) throw this.#unsupported(`an instance of ${classOf(value)}`)
    if (tag === tags.date) return [tag, (value as Date).getTime()]
    const { name, depthMax } = this.#options
    if (this.#frames.length > depthMax) {
      throw new UnsupportedValue(`${name} is nested more than ${depthMax} levels deep`)
    }
    const frame = this.#frameOf(tag, value)
    this.#frames.push(frame)
    return [tag, tag >= tags.buffer ? (value as ArrayBuffer).byteLength : frame.count]
  }

  #frameOf(tag: number, value: object): Frame {
    switch (tag) {
      case tags.array:
        return listFrame(tag, this.#elementsOf(value as unknown[]))
      case tags.object:
      case tags.objectWithoutPrototype:
        return listFrame(tag, this.#propertiesOf(value))
      case tags.map: {
        const map = value as Map<unknown, unknown>
        return iteratorFrame(tag, 2 * map.size, keysAndValues(map))
      }
      case tags.set:
        return iteratorFrame(tag, (value as Set<unknown>).size, (value as Set<unknown>).values())
      default: {
        const bytes = tag === tags.arrayBuffer ? new Uint8Array(value as ArrayBuffer) : value
        return listFrame(tag, piecesOf(bytes as Uint8Array))
      }
    }
  }

  #elementsOf(array: readonly unknown[]): readonly unknown[] {
    const lastKey = array.length > checkedArrayLengthMax ? undefined : Object.keys(array).at(-1)
    if (lastKey === undefined || Number(lastKey) >>> 0 === Number(lastKey)) return array
    throw this.#unsupported(`an array with the property ${lastKey}`)
  }

  #propertiesOf(object: object): readonly unknown[] {
    const items: unknown[] = []
    for (const key of Reflect.ownKeys(object)) {
      const property = Object.getOwnPropertyDescriptor(object, key) ?? {}
      if (typeof key === 'symbol' || property.enumerable !== true || !('value' in property)) {
        const what = 'value' in property ? 'hidden or symbol property' : 'getter or setter'
        throw this.#unsupported(`an object with the ${what} ${String(key)}`)
      }
      items.push(key, property.value)
    }
    return items
  }

  #unsupported(what: string): UnsupportedValue {
    const path = this.#frames.slice(1).slice(-16).map(stepOf).join('')
    return new UnsupportedValue(
      `${this.#options.name}${path} is ${what}, which cannot be encoded; use plain objects, arrays, Map, Set, Date, bytes and primitives`,
    )
  }
}

/** Undefined for what is not a scalar. */
export function scalarToken(value: unknown): Token | undefined {
  switch (typeof value) {
    case 'number':
      return Object.is(value, -0) ? [tags.negativeZero] : value
    case 'string':
      return (value as unknown as { isWellFormed(): boolean }).isWellFormed()
        ? value
        : [tags.utf16, Buffer.from(value, 'utf16le')]
    case 'boolean':
      return value
    case 'undefined':
      return undefinedToken
    case 'bigint':
      return [tags.bigint, value.toString(16)]
    case 'object':
    case 'function':
    case 'symbol':
      return value === null ? null : undefined
  }
}

/** By name and internal type instead of identity: a test runner's sandbox has classes of its own. */
const builtIns = new Map<string, readonly [number, (value: object) => boolean]>([
  [
    'Object',
    [tags.object, (value) => Object.getPrototypeOf(Object.getPrototypeOf(value)) === null],
  ],
  ['Array', [tags.array, Array.isArray]],
  ['Map', [tags.map, (value) => types.isMap(value) || isViewed(value)]],
  ['Set', [tags.set, (value) => types.isSet(value) || isViewed(value)]],
  ['Date', [tags.date, types.isDate]],
  ['Buffer', [tags.buffer, types.isUint8Array]],
  ['Uint8Array', [tags.uint8Array, types.isUint8Array]],
  ['ArrayBuffer', [tags.arrayBuffer, types.isArrayBuffer]],
])

const isViewed = (value: object): boolean => Reflect.get(value, viewedCollection) === true

function tagOf(value: object): number | undefined {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Object.prototype) return tags.object
  if (prototype === null) return tags.objectWithoutPrototype
  const builtIn = builtIns.get(classOf(value))
  return builtIn?.[1](value) === true ? builtIn[0] : undefined
}

function classOf(value: object): string {
  const prototype = Object.getPrototypeOf(value) as { constructor?: { name?: string } }
  const name = Object.hasOwn(prototype, 'constructor') ? prototype.constructor?.name : undefined
  return name === undefined || name === '' ? 'an anonymous class' : name
}

const listFrame = (tag: number, items: readonly unknown[]): Frame => ({
  tag,
  count: items.length,
  items,
  iterator: null,
  position: 0,
})

const iteratorFrame = (tag: number, count: number, iterator: Iterator<unknown>): Frame => ({
  tag,
  count,
  items: noItems,
  iterator,
  position: 0,
})

function nextItem(frame: Frame): unknown {
  const position = frame.position++
  if (frame.iterator !== null) return frame.iterator.next().value
  const item = frame.items[position]
  return item === undefined && !(position in frame.items) ? hole : item
}

function* keysAndValues(map: ReadonlyMap<unknown, unknown>): Generator<unknown, void> {
  for (const [key, value] of map) {
    yield key
    yield value
  }
}

function piecesOf(bytes: Uint8Array): readonly Uint8Array[] {
  const pieces: Uint8Array[] = []
  for (let offset = 0; offset < bytes.length; offset += pieceBytes) {
    const length = Math.min(pieceBytes, bytes.length - offset)
    pieces.push(Buffer.from(bytes.buffer, bytes.byteOffset + offset, length))
  }
  return pieces
}

/** The part of a path that leads to the item that a container is at. */
function stepOf({ tag, items, position }: Frame): string {
  if (tag === tags.array) return `[${position - 1}]`
  if (tag === tags.set) return `<member ${position - 1}>`
  if (tag === tags.map) return `<${position % 2 === 1 ? 'key' : 'value'} ${(position - 1) >> 1}>`
  return `.${String(items[position - 2])}`
}

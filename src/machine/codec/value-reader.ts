import { tags } from './tokens.js'
import type { Token } from './tokens.js'

/** A container that waits for items. */
interface Frame {
  readonly tag: number
  readonly container: object
  /** The number of items or bytes that the container still lacks. */
  left: number
  key: unknown
}

/** Reads the value that the tokens hold from `start` to their end. It shares no memory with them.
 *  @param bytesMax bounds what a wrong byte count can allocate. @throws TypeError when they are not one value. */
export function readValue(tokens: readonly Token[], start: number, bytesMax: number): unknown {
  const first = tokens[start]
  if (tokens.length === start + 1 && typeof first !== 'object') return first
  const record = readRecord(tokens, start)
  if (record !== null) return record
  const reader = new ValueReader(bytesMax)
  reader.read(tokens, start)
  return reader.finish()
}

/** A shortcut for the most common input, an object of plain scalars. @returns null for any other value. */
function readRecord(tokens: readonly Token[], start: number): object | null {
  const marker = tokens[start]
  const itemCount = tokens.length - start - 1
  if (
    !Array.isArray(marker) ||
    marker[0] !== tags.object ||
    marker[1] !== itemCount ||
    itemCount % 2 === 1
  )
    return null
  const record: Record<string, unknown> = {}
  for (let at = start + 1; at < tokens.length; at += 2) {
    const key = tokens[at]
    const value = tokens[at + 1]
    if (
      typeof key !== 'string' ||
      key === '__proto__' ||
      (typeof value === 'object' && value !== null)
    )
      return null
    record[key] = value
  }
  return record
}

/** References from this number on name objects outside the value. Encoded bytes never have them. */
export const externalNumbers = 2 ** 40

/** Builds a value from tokens that come a part at a time. */
export class ValueReader {
  readonly #root: unknown[] = []
  readonly #frames: Frame[] = [{ tag: tags.array, container: this.#root, left: 1, key: null }]
  /** The objects read so far, indexed by the numbers that references use. */
  readonly #objects: object[] = []
  readonly #external: readonly object[]
  #bytesLeft: number

  constructor(bytesMax: number, external: readonly object[] = []) {
    this.#external = external
    this.#bytesLeft = bytesMax
  }

  /** @throws TypeError */
  read(tokens: readonly Token[], start = 0): void {
    const frames = this.#frames
    for (let at = start; at < tokens.length; at++) {
      const token = tokens[at] as Token
      const frame = frames.at(-1)
      if (frame === undefined) throw malformed('tokens after the value')
      if (frame.tag >= tags.buffer) addPiece(frame, token)
      else if (typeof token !== 'object' || token === null) addItem(frame, token)
      else if (!Array.isArray(token)) throw malformed('an unknown token')
      else if (token[0] === tags.hole) addHole(frame)
      else addItem(frame, this.#fromMarker(token[0], token[1]))
      while (frames.at(-1)?.left === 0) frames.pop()
    }
  }

  /** @throws TypeError when tokens are missing. */
  finish(): unknown {
    if (this.#frames.length > 0) throw malformed('an incomplete value')
    return this.#root[0]
  }

  #fromMarker(tag: unknown, argument: unknown): unknown {
    switch (tag) {
      case tags.undefined:
        return undefined
      case tags.negativeZero:
        return -0
      case tags.bigint: {
        const text = String(argument)
        return text.startsWith('-') ? -BigInt(`0x${text.slice(1)}`) : BigInt(`0x${text}`)
      }
      case tags.utf16:
        if (!Buffer.isBuffer(argument)) throw malformed('a string without bytes')
        return argument.toString('utf16le')
      case tags.date:
        return this.#numbered(new Date(Number(argument)))
      case tags.reference: {
        const number = countOf(argument)
        const object =
          number < externalNumbers
            ? this.#objects[number]
            : this.#external[number - externalNumbers]
        if (object === undefined) throw malformed('a reference to nothing')
        return object
      }
      default:
        return this.#open(tag as number, countOf(argument))
    }
  }

  #open(tag: number, count: number): object {
    if (tag >= tags.buffer && (this.#bytesLeft -= count) < 0) throw malformed('too many bytes')
    const container = emptyContainer(tag, count)
    this.#frames.push({ tag, container, left: count, key: null })
    return this.#numbered(tag === tags.arrayBuffer ? (container as Uint8Array).buffer : container)
  }

  #numbered(object: object): object {
    this.#objects.push(object)
    return object
  }
}

function emptyContainer(tag: number, count: number): object {
  switch (tag) {
    case tags.array:
      return []
    case tags.object:
      return {}
    case tags.objectWithoutPrototype:
      return Object.create(null) as object
    case tags.map:
      return new Map()
    case tags.set:
      return new Set()
    case tags.buffer:
      return Buffer.alloc(count)
    case tags.uint8Array:
    case tags.arrayBuffer:
      return new Uint8Array(count)
    default:
      throw malformed('an unknown tag')
  }
}

function addItem(frame: Frame, item: unknown): void {
  const { tag, container, key } = frame
  frame.left -= 1
  if (tag === tags.array) (container as unknown[]).push(item)
  else if (tag === tags.set) (container as Set<unknown>).add(item)
  else if (frame.left % 2 === 1) frame.key = item
  else if (tag === tags.map) (container as Map<unknown, unknown>).set(key, item)
  else if (typeof key !== 'string') throw malformed('a key that is not a string')
  else if (key !== '__proto__') (container as Record<string, unknown>)[key] = item
  else Object.defineProperty(container, key, { value: item, ...ordinary })
}

const ordinary = { writable: true, enumerable: true, configurable: true }

function addHole(frame: Frame): void {
  if (frame.tag !== tags.array) throw malformed('a hole outside an array')
  const array = frame.container as unknown[]
  array.length += 1
  frame.left -= 1
}

function addPiece(frame: Frame, piece: Token): void {
  if (!Buffer.isBuffer(piece) || piece.length > frame.left) throw malformed('a wrong byte count')
  const bytes = frame.container as Uint8Array
  bytes.set(piece, bytes.length - frame.left)
  frame.left -= piece.length
}

function countOf(argument: unknown): number {
  if (Number.isSafeInteger(argument) && (argument as number) >= 0) return argument as number
  throw malformed('an invalid count')
}

const malformed = (what: string): TypeError => new TypeError(`the encoded value has ${what}`)

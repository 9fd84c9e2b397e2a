/** Checks and copies the objects that a command has stored. */
import type { Fingerprint } from '../codec/fingerprint.js'
import { ObjectTable } from '../codec/object-numbers.js'
import { isReference, tags } from '../codec/tokens.js'
import type { Token } from '../codec/tokens.js'
import { externalNumbers, ValueReader } from '../codec/value-reader.js'
import { UnsupportedValue, ValueTooLarge, writeValue } from '../codec/value-writer.js'
import { isObject } from './draft.js'
import type { Draft, DraftHost } from './draft.js'
import { pathOf, stepTo } from './paths.js'
import { SmallMap } from './small-map.js'

/** The size limit of one new value. Replicas must agree on it, so it is part of the format. */
const newBytesMax = 16 * 1024 * 1024
/** Together these keep a flat object far below `newBytesMax`. */
const flatKeysMax = 128
const flatTextLengthMax = 16 * 1024

export type Copies = SmallMap<unknown, unknown>

/** The common case, with the same copies and hash as `copyValues`.
 *  @returns null unless each new value is a small object of primitives that is stored once. */
export function copyFlatValues(drafts: readonly Draft[], fingerprint: Fingerprint): Copies | null {
  const values: unknown[] = []
  const found = (value: unknown): unknown => values.push(value)
  for (const draft of drafts) draft.findNew(found)
  if (values.length > 1 && new Set(values).size < values.length) return null
  const copies: Copies = new SmallMap()
  const before = fingerprint.value
  for (const value of values) {
    const copy = copyFlat(value, fingerprint)
    if (copy === null) {
      fingerprint.value = before
      return null
    }
    copies.add(value, copy)
  }
  return copies
}

function copyFlat(value: unknown, fingerprint: Fingerprint): object | null {
  if (!isObject(value) || Object.getPrototypeOf(value) !== Object.prototype) return null
  const keys = Object.getOwnPropertyNames(value)
  if (keys.length > flatKeysMax || Object.getOwnPropertySymbols(value).length > 0) return null
  const tokens: unknown[] = [[tags.object, 2 * keys.length]]
  const copy: Record<string, unknown> = {}
  for (const key of keys) {
    const property = Object.getOwnPropertyDescriptor(value, key)
    const item: unknown = property?.enumerable === true ? property.value : undefined
    if (key === '__proto__' || !isOwnToken(key) || !isOwnToken(item)) return null
    tokens.push(key, item)
    copy[key] = item
  }
  fingerprint.add(tokens)
  return copy
}

function isOwnToken(value: unknown): boolean {
  if (typeof value === 'number') return !Object.is(value, -0)
  if (typeof value !== 'string') return typeof value === 'boolean' || value === null
  const text = value as string & { isWellFormed(): boolean }
  return text.length <= flatTextLengthMax && text.isWellFormed()
}

/** The copies go through the encoding of snapshots. They refer to the objects of the state where the originals refer to views.
 *  @throws UnsupportedValue, ValueTooLarge */
export function copyValues(
  drafts: readonly Draft[],
  fingerprint: Fingerprint,
  { host, root }: { readonly host: DraftHost; readonly root: unknown },
): Copies {
  const external: object[] = []
  const table = new ObjectTable()
  const visit = (object: object): number => {
    const target = host.targetOf(object) as object
    return target === object ? table.visit(object) : externalNumbers + external.push(target) - 1
  }
  const options = { numbers: { visit }, bytesMax: newBytesMax }
  const values: unknown[] = []
  const tokens: Token[] = [null]
  table.visit(values)
  for (const draft of drafts) {
    draft.findNew((value, key) => {
      const start = tokens.length
      values.push(value)
      try {
        writeValue(tokens, value, '', options)
      } catch (error) {
        if (error instanceof UnsupportedValue || error instanceof ValueTooLarge) {
          error.message = pathOf(root, draft.target) + stepTo(draft.target, key) + error.message
        }
        throw error
      }
      fingerprint.add(tokens.slice(start).filter((token) => !isReference(token)))
    })
  }
  tokens[0] = [tags.array, values.length]
  const reader = new ValueReader(Infinity, external)
  reader.read(tokens)
  const copies: Copies = new SmallMap()
  for (const [at, copy] of (reader.finish() as unknown[]).entries()) {
    if (!copies.has(values[at])) copies.add(values[at], copy)
  }
  return copies
}

/** Copies of the results of `apply`. The state machine and the proposer may both change an object later, and a retry must still get
 *  the first answer, so the session table shares no object with either. */
import { deserialize, serialize } from 'node:v8'

import { copyBytes, isBytes } from '../base/values.js'
import { keepBytes } from './kept-bytes.js'
import { jsonOf } from './result.js'
import { resultGone } from './sessions.js'

/** Deeper results, and cyclic ones, are left to the structured clone algorithm. */
const depthMax = 32
/** So are results with more objects, since `copyPlain` copies a shared object once per reference. */
const objectsMax = 10_000
const notPlain = Symbol('not plain data')

type CopyBytes = (bytes: Uint8Array) => Uint8Array

/** What the session table stores for a result: data that a snapshot preserves and whose JSON text is that of the result.
 *  `resultGone` if there is no such data. */
export function keepResult(result: unknown): unknown {
  if (!isObject(result)) return result
  const copy = copyPlain(result, keepBytes)
  return copy === notPlain ? cloneOf(result) : copy
}

/** What the proposer of a session's entry gets: a copy of plain data, or else the result itself, which keeps its class. */
export function firstResult(result: unknown): unknown {
  const copy = copyPlain(result)
  return copy === notPlain ? result : copy
}

/** What a retry gets for a stored result. */
export function repeatedResult(kept: unknown): unknown {
  const copy = copyPlain(kept)
  return copy === notPlain ? deserialize(serialize(kept)) : copy
}

/** Whether a value can change, unlike a primitive. */
const isObject = (value: unknown): value is object =>
  (typeof value === 'object' && value !== null) || typeof value === 'function'

function copyPlain(value: unknown, copyOf: CopyBytes = copyBytes): unknown {
  if (!isObject(value)) return value
  if (isBytes(value)) return copyOf(value)
  try {
    return copyObject(value, depthMax, { objectsLeft: objectsMax }, copyOf)
  } catch {
    // A getter threw.
    return notPlain
  }
}

function copyObject(
  value: object,
  depthLeft: number,
  budget: { objectsLeft: number },
  copyOf: CopyBytes,
): unknown {
  if (isBytes(value)) return copyOf(value)
  if (depthLeft === 0 || --budget.objectsLeft < 0) return notPlain
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Date.prototype) return new Date(value as Date)
  if (prototype !== Object.prototype && prototype !== Array.prototype) return notPlain
  const copy = (Array.isArray(value) ? value.slice() : { ...value }) as Record<string, unknown>
  for (const key of Object.keys(copy)) {
    const member = copy[key]
    if (typeof member === 'symbol') return notPlain
    if (!isObject(member)) continue
    const copied = copyObject(member, depthLeft - 1, budget, copyOf)
    if (copied === notPlain) return notPlain
    copy[key] = copied
  }
  return copy
}

/** Remote clients get JSON text, so where a clone would have other text (`toJSON`, functions), the parsed text is stored. */
function cloneOf(result: object): unknown {
  const text = jsonOf(result)
  try {
    const clone: unknown = deserialize(serialize(result))
    if (jsonOf(clone) === text) return clone
  } catch {
    // It holds something that cannot be cloned; its JSON text may still exist.
  }
  return text === null ? resultGone : JSON.parse(text)
}

/** Code that was deployed before values were checked keeps the conversions of `JSON.stringify`. */
export const mode = { isStrict: false }

const remedies: Readonly<Record<string, string>> = {
  Map: 'convert it with Object.fromEntries() or [...map]',
  Set: 'convert it with [...set]',
  Promise: 'await it first',
  Error: 'use its message',
}

/** @throws TypeError for a value that JSON would change or lose. */
export function toJson(value: unknown): string {
  const isPlain = !mode.isStrict || typeof value === 'string' || Number.isFinite(value)
  const text = JSON.stringify(value ?? null, isPlain ? undefined : refuseLossy) as
    string | undefined
  if (text === undefined) throw notSerializable(`a ${typeof value}`, '')
  return text
}

export function copy(value: unknown): unknown {
  return typeof value === 'string' ? value : JSON.parse(toJson(value))
}

/** A replacer, which sees a value after its `toJSON`. Methods and undefined properties hold no data, and are left out. */
function refuseLossy(this: unknown, key: string, value: unknown): unknown {
  switch (typeof value) {
    case 'object':
      if (value === null) {
        if ((this as Record<string, unknown>)[key] instanceof Date)
          throw notSerializable('an invalid Date', key)
      } else if (!Array.isArray(value)) {
        const type = Object.prototype.toString.call(value).slice('[object '.length, -1)
        if (type !== 'Object' && isLossy(value))
          throw notSerializable(`a value of type ${type}`, key, remedies[type])
      }
      return value
    case 'number':
      if (!Number.isFinite(value)) throw notSerializable(String(value), key)
      return value
    case 'function':
      if (Array.isArray(this)) throw notSerializable('a function', key)
      return value
    case 'bigint':
    case 'symbol':
      throw notSerializable(`a ${typeof value}`, key)
    default:
      return value
  }
}

/** An object with a type of its own is lossless if its data is in its properties. */
const isLossy = (value: object): boolean =>
  value instanceof Error ||
  Symbol.iterator in value ||
  Symbol.asyncIterator in value ||
  'arrayBuffer' in value ||
  Object.keys(value).length === 0

function notSerializable(
  what: string,
  key: string,
  remedy = 'convert it to a string, a number, an array or a plain object',
): TypeError {
  const place = key === '' ? '' : ` (at key ${JSON.stringify(key)})`
  return new TypeError(`${what}${place} is not JSON-serializable; ${remedy}`)
}

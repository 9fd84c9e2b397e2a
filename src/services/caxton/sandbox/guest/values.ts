/** Code that was deployed before values were checked keeps the conversions of `JSON.stringify`. */
export const mode = { isStrict: false, refusesHiddenData: false, honoursDeadlines: false }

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

const resultCharactersMax = 256 * 1024

/** What a handler returned to a sender that did not ask. It may have done so by accident, so no value fails the turn. */
export function resultJson(value: unknown): string {
  try {
    const isTooLong = typeof value === 'string' && value.length > resultCharactersMax
    const text = isTooLong ? value : toJson(value)
    if (text.length <= resultCharactersMax) return text
    return unavailable(`the result has more than ${resultCharactersMax} characters; use ask`)
  } catch (error) {
    return unavailable(String(error))
  }
}

const unavailable = (reason: string): string => JSON.stringify({ unavailable: reason })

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
      if (value !== null && mode.refusesHiddenData) refuseHiddenData(value, key)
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

/** JSON sees only the elements of an array, and the own properties of any other object. */
function refuseHiddenData(value: object, key: string): void {
  if (Array.isArray(value)) {
    const last = Object.keys(value).at(-1) ?? '0'
    if (!/^\d+$/.test(last))
      throw notSerializable(`an array with the property ${last}`, key, 'copy it with [...array]')
    return
  }
  const prototype = Object.getPrototypeOf(value) as object | null
  if (prototype === null || prototype === Object.prototype) return
  const hidden = hiddenDataOf(value, prototype)
  if (hidden !== undefined)
    throw notSerializable(
      `an object with ${hidden}`,
      key,
      'give it a toJSON method, or copy its data into a plain object',
    )
}

/** Private fields cannot be listed, so the source of the class is searched for their use. */
const privateField = /\bthis\??\.#[\w$]+(?![\w$(])/

function hiddenDataOf(value: object, first: object): string | undefined {
  const isEmpty = Object.keys(value).length === 0
  for (
    let prototype: object | null = first;
    prototype !== null && prototype !== Object.prototype;
  ) {
    for (const [name, found] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      const isCode = typeof found.value === 'function'
      if (name === 'constructor' && isCode && privateField.test(String(found.value)))
        return 'private fields'
      // Compilers keep private fields in a WeakMap, which only a getter reveals.
      const isData =
        'value' in found
          ? found.enumerable === true && !isCode && found.value !== undefined
          : isEmpty
      if (isData && !Object.hasOwn(value, name)) return `the inherited property ${name}`
    }
    prototype = Object.getPrototypeOf(prototype) as object | null
  }
  return undefined
}

function notSerializable(
  what: string,
  key: string,
  remedy = 'convert it to a string, a number, an array or a plain object',
): TypeError {
  const place = key === '' ? '' : ` (at key ${JSON.stringify(key)})`
  return new TypeError(`${what}${place} is not JSON-serializable; ${remedy}`)
}

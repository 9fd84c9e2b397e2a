import { CratonError } from '../core/errors.js'

/** `JSON.stringify`, except that it refuses values that it would change: `NaN` becomes `null`, and a `Set` becomes `{}`.
 *  A member that is `undefined` is left out, and `toJSON` is used. @throws invalid_request. */
export function exactJson(value: unknown, { bigint }: { readonly bigint?: 'string' } = {}): string {
  function replace(this: Record<string, unknown>, key: string, member: unknown): unknown {
    if (typeof member === 'bigint' && bigint === 'string') return String(member)
    const what = describeLoss(member, this[key], Array.isArray(this))
    if (what === null) return member
    const message = `${JSON.stringify(key)} is ${what}, which JSON cannot hold; convert it first`
    throw new CratonError('invalid_request', message, { outcome: 'not-applied' })
  }
  try {
    return JSON.stringify(value, replace)
  } catch (error) {
    if (error instanceof CratonError) throw error
    const message = `the request cannot be written as JSON: ${(error as Error).message}`
    throw new CratonError('invalid_request', message, { outcome: 'not-applied' }, { cause: error })
  }
}

/** @param value what `toJSON` of `original` returned, or `original`. */
function describeLoss(value: unknown, original: unknown, isInArray: boolean): string | null {
  if (typeof value === 'string' || typeof value === 'boolean') return null
  if (typeof value === 'number') return Number.isFinite(value) ? null : String(value)
  if (value === undefined) return isInArray ? 'undefined' : null
  if (value === null) return kindOf(original) === 'Date' ? 'an invalid Date' : null
  const kind = kindOf(value)
  return /^(Object|Array|String|Boolean|Number)$/.test(kind) ? null : `of type ${kind}`
}

const kindOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1)

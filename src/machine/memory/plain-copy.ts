import { ClustorError } from '../../base/errors.js'
import { readValue } from '../codec/value-reader.js'
import { UnsupportedValue, writeValue } from '../codec/value-writer.js'

/** A deep copy of a `memory()` state or of a part of it, as ordinary data that may be changed and kept. Use it in place of
 *  `structuredClone`.
 *  @throws ERR_INVALID_ARGUMENT for a value that a state cannot hold. */
export function plainCopy<Value>(value: Value): Value {
  try {
    return readValue(writeValue([], value, 'value'), 0, Infinity) as Value
  } catch (cause) {
    if (!(cause instanceof UnsupportedValue)) throw cause
    throw new ClustorError('ERR_INVALID_ARGUMENT', `plainCopy: ${cause.message}`, { cause })
  }
}

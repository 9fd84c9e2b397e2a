import {
  ClustorError,
  effects,
  errorCodes,
  type ErrorCode,
  type Outcome,
  isError,
} from '../base/errors.js'

/** The properties that native/binding/js_error.cc puts on an error besides its code and message. */
const fieldNames = [
  'errno',
  'syscall',
  'path',
  'segment',
  'offset',
  'firstIndex',
  'lastIndex',
  'ownerPid',
] as const

/** Whether a write that failed with a code may be found when the log is opened again. */
export const outcomeOf = (code: ErrorCode): Outcome => effects[errorCodes[code].effect].outcome

/** Makes the package's error of one that the addon threw. */
export function toClustorError(thrown: unknown): ClustorError {
  if (thrown instanceof ClustorError) return thrown
  const properties = isError(thrown) ? (thrown as Error & Record<string, unknown>) : null
  const code = properties?.['code']
  if (properties === null || !isErrorCode(code)) {
    return new ClustorError('ERR_INTERNAL', `the addon failed: ${String(thrown)}`, {
      cause: thrown,
    })
  }
  const fields = Object.fromEntries(
    fieldNames.flatMap((name) => (name in properties ? [[name, properties[name]]] : [])),
  )
  return new ClustorError(code, properties.message, { fields, outcome: outcomeOf(code) })
}

const isErrorCode = (code: unknown): code is ErrorCode =>
  typeof code === 'string' && Object.hasOwn(errorCodes, code)

/** The one check of the options objects that users pass. A misspelt key would otherwise drop a condition or a limit without notice. */
import { ClustorError } from '../base/errors.js'
import { didYouMean } from '../base/near-miss.js'
import { invalidArgument } from '../base/values.js'

/** Lists the keys of a type. The compiler refuses a list that lacks one or has one too many. */
export const keysOf = <Options>(keys: Readonly<Record<keyof Options, 0>>): readonly string[] =>
  Object.keys(keys)

/** For new calls, and for calls that delete.
 *  @param call names it in the error. @param remedy is added to the error.
 *  @throws ERR_INVALID_ARGUMENT for anything but an object with known keys. */
export function refuseUnknown(
  call: string,
  options: unknown,
  known: readonly string[],
  remedy?: string,
): void {
  const suffix = remedy === undefined ? '' : `; ${remedy}`
  if (!isObject(options)) {
    throw invalidArgument(`the options argument of ${call}`, options, `an object${suffix}`)
  }
  const key = Object.keys(options).find((each) => isUnknown(options, each, known))
  if (key !== undefined) throw unknownOption(`${describe(call, key, known)}${suffix}`, key)
}

/** For calls that earlier releases accepted with any key. It warns once for each call and key, and the key stays ignored.
 *  @param harmful the keys that give a wrong result when they are ignored, each with its remedy.
 *  @throws ERR_INVALID_ARGUMENT for such a key. */
export function warnUnknown(
  call: string,
  options: unknown,
  known: readonly string[],
  harmful: Readonly<Record<string, string>> = noKeys,
): void {
  if (options === undefined || options === null) return
  if (!isObject(options)) {
    warnOnce(`${call} ignores its options argument, which is not an object`)
    return
  }
  for (const key in options) {
    if (!isUnknown(options, key, known)) continue
    if (Object.hasOwn(harmful, key)) {
      throw unknownOption(`${call} has no option ${key}; ${harmful[key]}`, key)
    }
    warnOnce(`${describe(call, key, known)}; it is ignored`)
  }
}

const noKeys = {}
/** A program that passes its own data as options must not fill the memory, or its log. */
const warningsMax = 1_000
const keyLengthMax = 64
const warned = new Set<string>()

/** Emits a process warning, by default about an argument that a released call ignores. */
export function warnOnce(message: string, code = 'CLUSTOR_UNKNOWN_OPTION'): void {
  if (warned.has(message) || warned.size >= warningsMax) return
  warned.add(message)
  process.emitWarning(message, { type: 'ClustorWarning', code })
}

const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

const isUnknown = (options: object, key: string, known: readonly string[]): boolean =>
  !known.includes(key) && Object.hasOwn(options, key) && Reflect.get(options, key) !== undefined

function describe(call: string, key: string, known: readonly string[]): string {
  const shown = key.slice(0, keyLengthMax)
  const nearest = didYouMean(shown, known).replace(/^; /, '')
  return `${call} has no option ${shown} (${nearest || `it takes ${known.join(', ')}`})`
}

const unknownOption = (message: string, option: string): ClustorError =>
  new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { argument: 'options', option } })

import type { IntlRequest } from './guest/bridge.js'
import { primaryWeightOf } from './primary-weights.js'

type Formatter = Record<string, (...values: readonly unknown[]) => unknown>

const types =
  /^(Collator|DateTimeFormat|DisplayNames|(List|Number|RelativeTime)Format|PluralRules)$/
const methods = /^(compare|format(Range)?(ToParts)?|of|resolvedOptions|select)$/
/** Not the locale of the process, which may differ from node to node. */
const defaultLocale = 'en-US'
const cachedMax = 100

/** The versions of the data behind `Intl` and local times, which come with Node.js. */
export const intlVersion = `ICU ${process.versions.icu} (tzdata ${process.versions.tz})`

/** Making a formatter costs a hundred times as much as using it. */
const cached = new Map<string, Formatter>()

/** Serves the agent's `Intl` with the ICU data of Node.js, which is too large for a sandbox. */
export function callIntl(request: IntlRequest, timeZone: string | undefined): unknown {
  const { type, locales, method, values } = request
  if (type === 'Collator' && method === 'primaryWeight') return primaryWeightOf(values[0])
  if (!types.test(type) || !methods.test(method))
    throw new TypeError(`Intl.${type}.${method} is not available`)
  const options =
    type === 'DateTimeFormat' && request.options !== null
      ? { timeZone, ...(request.options as object | undefined) }
      : request.options
  const key = JSON.stringify([type, locales, options])
  let formatter = cached.get(key)
  if (formatter === undefined) {
    const make = Reflect.get(Intl, type) as new (locales: unknown, options: unknown) => Formatter
    formatter = new make([locales ?? [], defaultLocale].flat(), options)
    if (cached.size >= cachedMax) cached.clear()
    if (key.length < 1_000) cached.set(key, formatter)
  }
  return formatter[method]?.(...values)
}

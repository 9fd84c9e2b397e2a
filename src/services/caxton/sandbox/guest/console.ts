import { host } from './host.js'

const causesMax = 5

export function log(...parts: unknown[]): void {
  host({ op: 'log', text: parts.map(format).join(' ') })
}

const ignore = (): void => undefined

export const console = {
  log,
  info: log,
  warn: log,
  error: log,
  debug: log,
  trace: log,
  dir: log,
  table: log,
  group: log,
  groupEnd: ignore,
  // The clock of a turn does not measure computation.
  time: ignore,
  timeEnd: ignore,
  assert: (holds: unknown, ...parts: unknown[]): void => {
    if (!holds) log('Assertion failed', ...parts)
  },
}

/** An error with its stack and its causes. */
export function describeError(error: unknown): string {
  return causesOf(error)
    .map((each) =>
      each instanceof Error ? `${each.name}: ${each.message}\n${each.stack ?? ''}` : format(each),
    )
    .join('Caused by: ')
}

/** The error itself comes first. */
export function causesOf(error: unknown): unknown[] {
  const chain = [error]
  for (let last = error; last instanceof Error && chain.length <= causesMax; last = last.cause)
    if (last.cause !== undefined) chain.push(last.cause)
  return chain
}

function format(value: unknown): string {
  if (value instanceof Error) return describeError(value).trimEnd()
  if (typeof value !== 'object' || value === null) return String(readable(value))
  const ancestors: { readonly given: unknown; readonly shown: unknown }[] = []
  return JSON.stringify(value, function (this: unknown, _, given: unknown) {
    while (ancestors.length > 0 && ancestors.at(-1)?.shown !== this) ancestors.pop()
    if (ancestors.some((each) => each.given === given)) return '[Circular]'
    const shown = readable(given)
    if (typeof shown === 'object' && shown !== null) ancestors.push({ given, shown })
    return shown
  })
}

/** Stands in for what JSON would drop or refuse. */
function readable(value: unknown): unknown {
  if (value instanceof Error) return `${value.name}: ${value.message}`
  if (value instanceof Map) return { Map: [...value] }
  if (value instanceof Set) return { Set: [...value] }
  if (value instanceof RegExp || typeof value === 'symbol') return value.toString()
  if (typeof value === 'function') return `[Function ${value.name}]`
  if (typeof value === 'bigint') return `${value.toString()}n`
  return typeof value === 'number' && !Number.isFinite(value) ? String(value) : value
}

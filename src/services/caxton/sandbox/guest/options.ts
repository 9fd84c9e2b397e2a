/** Reads the options of calls. What cannot be honoured gets a warning, because earlier releases ignored it. */
import { log } from './console.js'
import { mode } from './values.js'

export interface Deadline {
  readonly timeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

type Options = Readonly<Record<string, unknown>>

const knownOptions = {
  fetch: ['method', 'headers', 'body', 'retry', 'timeoutMs', 'signal'],
  ask: ['timeoutMs', 'timeout', 'signal', 'cancelWithCaller'],
  signal: ['timeoutMs', 'timeout', 'signal'],
  sleep: ['signal'],
  send: ['performative', 'conversation', 'inReplyTo', 'afterMs', 'timer'],
  reply: ['performative'],
  after: ['id'],
}

type Method = keyof typeof knownOptions

const warnings = new Set<string>()

/** Once for each sandbox. */
export function warn(text: string): void {
  if (warnings.has(text)) return
  warnings.add(text)
  log(`warning: ${text}`)
}

export function readOptions(method: Method, given: unknown): Options {
  if (given === undefined || given === null) return {}
  if (typeof given !== 'object') {
    warn(`ctx.${method} ignores options that are not an object`)
    return {}
  }
  const known = knownOptions[method]
  for (const name of Object.keys(given).filter((each) => !known.includes(each)))
    warn(`ctx.${method} ignores the unknown option ${name}; it knows ${known.join(', ')}`)
  return given as Options
}

export function milliseconds(what: string, given: unknown): number {
  if (isMilliseconds(given)) return given
  throw new TypeError(`${what} must be a number of milliseconds, and is ${String(given)}`)
}

/** A plain number and `timeout` both stand for `timeoutMs`. */
export function waitDeadline(method: 'ask' | 'signal', given: unknown): Deadline {
  const options = readOptions(method, typeof given === 'number' ? { timeout: given } : given)
  const timeoutMs =
    options.timeoutMs === undefined
      ? timeoutOf(method, options.timeout)
      : milliseconds('timeoutMs', options.timeoutMs)
  return { timeoutMs, signal: signalOf(method, options.signal) }
}

export function cancelWithCallerOf(options: unknown): boolean | undefined {
  const given = (options as Options | null)?.cancelWithCaller
  if (given === undefined || typeof given === 'boolean') return given
  warn('ctx.ask ignores a cancelWithCaller that is not true or false')
  return undefined
}

export function fetchDeadline(given: unknown): Deadline {
  const { timeoutMs, signal } = readOptions('fetch', given)
  return { timeoutMs: timeoutOf('fetch', timeoutMs), signal: signalOf('fetch', signal) }
}

export function signalOf(method: Method, given: unknown): AbortSignal | undefined {
  if (!isHonoured(method, 'signal', given)) return undefined
  if (typeof (given as Partial<AbortSignal>).addEventListener === 'function')
    return given as AbortSignal
  warn(`ctx.${method} ignores a signal that is not an AbortSignal`)
  return undefined
}

function timeoutOf(method: Method, given: unknown): number | undefined {
  if (!isHonoured(method, 'timeout', given)) return undefined
  if (isMilliseconds(given) && given > 0) return given
  warn(`ctx.${method} ignores a timeout that is not a positive number of milliseconds`)
  return undefined
}

/** The journals of code that was deployed earlier were recorded without these options. */
function isHonoured(method: Method, what: string, given: unknown): boolean {
  if (given === undefined || given === null) return false
  if (!mode.honoursDeadlines)
    warn(
      `ctx.${method} ignores this ${what} until you finalize the upgrade and deploy the agent again`,
    )
  return mode.honoursDeadlines
}

const isMilliseconds = (given: unknown): given is number => Number.isFinite(given)

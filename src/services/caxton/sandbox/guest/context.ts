import type { FetchAnswer } from './bridge.js'
import { log } from './console.js'
import { fetchCall, fetchResult } from './fetch.js'
import type { FetchOptions } from './fetch.js'
import { host } from './host.js'
import { said } from './offers.js'
import {
  cancelWithCallerOf,
  fetchDeadline,
  milliseconds,
  readOptions,
  signalOf,
  waitDeadline,
  warn,
} from './options.js'
import type { Deadline } from './options.js'
import { openCalls, turn } from './turn.js'
import { copy, mode, toJson } from './values.js'

/** The agent's state, as JSON by key. */
const texts = new Map<string, string>()

const state = {
  get(key: unknown): unknown {
    const text = texts.get(String(key))
    return text === undefined ? undefined : JSON.parse(text)
  },
  set(key: unknown, value: unknown): void {
    const text = toJson(value)
    texts.set(String(key), text)
    turn().changes.set(String(key), text)
  },
  delete(key: unknown): void {
    texts.delete(String(key))
    turn().changes.set(String(key), null)
  },
  keys: (prefix = ''): string[] => [...texts.keys()].filter((key) => key.startsWith(prefix)),
}

/** A sleep above this is worth a warning about the messages that it holds back. */
const longSleepMs = 5_000

function call(
  request: object,
  { timeoutMs, signal }: Deadline = {},
  isOptional = (): boolean => false,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) throw signal.reason
    const cancel = openCalls().start({ ...request, timeoutMs }, { resolve, reject, isOptional })
    signal?.addEventListener('abort', () => {
      cancel()
      reject(signal.reason as Error)
    })
  })
}

/** A wait has no effect, so one that has lost a race does not keep its turn from ending. */
const wait = (request: object, deadline: Deadline): Promise<unknown> =>
  call(request, deadline, () => true)

function warnOfHeldMessages(method: string): void {
  const to = turn().sends.find((sent) => sent.to !== undefined)?.to
  if (to !== undefined)
    warn(
      `the message to ${to} leaves only when the turn ends, after ${method}; use ctx.ask to deliver it before the wait`,
    )
}

/** Ends a turn without another try. */
class FinalError extends Error {
  override name = 'FinalError'
}

let address = ''

const sentJson = (fields: object, content: unknown): string =>
  `${JSON.stringify(fields).slice(0, -1)},"content":${toJson(content)}}`

/** The second argument of every handler. */
export const ctx = {
  env: {},
  get key(): string | undefined {
    const { receiver } = turn().message
    const slash = receiver.startsWith('capability:') ? -1 : receiver.indexOf('/')
    return slash < 0 ? undefined : receiver.slice(slash + 1)
  },
  get invocationId(): string {
    return `${address}@${turn().message.message_id.replaceAll('%', '%25').replaceAll('@', '%40')}`
  },
  get now(): number {
    return Date.now()
  },
  state,
  send(to: unknown, content: unknown, options: { afterMs?: unknown } | null = {}): void {
    const { sends, elapsedMs } = turn()
    const delay = typeof options?.afterMs === 'number' && { afterMs: options.afterMs + elapsedMs }
    const json = sentJson({ ...readOptions('send', options), ...delay, to: String(to) }, content)
    sends.push(delay === false ? { json, to: String(to) } : { json })
  },
  reply(content: unknown, options?: unknown): void {
    const { performative } = readOptions('reply', options)
    const own = turn()
    const { sender, message_id: inReplyTo } = own.message
    own.sends.push({ json: sentJson({ to: sender, inReplyTo, performative }, content) })
    own.isAnswered = true
  },
  after(afterMs: unknown, content: unknown, options?: unknown): string | undefined {
    const { id } = readOptions('after', options) as { id?: string | number }
    const own = turn()
    const { receiver, message_id: message } = own.message
    const timer = String(id ?? `${message}#${++own.timers}`)
    const json = sentJson(
      { to: receiver, afterMs: Number(afterMs) + own.elapsedMs, timer },
      content,
    )
    own.sends.push({ json, timer })
    // A handler of an earlier release that returns this result must still answer null.
    return mode.isStrict || id !== undefined ? timer : undefined
  },
  cancel(id: unknown): void {
    const own = turn()
    own.sends = own.sends.filter(({ timer }) => timer !== String(id))
    own.cancels ??= []
    own.cancels.push(String(id))
  },
  ask: (to: unknown, content: unknown, options = {}): Promise<unknown> =>
    call(
      {
        op: 'ask',
        to: String(to),
        content: copy(content),
        cancelWithCaller: cancelWithCallerOf(options),
      },
      waitDeadline('ask', options),
    ),
  sleep(given: unknown, options?: unknown): Promise<unknown> {
    const ms = milliseconds('the argument of ctx.sleep', given)
    const signal = signalOf('sleep', readOptions('sleep', options).signal)
    if (ms > longSleepMs) warnOfHeldMessages('ctx.sleep')
    return wait({ op: 'sleep', ms, isAwaited: true }, { signal })
  },
  signal(name: unknown, options = {}): Promise<unknown> {
    if (typeof name !== 'string' || name === '' || name.length > 128)
      throw new TypeError('the name of a signal must be text of 1 to 128 characters')
    warnOfHeldMessages('ctx.signal')
    return wait({ op: 'signal', name }, waitDeadline('signal', options))
  },
  FinalError,
  fetch: async (url: unknown, options: FetchOptions = {}): Promise<object> =>
    fetchResult((await call(fetchCall(url, options), fetchDeadline(options))) as FetchAnswer),
  log,
  write(text: unknown): void {
    if (typeof text !== 'string')
      throw new TypeError(`ctx.write takes a string, and got ${typeof text}`)
    if (text !== '' && turn().message.caller !== undefined) host({ op: 'write', text })
  },
  progress(progress: unknown, total: unknown, message: unknown): void {
    host({ op: 'progress', notice: { progress, total, message } })
  },
  sample: (given: string | object): Promise<unknown> =>
    call({
      op: 'sample',
      params: {
        maxTokens: 1000,
        ...(typeof given === 'string' ? { messages: said(given) } : given),
      },
    }),
  elicit: (message: unknown, requestedSchema: unknown): Promise<unknown> =>
    call({ op: 'elicit', params: { message, requestedSchema } }),
}

/** Gives a new instance its settings, its state and its address, all as JSON. */
export function start(envText: string, stateText: string, addressText: string): void {
  address = JSON.parse(addressText) as string
  ctx.env = Object.freeze(JSON.parse(envText) as object)
  for (const [key, text] of JSON.parse(stateText) as [string, string][]) texts.set(key, text)
}

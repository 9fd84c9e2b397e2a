// The entry points of the guest. A turn that waits for nothing is one call and one text: crossing the boundary is what costs.
import type { Message } from '../../state/types.js'
import type { Bridge } from './bridge.js'
import { fromBase64, toBase64 } from './bytes.js'
import { rejections, reportRejections } from './calls.js'
import { console, describeError } from './console.js'
import { ctx } from './context.js'
import { host } from './host.js'
import { dispatch, offersOf } from './offers.js'
import type { AgentModule } from './offers.js'
import { fetchDeadline } from './options.js'
import { watchPromises } from './races.js'
import { random, reseed } from './random.js'
import { declarationOf, withValidatedTools } from './tools.js'
import { current, openCalls, turn } from './turn.js'
import { mode, resultJson } from './values.js'

export { start } from './context.js'
export { connect } from './host.js'

let agent: AgentModule
/** How the handler ended. */
let outcome:
  | { readonly error: unknown }
  | { readonly stateAtReturn: string | undefined; readonly result: string | undefined }
  | undefined
/** Recorded turns of earlier releases ended when their handler returned, whatever was still open. */
let endsAtReturn = false
/** See `Timing.outlivesFailure`. */
let outlivesFailure = false
const turnEndListeners: (() => void)[] = []

const bridge: Bridge = {
  host,
  call: (request, listener) => openCalls().start(request, listener),
  defer: (task) => openCalls().defer(task),
  timeoutOf: (timeoutMs) => fetchDeadline({ timeoutMs }).timeoutMs,
  isInTurn: () => current.turn !== undefined,
  onTurnEnd: (listener) => turnEndListeners.push(listener),
  toBase64,
  fromBase64,
}
Object.assign(globalThis, { console, [Symbol.for('caxton')]: bridge })
Math.random = random

/** Comes before the agent's module is evaluated. */
export function prepare(seed: string, scriptVersion: string): void {
  reseed(seed)
  mode.isStrict = Number(scriptVersion) >= 1
  mode.refusesHiddenData = Number(scriptVersion) >= 2
  mode.honoursDeadlines = Number(scriptVersion) >= 3
  if (!mode.honoursDeadlines) return
  watchPromises('race', (entrants) => current.turn && openCalls().races.begin(entrants))
  watchPromises('all', (entrants) => current.turn && openCalls().siblings.begin(entrants))
}

export function adopt(exports: AgentModule): void {
  agent = withValidatedTools(exports)
  reportRejections()
}

/** @returns what came of the turn, or '' if promise jobs must run before `take`. */
export function begin(messageText: string, seed: string): string {
  const message = JSON.parse(messageText) as Message
  endsAtReturn = !mode.isStrict && seed.length !== 32
  current.turn = {
    message,
    changes: new Map(),
    sends: [],
    cancels: undefined,
    calls: undefined,
    timers: 0,
    elapsedMs: 0,
    isAnswered: false,
  }
  outcome = undefined
  outlivesFailure = false
  reseed(seed)
  const value = dispatch(agent, message, ctx)
  if (isThenable(value)) {
    value.then(finish).catch((error: unknown) => (outcome = { error }))
    return ''
  }
  finish(value)
  return endsAtReturn || (current.turn.calls === undefined && rejections.size === 0) ? take() : ''
}

export function answer(id: string, text: string, elapsedMs: string, outlives: string): void {
  outlivesFailure = outlives === 'true'
  turn().elapsedMs = Number(elapsedMs)
  openCalls().answer(Number(id), text)
}

export function feed(id: string, part: string, elapsedMs: string): void {
  turn().elapsedMs = Number(elapsedMs)
  openCalls().feed(Number(id), part)
}

/** Runs one zero-delay timer between two parts of a response. @returns '' if there was none. */
export const runDeferred = (): string => (openCalls().runDeferred() ? 'ran' : '')

/** To be called when no promise job is left. @returns what came of the turn, or '' after it ran a task that may have queued jobs. */
export function take(): string {
  const { calls, cancels } = turn()
  if (outcome !== undefined && 'error' in outcome) return takeFailure(outcome.error)
  if (calls?.runDeferred() === true) return ''
  if (outcome === undefined) return waitingJson(undefined)
  if (!endsAtReturn && calls?.isAwaited === true) return waitingJson({ hasReturned: true })
  if (calls !== undefined) for (const listener of turnEndListeners) listener()
  const failedCall = rejections.size === 0 ? undefined : reportRejections()[0]
  if (failedCall !== undefined && !endsAtReturn)
    throw new Error(`a call that was not awaited failed: ${describeError(failedCall)}`)
  const state = outcome.stateAtReturn ?? stateJson()
  const rest = cancels === undefined ? '' : `,"cancels":${JSON.stringify(cancels)}`
  const result = outcome.result === undefined ? '' : `,"result":${outcome.result}`
  let sent = ''
  for (const { json } of turn().sends) sent += sent === '' ? json : `,${json}`
  return `{"kind":"done","state":${state},"sends":[${sent}]${rest}${result}}`
}

function takeFailure(error: unknown): string {
  const { calls } = turn()
  if (calls?.isCompensating() === true) return calls.runDeferred() ? '' : waitingJson(undefined)
  reportRejections()
  const failure = describeError(error)
  if (outlivesFailure && calls?.hasWork === true) return waitingJson({ failure })
  throw new Error(failure)
}

function waitingJson(end: { hasReturned: true } | { failure: string } | undefined): string {
  const news = openCalls().takeNews({ hasEnded: end !== undefined })
  return JSON.stringify({ kind: 'waiting', ...end, ...news })
}

/** QuickJS tells of each promise that is rejected without a handler, and again when it gets one. */
export function track(promise: unknown, reason: unknown, isHandled: boolean): void {
  if (isHandled) rejections.delete(promise)
  else rejections.set(promise, reason)
}

export const offers = (): string => JSON.stringify(offersOf(agent, declarationOf))

export { describeError }

function finish(value: unknown): void {
  const own = turn()
  if (own.message.ask === true && !own.isAnswered) ctx.reply(value)
  const result = own.isAnswered || value === undefined ? undefined : resultJson(value)
  outcome = { stateAtReturn: endsAtReturn ? stateJson() : undefined, result }
}

function stateJson(): string {
  const { changes } = turn()
  return changes.size === 0 ? '[]' : JSON.stringify([...changes])
}

const isThenable = (value: unknown): value is Promise<unknown> =>
  typeof value === 'object' && typeof (value as { then?: unknown } | null)?.then === 'function'

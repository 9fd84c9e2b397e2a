import {
  depthMax,
  idCharactersMax,
  isId,
  isListOf,
  isRecord,
  isText,
  isTooDeep,
  weightOf,
} from '../base/json.js'
import { isRemoteCall } from '../remote/step.js'
import type { StateChange } from '../state/commands.js'
import { contentBytesMax, isPerformative } from '../state/types.js'
import { noticesMax } from './host-services.js'
import type { DeclaredOffers, Progress, SandboxPlan } from './protocol.js'

/** The largest content, and room for the state. */
const turnBytesMax = contentBytesMax + 2 * 1024 * 1024
const sendsMax = 1_000
const timerCharactersMax = 256
export const offersCharactersMax = 256 * 1024

/** Checks what leaves a sandbox. An agent can replace whatever runs beside it, `JSON.stringify` included, so nothing in a result is
 *  trusted: a malformed one would stop every replica that applies it. */
export class Inspection {
  readonly #stateBytesMax: number
  readonly #bytesByKey = new Map<string, number>()
  #stateBytes = 0

  constructor({ state, limits }: SandboxPlan) {
    this.#stateBytesMax = limits.stateBytes
    this.#count(state)
  }

  /** @returns the result as JSON. @throws why the turn fails. */
  pass(given: Progress): string {
    if (!isProgress(given) || given.notices.length > noticesMax)
      throw new Error('the result of its turn is malformed')
    // Nobody may ever read a result, so it does not fail its turn.
    const progress =
      given.kind === 'done' && isTooDeep(given.result)
        ? { ...given, result: { unavailable: `the result is nested more than ${depthMax} deep` } }
        : given
    if (progress.kind === 'done') {
      checkSends(progress.sends)
      this.#checkState(progress.state)
    }
    const text = JSON.stringify(progress)
    if (text.length > 2 * depthMax && isTooDeep(progress, depthMax + 3)) {
      throw new Error(`it sent a value that is nested more than ${depthMax} deep`)
    }
    // No character weighs more than 16 bytes, so most turns need no weighing.
    if (16 * text.length <= turnBytesMax) return text
    const bytes = Math.max(Buffer.byteLength(text), weightOf(progress))
    if (bytes > turnBytesMax)
      throw new Error(`it wrote and sent ${bytes} bytes in one turn; the limit is ${turnBytesMax}`)
    return text
  }

  #checkState(changes: readonly StateChange[]): void {
    const before = this.#stateBytes
    this.#count(changes)
    if (this.#stateBytes <= Math.max(before, this.#stateBytesMax)) return
    if (this.#stateBytesMax === 0) throw new Error('it may keep no state; deploy it without --fast')
    throw new Error(
      `its state would have ${this.#stateBytes} bytes; it may keep ${this.#stateBytesMax}`,
    )
  }

  #count(changes: readonly StateChange[]): void {
    for (const [key, value] of changes) {
      const bytes = value === null ? 0 : key.length + value.length
      this.#stateBytes += bytes - (this.#bytesByKey.get(key) ?? 0)
      if (value === null) this.#bytesByKey.delete(key)
      else this.#bytesByKey.set(key, bytes)
    }
  }
}

/** @throws when MCP clients could not read what a script offers; one bad entry would spoil their list of all agents. */
export function checkOffers(offers: DeclaredOffers): DeclaredOffers {
  const { tools, prompts, resources } = offers
  if (![tools, prompts, resources].every((list) => isListOf(list, isOffer)) || isTooDeep(offers)) {
    throw new Error('its tools, prompts or resources are malformed; see docs/mcp.md')
  }
  // The optional fields of tools have a limit of their own, above which they are left out.
  const essentials = tools.map(({ name, description, inputSchema }) => ({
    name,
    description,
    inputSchema,
  }))
  if (JSON.stringify({ ...offers, tools: essentials }).length > offersCharactersMax) {
    throw new Error(`the descriptions of what it offers exceed ${offersCharactersMax} characters`)
  }
  return { tools, prompts: prompts ?? [], resources: resources ?? [] }
}

function isOffer(offer: unknown): boolean {
  if (!isRecord(offer)) return false
  const { name, description = '', mimeType = '', inputSchema = {}, arguments: given = [] } = offer
  return (
    isId(name) &&
    isText(description) &&
    isText(mimeType) &&
    isRecord(inputSchema) &&
    isListOf(offer.warnings ?? [], isText) &&
    isListOf(given, isOffer)
  )
}

function isProgress(progress: unknown): boolean {
  if (!isRecord(progress) || !isListOf(progress.notices, isNotice)) return false
  if (progress.kind === 'waiting')
    return (
      isListOf(progress.calls, isCall) &&
      isListOf(progress.aborted ?? [], Number.isInteger) &&
      isListOf(progress.outraced ?? [], Number.isInteger) &&
      isListOf(progress.siblings ?? [], (range) => isListOf(range, Number.isInteger)) &&
      (progress.failure === undefined || isText(progress.failure))
    )
  return (
    progress.kind === 'done' &&
    isListOf(progress.state, isChange) &&
    isListOf(progress.cancels ?? [], isText) &&
    isListOf(progress.sends, isRecord)
  )
}

export function isNotice(notice: unknown): boolean {
  if (!isRecord(notice)) return isText(notice)
  return 'offset' in notice
    ? Number.isInteger(notice.offset) && isText(notice.text)
    : Number.isFinite(notice.progress)
}

const isChange = (change: unknown): boolean =>
  Array.isArray(change) && isText(change[0]) && (change[1] === null || isText(change[1]))

function isCall(call: unknown): boolean {
  if (!isRecord(call) || !Number.isInteger(call.id)) return false
  if (!Number.isFinite(call.timeoutMs ?? 0)) return false
  if (call.op === 'signal') return isId(call.name)
  if (call.op === 'remote') return isRemoteCall(call)
  if (call.op === 'sleep') return Number.isFinite(call.ms)
  if (call.op === 'ask') return isId(call.to) && call.content !== undefined
  if (call.op === 'fetch') return isText(call.url)
  return (call.op === 'sample' || call.op === 'elicit') && isRecord(call.params)
}

function checkSends(sends: Extract<Progress, { kind: 'done' }>['sends']): void {
  if (sends.length > sendsMax)
    throw new Error(`it sent ${sends.length} messages in one turn; the limit is ${sendsMax}`)
  for (const {
    to,
    conversation = to,
    inReplyTo = to,
    performative = 'inform',
    afterMs = 0,
    timer = to,
  } of sends) {
    if (!isId(to) || !isId(conversation) || !isId(inReplyTo)) {
      throw new Error(`receivers and ids must be text of 1 to ${idCharactersMax} characters`)
    }
    if (!isText(timer) || timer === '' || timer.length > timerCharactersMax)
      throw new Error(`the id of a timer must be text of 1 to ${timerCharactersMax} characters`)
    if (!isPerformative(performative))
      throw new Error(`there is no performative ${JSON.stringify(performative)}`)
    if (!Number.isFinite(afterMs)) throw new Error('a delay must be a number of milliseconds')
  }
}

import type { Message } from '../../state/types.js'
import { OpenCalls } from './calls.js'

/** What a turn has done so far. */
export interface Turn {
  readonly message: Message
  readonly changes: Map<string, string | null>
  /** Each `Sent` as JSON, so that a content is serialized only once. `to` is set for an undelayed `ctx.send`. */
  sends: { readonly json: string; readonly timer?: string; readonly to?: string }[]
  cancels: string[] | undefined
  /** Made with the first call: most turns have none. */
  calls: OpenCalls | undefined
  timers: number
  /** How far answers have moved the clock. The node counts delays from the start of the turn. */
  elapsedMs: number
  isAnswered: boolean
}

export const current: { turn: Turn | undefined } = { turn: undefined }

/** @throws while the module loads. */
export function turn(): Turn {
  if (current.turn !== undefined) return current.turn
  throw new Error('calls can only be made while a message is handled, not while the module loads')
}

export const openCalls = (): OpenCalls => (turn().calls ??= new OpenCalls())

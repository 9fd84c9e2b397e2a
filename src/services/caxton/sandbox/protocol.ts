import type { StateChange } from '../state/commands.js'
import type { AgentKind, Limits, Message, Performative, Tool } from '../state/types.js'

/** What a sandbox is made from. */
export interface SandboxPlan {
  readonly name: string
  readonly app: string
  readonly kind: AgentKind
  readonly code: Uint8Array
  readonly limits: Limits
  readonly env: Readonly<Record<string, string>>
  readonly state: readonly (readonly [string, string])[]
}

/** What an agent sends, before it has an id. */
export interface Sent {
  readonly to: string
  readonly content: unknown
  readonly performative?: Performative
  readonly conversation?: string
  readonly inReplyTo?: string
  /** Handled so many ms later. */
  readonly afterMs?: number
}

/** What an agent waits for in the middle of a turn. */
export type Call =
  | { readonly id: number; readonly op: 'ask'; readonly to: string; readonly content: unknown }
  | {
      readonly id: number
      readonly op: 'fetch'
      readonly url: string
      readonly method: string
      readonly headers: Readonly<Record<string, string>>
      readonly body: string | null
    }

/** What came of a turn, or of a part of it. */
export type Progress =
  | {
      readonly done: true
      readonly state: readonly StateChange[]
      readonly sends: readonly Sent[]
      readonly logs: readonly string[]
    }
  | { readonly done: false; readonly calls: readonly Call[] }

/** What an agent is given: its message, and the clock and the chance of the whole turn, so that it can run again alike. */
export interface TurnInput {
  readonly message: Message
  readonly at: number
  readonly seed: number
}

/** One agent's code, ready to handle messages, in a worker thread. After anything throws it is not used again. */
export interface Sandbox {
  begin(input: TurnInput): Progress
  /** Goes on with the answer to a call: JSON text. */
  answer(call: number, answer: string): Progress
  /** Memory that it holds, bytes. */
  memoryBytes(): number
  dispose(): void
}

/** From a node to its workers. */
export type ToWorker =
  | {
      readonly op: 'turn'
      readonly turn: number
      readonly agent: string
      readonly input: TurnInput
      /** Present when the worker has no sandbox of the agent. */
      readonly plan: SandboxPlan | null
    }
  | {
      readonly op: 'answer'
      readonly turn: number
      readonly agent: string
      readonly call: number
      readonly answer: string
    }
  /** Loads a script once, to see whether it does and which tools it has. */
  | { readonly op: 'describe'; readonly turn: number; readonly plan: SandboxPlan }
  | { readonly op: 'drop'; readonly agent: string }
  | { readonly op: 'profile'; readonly durationMs: number }
  | { readonly op: 'collect' }

/** From a worker to its node. */
export type FromWorker =
  | {
      readonly turn: number
      readonly progress: Progress
      readonly tookMs: number
      readonly memoryBytes: number
    }
  | { readonly turn: number; readonly error: string; readonly tookMs: number }
  | { readonly turn: number; readonly tools: readonly Tool[]; readonly tookMs: number }
  /** Another turn of the agent failed or is not over: this one was not begun. */
  | { readonly turn: number; readonly lost: true }
  | { readonly profile: string }

/** Shared between a worker and its node: which turn computes, and since when. A worker in an endless loop answers no message, but
 *  this can be read. */
export const watchSlots = { turn: 0, sinceMs: 1, count: 2 } as const

/** A clock that all threads of the process share, ms; wraps after 24 days. */
export function sharedClockMs(): number {
  return Math.floor(Number(process.hrtime.bigint() / 1_000_000n) % 2 ** 31)
}

import type { RemoteCall } from '../remote/calls.js'
import type { StateChange } from '../state/commands.js'
import type { Parts } from '../state/journal.js'
import type {
  AgentKind,
  Deployment,
  Limits,
  Message,
  Offers,
  Performative,
  Tool,
} from '../state/types.js'

/** What a sandbox is made from. */
export interface SandboxPlan {
  readonly name: string
  /** Of the instance, when the agent was addressed as `name/key`. */
  readonly key?: string | undefined
  readonly app: string
  readonly kind: AgentKind
  readonly code: Uint8Array
  readonly limits: Limits
  readonly env: Readonly<Record<string, string>>
  readonly state: readonly (readonly [string, string])[]
  readonly loading?: Deployment['loading']
  /** The time zone of the module's top-level code and of all its turns; by default that of the process. */
  readonly timeZone?: string | undefined
}

/** A tool as its script declares it. The fields of type `unknown` are not checked yet. */
export interface DeclaredTool extends Omit<Tool, 'title' | 'annotations' | 'outputSchema'> {
  readonly title?: unknown
  readonly annotations?: unknown
  readonly outputSchema?: unknown
  readonly validateInput?: unknown
  readonly warnings?: readonly string[]
}

export interface DeclaredOffers extends Omit<Offers, 'tools'> {
  readonly tools: readonly DeclaredTool[]
}

/** What an agent sends, before it has an id. */
export interface Sent {
  readonly to: string
  readonly content: unknown
  readonly performative?: Performative | undefined
  readonly conversation?: string
  readonly inReplyTo?: string | undefined
  /** Handled so many ms later. */
  readonly afterMs?: number
  /** The id by which the agent can cancel or replace a delayed message to itself. */
  readonly timer?: string
}

/** For the model of the MCP client that called, or for its user. */
export interface CallerQuestion {
  readonly op: 'sample' | 'elicit'
  readonly params: Record<string, unknown>
}

/** A line of the agent's log, how far its turn has come, or text for the client that asked. */
export type Notice =
  | string
  | { readonly progress: number; readonly total?: number; readonly message?: string }
  | Output

/** What `ctx.write` wrote, and its place in all that the turn writes. A part may come more than once. */
export interface Output {
  readonly offset: number
  readonly text: string
}

/** What an agent waits for in the middle of a turn. */
export type Call =
  | (CallerQuestion & { readonly id: number })
  | (RemoteCall & { readonly id: number; readonly op: 'remote' })
  /** `isAwaited` tells `ctx.sleep`, which can throw, from the timer of `setTimeout`. */
  | { readonly id: number; readonly op: 'sleep'; readonly ms: number; readonly isAwaited?: true }
  | {
      readonly id: number
      readonly op: 'signal'
      readonly name: string
      readonly timeoutMs?: number
    }
  | {
      readonly id: number
      readonly op: 'ask'
      readonly to: string
      readonly content: unknown
      readonly timeoutMs?: number
      readonly cancelWithCaller?: boolean
    }
  | {
      readonly id: number
      readonly op: 'fetch'
      readonly url: string
      readonly method: string
      readonly headers: Readonly<Record<string, string>>
      readonly body: string | null
      /** A binary body. */
      readonly base64?: string
      /** Whether the agent can take a response that is not text. */
      readonly binary?: boolean
      /** A `RetryOption`, unchecked. */
      readonly retry?: unknown
      /** For all attempts together. */
      readonly timeoutMs?: number
    }

export const callsMax = 1_000
export const errorCharactersMax = 4_000

/** The guest begins the description of what a handler throws with its name. */
export const thrownNameOf = (error: string): string => /^\w+(?=:)/.exec(error)?.[0] ?? 'Error'

/** Calls from the first id to below the second. */
export type IdRange = readonly [firstId: number, endId: number]

/** What came of a turn, or of a part of it. */
export type Progress =
  | {
      readonly kind: 'done'
      readonly state: readonly StateChange[]
      readonly sends: readonly Sent[]
      /** What the handler returned, if its sender did not ask. */
      readonly result?: unknown
      /** Timers of earlier turns that must not fire. */
      readonly cancels?: readonly string[] | undefined
      readonly notices: readonly Notice[]
    }
  | {
      readonly kind: 'waiting'
      readonly calls: readonly Call[]
      /** Calls whose answers the agent no longer wants. */
      readonly aborted?: readonly number[] | undefined
      /** Open calls that have lost a race against a timer, and that another request has followed. */
      readonly outraced?: readonly number[] | undefined
      /** The calls of each `Promise.all` that has rejected, while a later request is open, or once the handler has ended after one. */
      readonly siblings?: readonly IdRange[] | undefined
      /** What the handler has thrown; see `Timing.outlivesFailure`. Its new calls are not made. */
      readonly failure?: string
      /** The handler has returned, and has left these calls open. */
      readonly hasReturned?: true
      readonly notices: readonly Notice[]
    }

/** The same as the node hears of it. */
export type Ran = (
  | Progress
  | {
      readonly kind: 'failed'
      readonly error: string
      /** The error with its stack and causes, for the log, where `error` has only its message. */
      readonly trace?: string | undefined
      readonly notices?: readonly Notice[]
      /** The name of the error, if the script threw it. A limit or a lost worker has none. */
      readonly thrown?: string | undefined
    }
) & {
  readonly tookMs: number
}
export type Ended = Exclude<Ran, { kind: 'waiting' }>

/** What an agent is given: its message, and the clock of the whole turn, so that it can run again alike. */
export interface TurnInput {
  readonly message: Message
  readonly at: number
  /** 32 hex digits. Without it, random numbers derive from the message id, as in recordings of earlier releases. */
  readonly seed?: string | undefined
  /** The message as JSON. */
  readonly text: string
}

/** When and how an answer reaches the agent. Without it, the clock stands still. */
export interface Timing {
  readonly at: number
  readonly parts?: Parts | undefined
  /** If the handler throws while calls are open, the sandbox stays, because its timers may still abort them. */
  readonly outlivesFailure?: true
}

/** The next piece of a response that is still arriving. */
export interface Piece {
  /** A `FetchAnswer` as JSON. */
  readonly part: string
  /** Moves the agent's clock to this time. */
  readonly at?: number | undefined
}

/** One agent's code, ready to handle messages, in a worker thread. After anything throws it is not used again. */
export interface Sandbox {
  begin(input: TurnInput): Progress
  /** Goes on with the answer to a call: JSON text. */
  answer(call: number, answer: string, timing?: Timing): Progress
  /** What a turn that failed had logged. */
  takeNotices?(): Notice[]
  /** Whether the next turn should get a new instance. */
  isWorn?(): boolean
  /** Memory that it holds, bytes. */
  memoryBytes(): number
  dispose(): void
}

/** What a node asks of a worker. Messages and results travel as JSON text, which costs a third of cloning them. */
export type Task =
  | {
      readonly op: 'turns'
      readonly sandbox: string
      readonly messages: readonly string[]
      readonly at: number
      /** One for each message. */
      readonly seeds?: readonly (string | undefined)[] | undefined
      /** Present when the sandbox is to be made first. Its code is empty if the worker has the program. */
      readonly plan: (SandboxPlan & { readonly program: string }) | null
    }
  | {
      readonly op: 'answer'
      readonly sandbox: string
      readonly call: number
      readonly answer: string
      readonly timing?: Timing | undefined
    }
  | {
      readonly op: 'preview'
      readonly sandbox: string
      readonly call: number
      readonly part: string
      readonly at?: number | undefined
      readonly isFirst: boolean
    }
  /** Loads an agent once, to see whether it does and what it offers. */
  | { readonly op: 'describe'; readonly plan: SandboxPlan }
  | { readonly op: 'validate'; readonly schema: string; readonly value: string }
  | { readonly op: 'profile'; readonly durationMs: number }

export type ToWorker =
  | (Task & { readonly id: number })
  | { readonly op: 'drop'; readonly sandbox: string }
  | { readonly op: 'unload'; readonly program: string }

/** What came of a task; empty when nothing did. */
export interface Outcome {
  /** A list of `Ran`. */
  readonly results?: string
  /** Bytes of the sandboxes whose size has changed. */
  readonly sizes?: readonly (readonly [sandbox: string, bytes: number])[]
  /** Bytes of the program that the plan named, if it is loaded. */
  readonly programBytes?: number | undefined
  /** Bytes of the worker's engines. */
  readonly engineBytes?: number
  /** The sandbox should be dropped. */
  readonly isWorn?: boolean
  readonly notices?: readonly Notice[]
  readonly offers?: DeclaredOffers
  readonly profile?: string
  /** Empty for a valid value. */
  readonly issues?: string
  /** The task failed as a whole, in the turn at this position. */
  readonly failure?: { readonly error: string; readonly position: number }
}

export type FromWorker = Outcome & { readonly id: number }

/** Shared between a worker and its node: which task computes, and which of its turns. A worker in an endless loop answers no message,
 *  but this can be read. */
export const watchSlots = { task: 0, position: 1, count: 2 } as const

/** How long an agent may take to load. The libraries in a bundle are parsed and run, which takes longer than a turn. */
export const loadMsOf = ({ code, limits }: Pick<SandboxPlan, 'code' | 'limits'>): number =>
  limits.turnMs + Math.min(50 * (code.length >> 10), 60_000)

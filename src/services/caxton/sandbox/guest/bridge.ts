// The files of this folder run inside QuickJS. They may import each other, and only types from elsewhere.

/** The exports of `main.ts` that the engine calls. */
export type GuestEntry =
  | 'prepare'
  | 'adopt'
  | 'start'
  | 'offers'
  | 'begin'
  | 'answer'
  | 'feed'
  | 'runDeferred'
  | 'take'
  | 'track'
  | 'describeError'

/** A synchronous request to the worker thread. */
export type HostRequest =
  | { readonly op: 'log'; readonly text: string }
  | { readonly op: 'progress'; readonly notice: unknown }
  | { readonly op: 'write'; readonly text: string }
  /** Moves the clock of the turn forward to this time. */
  | { readonly op: 'advance'; readonly to: number }
  | { readonly op: 'random'; readonly bytes: number }
  /** A hash, or an HMAC if there is a key. Bytes are in base64. */
  | { readonly op: 'digest'; readonly hash: string; readonly data: string; readonly key?: string }
  | IntlRequest

/** Calls a method of an `Intl` object. */
export interface IntlRequest {
  readonly op: 'intl'
  readonly type: string
  readonly locales: unknown
  readonly options: unknown
  readonly method: string
  readonly values: readonly unknown[]
}

/** What `fetch` is answered. A body that is not UTF-8 comes in `base64`. */
export interface FetchAnswer {
  readonly status: number
  readonly statusText?: string
  readonly headers: Readonly<Record<string, string>>
  /** Every `Set-Cookie` header, if there are several. */
  readonly cookies?: readonly string[]
  readonly body?: string
  readonly base64?: string
}

/** Hears the answer to a call. */
export interface Listener {
  readonly resolve: (value: unknown) => void
  readonly reject: (error: Error) => void
  /** The next part of a response that is still arriving. After one, `resolve` gets only the rest of the body. */
  readonly onPart?: (part: FetchAnswer) => void
  /** Whether the turn may end without the answer. */
  readonly isOptional?: () => boolean
}

/** What the guest offers to the polyfills, as `globalThis[Symbol.for('caxton')]`. Deployed code contains the polyfills of its day,
 *  so this interface may only grow. */
export interface Bridge {
  readonly host: (request: HostRequest) => unknown
  /** Starts a call. @returns a function that cancels it. @throws outside a turn. */
  readonly call: (request: object, listener: Listener) => () => void
  /** Runs a task when no promise job is left. @returns false if too many ran in a row. */
  readonly defer: (task: () => void) => boolean
  /** Checks the option `timeoutMs`. Absent on nodes of earlier releases. */
  readonly timeoutOf?: (given: unknown) => number | undefined
  readonly isInTurn: () => boolean
  readonly onTurnEnd: (listener: () => void) => void
  readonly toBase64: (bytes: Uint8Array) => string
  readonly fromBase64: (text: string) => Uint8Array<ArrayBuffer>
}

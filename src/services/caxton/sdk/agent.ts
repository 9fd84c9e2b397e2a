/** The types for writing an agent. Import them with `import type`: the package itself does not run in the sandbox. */
import type { Performative, RetryPolicy } from '../state/types.js'

export type { Performative, RetryPolicy }

/** A message as an agent or a client receives it. */
export interface Message<Content = unknown> {
  readonly message_id: string
  /** What the message is for. A reply is `inform`, or `failure` if the turn failed. */
  readonly performative: Performative
  /** An agent's address, or `client`. */
  readonly sender: string
  /** `agent`, `agent/key` or `capability:name`. */
  readonly receiver: string
  /** Any JSON value. caxton does not check it against this type. */
  readonly content: Content
  /** Messages of one conversation are handled in order. */
  readonly conversation_id: string
  readonly in_reply_to?: string | undefined
  /** Whether the sender waits for a reply. */
  readonly ask?: boolean | undefined
  /** The id of the timer that sent this message. */
  readonly timer?: string | undefined
}

/** The default export of an agent's file. One call is one turn: its state changes and sends take effect together, or not at all if
 *  it throws. The result is the reply to a sender that asked; any other can read it by the invocation's id. */
export type Agent<Content = unknown, Reply = unknown> = (
  message: Message<Content>,
  ctx: Context,
) => Reply | Promise<Reply>

/** A value of the export `tools`. MCP clients can call it, and so can a message `{ tool, arguments }`. */
export interface Tool<Arguments = Record<string, unknown>> {
  readonly description?: string
  /** The name that MCP clients show to people. */
  readonly title?: string
  /** A JSON Schema, against which the arguments of MCP clients are validated; or a zod schema, which `validateInput` enforces. */
  readonly inputSchema?: object
  /** Parses the arguments of every caller with the zod schema, and passes the result to `run`. */
  readonly validateInput?: boolean
  /** A JSON Schema or zod schema of the object that `run` returns. MCP clients check the result against it. */
  readonly outputSchema?: object
  /** MCP's hints about the tool, such as `destructiveHint`. */
  readonly annotations?: object
  readonly run: (given: Arguments, ctx: Context) => unknown
}

/** The replicated state of one agent, or of one of its keys. Values are JSON, and are copied in and out. */
export interface State {
  // eslint-disable-next-line @typescript-eslint/no-unnecessary-type-parameters -- The caller knows what it stored.
  get<Value = unknown>(key: string): Value | undefined
  /** @throws TypeError for a value that JSON would change, such as a Map. */
  set(key: string, value: unknown): void
  delete(key: string): void
  keys(prefix?: string): string[]
}

export interface FetchOptions extends WaitOptions {
  /** GET by default. */
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  /** Text and bytes are sent as they are, other values as JSON. */
  readonly body?: unknown
  /** Overrides the agent's `retry` for this request; `false` makes one attempt. The global `fetch` takes it too. */
  readonly retry?: false | Partial<RetryPolicy>
}

export interface WaitOptions {
  /** After this time the call is aborted, and throws an error named `TimeoutError`. By default it waits without limit. */
  readonly timeoutMs?: number
  /** Aborts the call, which then throws the signal's reason. */
  readonly signal?: AbortSignal
}

export interface AskOptions extends WaitOptions {
  /** Whether the asked turn is cancelled when this call times out or is aborted. By default the asked agent's setting decides. */
  readonly cancelWithCaller?: boolean
}

/** A complete response. Redirects are not followed. */
export interface FetchResult {
  readonly ok: boolean
  readonly status: number
  /** Names are in lower case. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
  text(): Promise<string>
  json(): Promise<unknown>
  bytes(): Promise<Uint8Array>
}

/** What an agent can do during a turn. The answer to a call is journaled, so a turn that runs again does not repeat the call. */
export interface Context {
  /** The `env` of app.yaml. */
  readonly env: Readonly<Record<string, string | undefined>>
  /** The part of the address after the slash, if it has one. */
  readonly key: string | undefined
  /** The id by which this turn is signalled, inspected or cancelled. */
  readonly invocationId: string
  /** The turn's clock, in milliseconds since 1970. It advances with each answer, and is the same when the turn runs again. */
  readonly now: number
  readonly state: State
  /** Sends a message when the turn commits, by default in the same conversation. */
  send(
    to: string,
    content: unknown,
    options?: { readonly performative?: Performative; readonly conversation?: string },
  ): void
  /** Replies when the turn commits, in place of the handler's result. */
  reply(content: unknown, options?: { readonly performative?: Performative }): void
  /** Sends a message to this instance later. A timer replaces a pending one with the same id. @returns the timer's id. */
  after(delayMs: number, content: unknown, options?: { readonly id?: string }): string
  /** Cancels a pending timer. */
  cancel(id: string): void
  /** Asks another agent. @returns the content of its reply. @throws if it fails, or waits for this agent. */
  ask<Reply = unknown>(to: string, content: unknown, options?: AskOptions): Promise<Reply>
  /** Waits, for days if need be. The due time outlasts crashes and deployments. */
  sleep(ms: number, options?: Pick<WaitOptions, 'signal'>): Promise<void>
  /** Waits until this invocation has got the signal. A name is signalled once, and every wait for it returns that value. */
  signal<Value = unknown>(name: string, options?: WaitOptions): Promise<Value>
  /** Throw it to fail without another try. */
  readonly FinalError: new (message?: string, options?: ErrorOptions) => Error
  /** Calls a host that the agent was granted. @throws for any other host, or if there is no response. */
  fetch(url: string | URL, options?: FetchOptions): Promise<FetchResult>
  /** Writes a line for `caxton agent logs`. */
  log(...parts: unknown[]): void
  /** Streams text to a client that asked for a stream. */
  write(text: string): void
  /** Reports progress to an MCP client. */
  progress(done: number, total?: number, message?: string): void
  /** Asks the model of the MCP client. @param request a prompt, or the parameters of `sampling/createMessage`. */
  sample(request: string | object): Promise<{
    readonly model: string
    readonly content: { readonly type: string; readonly text?: string }
  }>
  /** Asks the user of the MCP client for an object that fits a JSON Schema. */
  elicit(
    message: string,
    schema: object,
  ): Promise<{
    readonly action: 'accept' | 'decline' | 'cancel'
    readonly content?: Readonly<Record<string, unknown>>
  }>
}

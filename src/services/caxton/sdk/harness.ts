/** The interface of the test harness. */
import type { Message } from './agent.js'
import type { Receipt, SendOptions } from './envelope.js'

export interface HarnessOptions {
  /** Answers the agents' HTTP requests in place of the network. Hosts must still be granted. */
  readonly fetch?: (request: Request) => Response | Promise<Response>
  /** How long one method may wait for the agents. 30,000 by default. */
  readonly timeoutMs?: number
}

/** These override app.yaml, for every agent of the app. */
export interface DeployOptions {
  /** For a single file; its base name by default. */
  readonly name?: string
  readonly hosts?: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** Runs agents in this process, in caxton's sandbox and on its state machine. Failed calls and turns are retried as in a cluster, but
 *  without the pauses between the tries and without opening the agent's circuit breaker. Methods throw `CaxtonError`. */
export interface Harness {
  /** Bundles and deploys a file, or a folder with app.yaml, as `caxton agent deploy` does. */
  deploy(source: string | URL, options?: DeployOptions): Promise<void>
  /** Resolves when the message and all that it caused are handled, except timers that are not due and turns that wait long. */
  send(agent: string, content: unknown, options?: SendOptions): Promise<Receipt>
  /** As `send`. @returns the content of the reply. @throws ERR_AGENT_FAILED when the turn failed. */
  ask<Reply = unknown>(agent: string, content: unknown, options?: SendOptions): Promise<Reply>
  /** Gives an invocation a signal, and resolves as `send`. @param id of the invocation, or `agent/key` for its current turn. */
  signal(id: string, name: string, content?: unknown): Promise<void>
  /** Cancels an invocation, and resolves as `send`. */
  cancel(id: string, options?: { readonly force?: boolean }): Promise<void>
  /** Handles the timers, long sleeps and timeouts that would become due within this time, in their order. `ctx.now` stays the real time. */
  advance(ms: number): Promise<void>
  /** Kills the node and starts another from a snapshot, also in the middle of a turn. A pending `send` or `ask` goes on there. */
  restart(): Promise<void>
  /** A copy of the committed state of a script, or of one of its keys. */
  state(agent: string, options?: Pick<SendOptions, 'key'>): Record<string, unknown>
  logs(agent: string): string[]
  /** Messages that had no effect: their receiver does not exist, or their last try failed. */
  deadLetters(): { readonly message: Message; readonly reason: string }[]
  close(): Promise<void>
}

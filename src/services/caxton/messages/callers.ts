import { CaxtonError } from '../base/errors.js'
import type { Peers } from '../network/peers.js'
import type { CallerQuestion, Notice } from '../sandbox/protocol.js'
import type { Message } from '../state/types.js'

/** A client that stays in touch while an agent handles its message. */
export interface Caller {
  tell(notices: readonly Notice[]): Promise<void>
  ask(question: CallerQuestion): Promise<unknown>
}

/** From the node of an agent to the node of its caller. */
export type CallerRequest = { readonly message: string; readonly receiver?: string } & (
  { readonly notices: readonly Notice[] } | { readonly question: CallerQuestion }
)

/** A person may have to answer, but the agent handles nothing else meanwhile. */
export const questionTimeoutMs = 120_000
const noticeTimeoutMs = 2_000

/** Two receivers may get messages with the same id. */
export const callerKey = (message: string, receiver = ''): string =>
  JSON.stringify([message, receiver])

/** Connects turns with the clients that wait for them, on whichever node those are. */
export class Callers {
  /** The callers on this node, by the ids of their messages, or by `callerKey` if the client chose the id. */
  readonly here = new Map<string, Caller>()
  readonly #peers: Peers

  constructor(peers: Peers) {
    this.#peers = peers
  }

  /** A caller that has gone misses its notices, and the turn goes on. */
  async tell(
    { caller, message_id: message, receiver }: Message,
    notices: readonly Notice[],
  ): Promise<void> {
    if (caller === undefined) return
    await this.#reach(caller, { message, receiver, notices }, noticeTimeoutMs).catch(
      () => undefined,
    )
  }

  async ask(
    { caller, message_id: message, receiver }: Message,
    question: CallerQuestion,
  ): Promise<unknown> {
    if (caller === undefined)
      throw new Error(`ctx.${question.op} needs a message from an MCP client`)
    return this.#reach(caller, { message, receiver, question }, questionTimeoutMs + noticeTimeoutMs)
  }

  async serve(request: CallerRequest): Promise<unknown> {
    const caller =
      this.here.get(callerKey(request.message, request.receiver)) ?? this.here.get(request.message)
    if (caller === undefined)
      throw new CaxtonError(
        'ERR_CALLER_GONE',
        410,
        `the client that sent ${request.message} waits no longer`,
      )
    if ('question' in request) return caller.ask(request.question)
    await caller.tell(request.notices)
    return {}
  }

  #reach(node: string, request: CallerRequest, timeoutMs: number): Promise<unknown> {
    return node === this.#peers.self
      ? this.serve(request)
      : this.#peers.call(node, 'caller', request, { timeoutMs })
  }
}

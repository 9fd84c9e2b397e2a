/** What a program and a node in a thread of its own say to each other: many messages at a time, since each costs both a turn. */
import { ClustorError } from '../../base/errors.js'
import type { ErrorCode, Outcome } from '../../base/errors.js'

/** Whom a call is for: the node, its cluster, a key-value store, its locks, or a raw or typed partition by name. */
export type Callee =
  | 'node'
  | 'cluster'
  | 'key-value'
  | 'locks'
  | { readonly partition: string }
  | { readonly typed: string }

/** From the program to the node. */
export type Request =
  | {
      readonly kind: 'call'
      readonly id: number
      readonly callee: Callee
      readonly method: string
      readonly arguments: readonly unknown[]
      /** Whether it may be aborted: a signal costs more than the call. */
      readonly mayEnd: boolean
    }
  /** Nobody waits for the answer of a call any more. */
  | { readonly kind: 'abort'; readonly id: number }

/** From the node to the program. */
export type Reply =
  | { readonly kind: 'answer'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'refusal'; readonly id: number; readonly error: PlainError }
  | { readonly kind: 'problem'; readonly error: PlainError }

/** An error as it crosses: one of ours without its class, any other as it is. */
export type PlainError =
  | {
      readonly code: ErrorCode
      readonly message: string
      readonly outcome: Outcome
      readonly fields: object
    }
  | { readonly thrown: unknown }

export const plainError = (error: unknown): PlainError =>
  error instanceof ClustorError
    ? {
        code: error.code,
        message: error.message,
        outcome: error.outcome,
        fields: JSON.parse(JSON.stringify(error.fields)) as object,
      }
    : { thrown: error }

export function errorOf(plain: PlainError): Error {
  if ('code' in plain) return clustorErrorOf(plain)
  const { thrown } = plain
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** The same where only errors of ours are expected. */
export function clustorErrorOf(plain: PlainError): ClustorError {
  if (!('code' in plain)) return new ClustorError('ERR_INTERNAL', String(plain.thrown))
  const { code, message, outcome, fields } = plain
  return new ClustorError(code, message, { outcome, fields: { ...fields } })
}

/** Bytes that can cross alone: a view of a larger buffer would take all of it along. */
export const packed = <Value>(value: Value): Value =>
  value instanceof Uint8Array && value.byteLength < value.buffer.byteLength
    ? (Uint8Array.prototype.slice.call(value) as Value)
    : value

/** A `MessagePort` or a `Worker`. */
interface Port {
  postMessage(value: unknown): void
}

/** Posts what was said in a turn as one message. */
export class Outbox<Message> {
  readonly #port: Port
  readonly #unsendable: (message: Message, error: Error) => void
  #messages: Message[] = []

  /** @param unsendable hears of a message that holds what cannot cross, such as a function. */
  constructor(port: Port, unsendable: (message: Message, error: Error) => void) {
    this.#port = port
    this.#unsendable = unsendable
  }

  send(message: Message): void {
    this.#messages.push(message)
    if (this.#messages.length > 1) return
    queueMicrotask(() => {
      const messages = this.#messages
      this.#messages = []
      this.#post(messages)
    })
  }

  #post(messages: readonly Message[]): void {
    try {
      this.#port.postMessage(messages)
    } catch (error) {
      const [first] = messages
      if (messages.length > 1) for (const each of messages) this.#post([each])
      else if (first !== undefined) this.#unsendable(first, error as Error)
    }
  }
}

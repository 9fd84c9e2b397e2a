import type { CallOptions } from '../../transport/wire/call-options.js'

/** Limits the `data` of a request: 16 MiB of statements and parameters, and room for their encoding. */
export const statementsBytesMax = 20 * 1024 * 1024

/** How an interactive transaction begins. Nodes of 0.4.0 know only `areKeysOff`. */
export interface TransactionWish {
  readonly areKeysOff: boolean
  /** Lets it read a snapshot instead of acquiring the write lock. */
  readonly isReadOnly?: boolean
  /** What the caller says about itself, for operators. */
  readonly client?: string | undefined
}

/** How a transaction begins on its caller's node. */
export interface LocalWish extends TransactionWish {
  /** Whether it begins only when all earlier writes are committed, as one on the leader does. */
  readonly readsCommitted?: boolean
}

/** The operation `statements`. Every request is safe to repeat. `data` is a packed `StepList`. */
export type StatementsRequest =
  | { readonly step: 'query'; readonly data: Uint8Array }
  | { readonly step: 'page'; readonly id: string; readonly offset: number }
  | ({ readonly step: 'begin'; readonly id: string; readonly data?: Uint8Array } & TransactionWish)
  | {
      readonly step: 'run'
      readonly id: string
      readonly sequence: number
      readonly data: Uint8Array
    }
  | {
      readonly step: 'commit'
      readonly id: string
      readonly sequence: number
      readonly base: number
    }
  | { readonly step: 'rollback'; readonly id: string }
  | { readonly step: 'take-turn'; readonly id: string; readonly replica: number }
  | { readonly step: 'send-pages'; readonly id: string; readonly data: Uint8Array }
  | { readonly step: 'keep-turn'; readonly id: string; readonly asksForWaiters?: boolean }
  | { readonly step: 'end-turn'; readonly id: string }

/** A reply, or a part of one that exceeds a frame. */
export interface ReplyPage {
  readonly bytes: Uint8Array
  /** Present if more follows: the step `page` fetches it. */
  readonly id?: string
  /** Present if the leader has run the `data` of a `begin`. The bytes are then the reply to that. */
  readonly begun?: { readonly base: number; readonly sequence: number }
}

export interface SqlCallOptions extends CallOptions {
  /** A node may answer a query from its own replica, if that had every acknowledged write this long ago. */
  readonly ageMsMax?: number
}

/** The way on which SQL reaches one partition. */
export interface SqlPartition {
  readonly partition: string
  readonly propose: (
    payload: Uint8Array,
    options: CallOptions,
  ) => Promise<{ readonly result: Uint8Array }>
  readonly statements: (request: StatementsRequest, options: SqlCallOptions) => Promise<ReplyPage>
  /** The step `query` without its encoding, for a caller on the node's thread. @returns null if this node's replica cannot answer. */
  readonly queryHere?: (list: object, options: SqlCallOptions) => Promise<object | null>
  /** Begins a transaction on this node's replica, for a caller on the node's thread. @returns null if it must run on the leader. */
  readonly beginHere?: (wish: LocalWish) => Promise<object | null>
}

/** The key under which the handle of a database has its `SqlPartition`. */
export const sqlPartition = Symbol.for('clustor.sqlPartition')

import type { CallOptions } from '../../transport/wire/call-options.js'

/** The operation `statements`. Every request is safe to repeat. `data` is a packed `StepList`. */
export type StatementsRequest =
  | { readonly step: 'query'; readonly data: Uint8Array }
  | { readonly step: 'page'; readonly id: string; readonly offset: number }
  | { readonly step: 'begin'; readonly id: string; readonly areKeysOff: boolean }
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

/** A reply, or a part of one that exceeds a frame. */
export interface ReplyPage {
  readonly bytes: Uint8Array
  /** Present if more follows: the step `page` fetches it. */
  readonly id?: string
}

/** The way on which SQL reaches one partition. */
export interface SqlPartition {
  readonly propose: (
    payload: Uint8Array,
    options: CallOptions,
  ) => Promise<{ readonly result: Uint8Array }>
  readonly statements: (request: StatementsRequest, options: CallOptions) => Promise<ReplyPage>
}

/** The key under which the handle of a database has its `SqlPartition`. */
export const sqlPartition = Symbol.for('clustor.sqlPartition')

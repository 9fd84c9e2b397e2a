import type { CallOptions } from '../../transport/wire/call-options.js'
import type { ReplyPage, StatementsRequest } from '../../database/statements/steps.js'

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

import { createHash } from 'node:crypto'

import type { RecordTable } from './records.js'

/** Keys and replies together; beyond it the oldest keys are forgotten. Replicas must agree on it, so it is part of the format. */
const bytesMax = 64 * 1024 * 1024
const digestBytes = 16

/** The replies to the newest commands with an idempotency key. Part of the replicated state: what is forgotten depends on nothing
 *  but the order of the entries. */
export class IdempotencyKeys {
  /** The digest of the call, then the reply. */
  readonly table: RecordTable

  constructor(table: RecordTable) {
    this.table = table
  }

  /** Runs a call unless its key is known.
   *  @param run returns the reply, and whether the command ran, so that the reply is remembered.
   *  @returns the first reply, or null if the key belongs to a different call. */
  once(
    { key, call, keysMax }: { key: string; call: Uint8Array; keysMax: number },
    run: () => { readonly reply: Uint8Array; readonly hasRun: boolean },
  ): Uint8Array | null {
    const digest = createHash('sha256').update(call).digest().subarray(0, digestBytes)
    const record = this.table.get(key)
    if (record !== undefined) {
      return digest.equals(record.subarray(0, digestBytes)) ? record.subarray(digestBytes) : null
    }
    const { reply, hasRun } = run()
    if (!hasRun) return reply
    this.table.add(key, Buffer.concat([digest, reply]))
    this.table.trim(keysMax, bytesMax)
    return reply
  }
}

import { createHash } from 'node:crypto'

import { encodeFailure } from '../codec/replies.js'
import type { RecordTable } from '../storage/records.js'

/** The size limit of all keys and replies; beyond it the oldest keys are forgotten. Replicas must agree on it, so it is part of the format. */
export const keyBytesMax = 64 * 1024 * 1024
const digestBytes = 16

/** The replies to the newest commands with an idempotency key. Part of the replicated state: what is forgotten depends on nothing
 *  but the order of the entries. */
export class IdempotencyKeys {
  /** Each record holds the digest of the call, followed by its reply. */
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
    const digest = digestOfCall(call)
    const known = this.find(key)
    if (known !== undefined) return replyTo(digest, known)
    const { reply, hasRun } = run()
    if (hasRun) this.remember(key, { digest, reply }, keysMax)
    return reply
  }

  find(key: string): KeyedReply | undefined {
    const record = this.table.get(key)
    return record && keyedReplyOf(record)
  }

  /** See `mayForgetKey`. */
  mayHaveForgotten(entryCount: number, keysMax: number): boolean {
    return mayForgetKey(entryCount, keysMax, this.table.bytes)
  }

  remember(key: string, { digest, reply }: KeyedReply, keysMax: number): void {
    // A disputed replica may have a key that its leader lacks.
    this.table.delete(key)
    this.table.add(key, Buffer.concat([digest, reply]))
    this.table.trim(keysMax, keyBytesMax)
  }
}

export interface KeyedReply {
  readonly digest: Uint8Array
  readonly reply: Uint8Array
}

export const keyedReplyOf = (record: Uint8Array): KeyedReply => ({
  digest: record.subarray(0, digestBytes),
  reply: record.subarray(digestBytes),
})

/** Whether a key may be gone after this many further entries. No key and reply exceed 4 MiB. */
export const mayForgetKey = (entryCount: number, keysMax: number, storedBytes: number): boolean =>
  entryCount > keysMax || (entryCount > 8 && storedBytes > keyBytesMax / 2)

export const digestOfCall = (call: Uint8Array): Buffer =>
  createHash('sha256').update(call).digest().subarray(0, digestBytes)

/** Null if the key belongs to a different call. */
export const replyTo = (digest: Uint8Array, known: KeyedReply): Uint8Array | null =>
  Buffer.compare(digest, known.digest) === 0 ? known.reply : null

export const keyReused = (name: string): Uint8Array =>
  encodeFailure(
    'ERR_IDEMPOTENCY_KEY_REUSED',
    `the idempotency key of this call of ${name} was used with a different command or input; use a new key`,
  )

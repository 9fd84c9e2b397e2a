import { createHash } from 'node:crypto'

/** Keys and replies together; beyond it the oldest keys are forgotten. Replicas must agree on it, so it is part of the format. */
const bytesMax = 64 * 1024 * 1024
const digestBytes = 16

/** The replies to the newest commands with an idempotency key. Part of the replicated state: what is forgotten depends on nothing
 *  but the order of the entries. */
export class IdempotencyKeys {
  /** Oldest first: the digest of the call, then the reply, in Latin-1. A string costs a fraction of the memory of a Buffer. */
  readonly records: Map<string, string>
  /** Kept, because a new iterator would step over every deleted entry again. */
  #oldest: Iterator<[string, string], undefined> | null = null
  #bytes = 0

  constructor(records = new Map<string, string>()) {
    this.records = records
    for (const [key, record] of records) this.#bytes += key.length + record.length
  }

  /** Runs a call unless its key is known.
   *  @param run returns the reply, and whether the command ran, so that the reply is remembered.
   *  @returns the first reply, or null if the key belongs to a different call. */
  once(
    { key, call, keysMax }: { key: string; call: Uint8Array; keysMax: number },
    run: () => { readonly reply: Uint8Array; readonly hasRun: boolean },
  ): Uint8Array | null {
    const digest = createHash('sha256').update(call).digest().subarray(0, digestBytes)
    const known = this.records.get(key)
    if (known !== undefined) {
      const record = Buffer.from(known, 'latin1')
      return digest.equals(record.subarray(0, digestBytes)) ? record.subarray(digestBytes) : null
    }
    const { reply, hasRun } = run()
    if (hasRun) this.#remember(key, Buffer.concat([digest, reply]).toString('latin1'), keysMax)
    return reply
  }

  #remember(key: string, record: string, keysMax: number): void {
    this.records.set(key, record)
    this.#bytes += key.length + record.length
    while (this.records.size > keysMax || this.#bytes > bytesMax) {
      this.#oldest ??= this.records.entries()
      const { value: oldest } = this.#oldest.next()
      if (oldest === undefined) return
      this.records.delete(oldest[0])
      this.#bytes -= oldest[0].length + oldest[1].length
    }
  }
}

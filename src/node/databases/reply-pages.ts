import { randomUUID } from 'node:crypto'

import { encodeFailure } from '../../machine/codec/replies.js'
import type { ReplyPage } from '../../machine/entries/sql-partition.js'

const pageBytes = 2 * 1024 * 1024
const keptBytesMax = 128 * 1024 * 1024
const keptMs = 10_000

/** Keeps the replies that exceed a frame until their clients have fetched them. */
export class ReplyPages {
  readonly #kept = new Map<string, { readonly reply: Uint8Array; readonly timer: NodeJS.Timeout }>()
  #keptBytes = 0

  first(reply: Uint8Array): ReplyPage {
    if (reply.length <= pageBytes) return { bytes: reply }
    if (this.#keptBytes + reply.length > keptBytesMax) {
      const message = `the leader already holds ${keptBytesMax / 2 ** 20} MiB of large results; read less at a time, or try again`
      return { bytes: encodeFailure('ERR_BUSY', message) }
    }
    const id = randomUUID()
    this.#kept.set(id, { reply, timer: setTimeout(() => this.#forget(id), keptMs).unref() })
    this.#keptBytes += reply.length
    return { bytes: reply.subarray(0, pageBytes), id }
  }

  /** Null for an unknown id. */
  next(id: string, offset: number): ReplyPage | null {
    const kept = this.#kept.get(id)
    if (kept === undefined) return null
    const bytes = kept.reply.subarray(offset, offset + pageBytes)
    kept.timer.refresh()
    if (offset + pageBytes < kept.reply.length) return { bytes, id }
    this.#forget(id)
    return { bytes }
  }

  #forget(id: string): void {
    const kept = this.#kept.get(id)
    clearTimeout(kept?.timer)
    this.#keptBytes -= kept?.reply.length ?? 0
    this.#kept.delete(id)
  }
}

import { createHash } from 'node:crypto'

import type { CommittedEntry } from '../apply/state-machine.js'
import { seedOf } from './entries.js'

/** What a command may use instead of the clock and `Math.random`. It is the same on every replica and in every replay. */
export interface CommandContext {
  /** The leader's clock when it received the command, in milliseconds since 1970. It never goes back within a partition. */
  readonly now: number
  /** The position of the command in the partition's log. */
  readonly index: number
  /** A number from 0 up to, but not including, 1. */
  readonly random: () => number
  /** A version 4 UUID. */
  readonly uuid: () => string
}

/** The random source is SHA-256 of the leader's seed and a counter. It costs nothing unless it is used. */
export class EntryContext implements CommandContext {
  readonly now: number
  readonly index: number
  readonly #payload: Uint8Array
  #draws = 0

  constructor({ index, payload }: CommittedEntry, now: number) {
    this.now = now
    this.index = index
    this.#payload = payload
  }

  get random(): () => number {
    return () => {
      const bytes = this.#draw()
      return (bytes.readUIntBE(0, 6) * 32 + (bytes.readUInt8(6) >> 3)) / 2 ** 53
    }
  }

  get uuid(): () => string {
    return () => {
      const bytes = this.#draw()
      bytes[6] = 0x40 | (bytes.readUInt8(6) & 0x0f)
      bytes[8] = 0x80 | (bytes.readUInt8(8) & 0x3f)
      return bytes.toString('hex', 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
    }
  }

  #draw(): Buffer {
    return createHash('sha256').update(seedOf(this.#payload)).update(`${this.#draws++}`).digest()
  }
}

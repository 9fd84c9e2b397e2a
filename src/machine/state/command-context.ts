import { createHash } from 'node:crypto'

import type { CommittedEntry } from '../../apply/state-machine.js'
import { seedWordsOf } from '../entries/entries.js'

/** When a timer fires. Give either `afterMs` or `atMs`. */
export interface ScheduleOptions {
  /** Milliseconds after the command's `now`. */
  readonly afterMs?: number | undefined
  /** Milliseconds since 1970. A time that has passed fires at once. */
  readonly atMs?: number | undefined
  /** At most 256 characters. The timer replaces a pending one with the same key, and `cancel` can end it. */
  readonly key?: string | undefined
}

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
  /** Calls a command of this machine later, once, through restarts and leader changes. Needs a `storage`. */
  readonly schedule: (command: string, input: unknown, options: ScheduleOptions) => void
  /** Ends the pending timer with this key, if there is one. Needs a `storage`. */
  readonly cancel: (key: string) => void
  /** Publishes a copy of a value to the readers of `events`. Needs a `storage`. */
  readonly emit: (event: unknown) => void
}

type Effects = Pick<CommandContext, 'schedule' | 'cancel' | 'emit'>

/** The random source is SHA-256 of the leader's seed and a counter. It costs nothing unless it is used. */
export class EntryContext implements CommandContext {
  readonly now: number
  readonly index: number
  // The seed is copied, because a command may keep its context, and the payload is only lent. Small integers cost no allocation.
  readonly #seed: readonly number[]
  readonly #effects: Effects | null
  #draws = 0

  constructor({ index, payload }: CommittedEntry, now: number, effects: Effects | null) {
    this.#effects = effects
    this.now = now
    this.index = index
    this.#seed = seedWordsOf(payload)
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

  get schedule(): CommandContext['schedule'] {
    return (command, input, options) => this.#allowed('schedule').schedule(command, input, options)
  }

  get cancel(): CommandContext['cancel'] {
    return (key) => this.#allowed('cancel').cancel(key)
  }

  get emit(): CommandContext['emit'] {
    return (event) => this.#allowed('emit').emit(event)
  }

  #allowed(name: string): Effects {
    if (this.#effects !== null) return this.#effects
    throw new TypeError(`${name} needs a storage; add storage: memory() in a new version`)
  }

  #draw(): Buffer {
    const seed = Buffer.alloc(4 * this.#seed.length)
    this.#seed.forEach((word, at) => seed.writeInt32LE(word, 4 * at))
    return createHash('sha256').update(seed).update(`${this.#draws++}`).digest()
  }
}

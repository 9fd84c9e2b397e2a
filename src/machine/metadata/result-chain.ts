import { mix } from '../codec/fingerprint.js'

/** The hash of the fingerprints of a partition's first `count` commands. Both numbers are modulo 2^32. */
export interface ResultCheck {
  readonly count: number
  readonly hash: number
}

/** A check is older than its entry by the commands that were in flight. An older one than this is skipped; the next covers it. */
const recentCountMax = 8192

/** Detects a replica whose commands give other results than they gave on the leader, now or before a restart. */
export class ResultChain {
  #count: number
  #hash: number
  #recent: Uint32Array | null = null
  /** How many hashes before the newest one are in `#recent`. */
  #recentCount = 0

  constructor({ count, hash }: ResultCheck) {
    this.#count = count
    this.#hash = hash
  }

  get count(): number {
    return this.#count
  }

  get newest(): ResultCheck {
    return { count: this.#count, hash: this.#hash }
  }

  add(fingerprint: number): void {
    this.#recent ??= new Uint32Array(recentCountMax)
    this.#recent[this.#count % recentCountMax] = this.#hash
    this.#recentCount = Math.min(this.#recentCount + 1, recentCountMax)
    this.#count = (this.#count + 1) >>> 0
    this.#hash = mix(this.#hash, fingerprint) >>> 0
  }

  /** A new version begins a new chain. Checks of the old one that are still in flight are skipped. */
  restart(): void {
    this.#hash = 0
    this.skipEarlierChecks()
  }

  skipEarlierChecks(): void {
    this.#count = (this.#count + 1) >>> 0
    this.#recentCount = 0
  }

  contradicts({ count, hash }: ResultCheck): boolean {
    const age = (this.#count - count) >>> 0
    if (age > this.#recentCount) return false
    return hash !== (age === 0 ? this.#hash : this.#recent?.[count % recentCountMax])
  }
}

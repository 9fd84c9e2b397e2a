import type { LeaseName } from './extended-commands.js'

/** What a lease, and the attachment of a key to a shared one, take in memory besides the key. */
export const leaseOverheadBytes = 160

/** A renewal replaces the record, so a snapshot needs no deep copy. */
export interface LeaseRecord {
  readonly name: LeaseName
  readonly ttlMs: number
  /** The index of the entry that granted or last renewed it. */
  readonly renewed: number
  /** How many checkpoints there had been by then. */
  readonly checkpoints: number
  /** Not replicated: this process's monotonic clock when it learned of that entry, which is after the client sent it. */
  readonly seenAtMs: number
}

/** The replicated table of leases, and which keys end with each. */
export class Leases {
  readonly records = new Map<LeaseName, LeaseRecord>()
  /** The shared lease of each key that has one. */
  readonly owners = new Map<string, number>()
  readonly #keys = new Map<number, Set<string>>()
  #bytes = 0
  #checkpoints = 0
  #checkpointAtMs = performance.now()

  get bytes(): number {
    return this.#bytes
  }

  get checkpoints(): number {
    return this.#checkpoints
  }

  /** Not replicated: when this process learned of the last checkpoint. */
  get checkpointAtMs(): number {
    return this.#checkpointAtMs
  }

  noteCheckpoints(count: number): void {
    this.#checkpoints = count
    this.#checkpointAtMs = performance.now()
  }

  /** Grants or renews a lease. */
  set(name: LeaseName, ttlMs: number, renewed: number, checkpoints = this.#checkpoints): void {
    if (!this.records.has(name)) this.#bytes += nameBytes(name)
    this.records.set(name, { name, ttlMs, renewed, checkpoints, seenAtMs: performance.now() })
  }

  /** Forgets a lease, whose keys must have been detached. */
  delete(name: LeaseName): void {
    if (this.records.delete(name)) this.#bytes -= nameBytes(name)
  }

  attach(key: string, id: number): void {
    this.owners.set(key, id)
    this.#keys.set(id, (this.#keys.get(id) ?? new Set()).add(key))
    this.#bytes += nameBytes(key)
  }

  /** Frees a key from its TTL or its shared lease. */
  detach(key: string): void {
    this.delete(key)
    const id = this.owners.get(key)
    if (id === undefined) return
    this.owners.delete(key)
    const keys = this.#keys.get(id)
    keys?.delete(key)
    if (keys?.size === 0) this.#keys.delete(id)
    this.#bytes -= nameBytes(key)
  }

  keyCount(name: LeaseName): number {
    return typeof name === 'string' ? 1 : (this.#keys.get(name)?.size ?? 0)
  }

  /** Sorted, so that every replica deletes them in the same order. */
  keysOf(name: LeaseName): string[] {
    return typeof name === 'string' ? [name] : [...(this.#keys.get(name) ?? [])].sort()
  }
}

const nameBytes = (name: LeaseName): number =>
  leaseOverheadBytes + (typeof name === 'string' ? name.length : 0)

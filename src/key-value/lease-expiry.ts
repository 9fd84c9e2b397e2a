import { hasCode } from './calls.js'
import { encodeExtendedCommand, leaseKeysMax } from './extended-commands.js'
import type { DueLease, ExtendedCommand, LeaseName } from './extended-commands.js'
import type { LeaseInfo } from './extended-queries.js'
import type { KeyValueHost } from './host.js'
import type { LeaseRecord, Leases } from './leases.js'
import type { Store } from './store.js'

const sweepMs = 100
/** About a millisecond of work. */
const sweptLeasesMax = 50_000
/** After a failed proposal, such as under overload or on a frozen partition. */
const retryMs = 250
/** A new leader ends no lease for this long, or for its TTL if that is less: nobody could renew it while there was no leader. */
const graceMsMax = 5_000
/** The time that one checkpoint stands for. Part of the replicated rules. */
export const checkpointMs = 60_000

/** Ends leases by proposing their expiry, while this replica leads.
 *
 *  Only monotonic clocks are used, and none is compared with another node's. A replica counts a TTL from when it applied the renewal,
 *  which is after the holder sent it, so it can only be late. An expiry names the renewal that it has seen, and has no effect if
 *  another one reaches the log first. Checkpoints record in the log that time has passed, so a restart does not begin a long TTL anew. */
export class LeaseExpiry {
  readonly #store: Store
  readonly #host: () => KeyValueHost
  #timer: NodeJS.Timeout | null = null
  #isClosed = false
  #leadsSinceMs: number | null = null
  /** Where the sweep goes on. */
  #cursor: { readonly leases: Leases; readonly records: Iterator<LeaseRecord> } | null = null
  #proposed: Uint8Array | null = null
  /** Leases per expiry. It shrinks until an expiry fits the node's `proposalBytesMax`. */
  #dueMax = leaseKeysMax

  constructor(store: Store, host: () => KeyValueHost) {
    this.#store = store
    this.#host = host
  }

  /** Starts sweeping if there are leases. A store without any has no timer. */
  schedule(delayMs = sweepMs): void {
    if (this.#timer !== null || this.#proposed !== null || this.#isClosed) return
    if (this.#store.leases.records.size > 0) {
      this.#timer = setTimeout(() => this.#sweep(), delayMs).unref()
    }
  }

  /** Whether these are the bytes that this object is proposing. */
  hasProposed(payload: Uint8Array): boolean {
    return this.#proposed !== null && Buffer.compare(this.#proposed, payload) === 0
  }

  /** @param name a lease, or a key, which stands for whatever ends it. */
  describe(name: LeaseName): LeaseInfo | null {
    const { leases } = this.#store
    const owner = typeof name === 'string' ? leases.owners.get(name) : undefined
    const lease = leases.records.get(owner ?? name)
    if (lease === undefined) return null
    return {
      id: typeof lease.name === 'number' ? lease.name : null,
      ttlMs: lease.ttlMs,
      remainingMs: Math.max(0, Math.floor(this.#deadlineMs(lease) - performance.now())),
      keys: leases.keysOf(lease.name),
    }
  }

  close(): void {
    this.#isClosed = true
    if (this.#timer !== null) clearTimeout(this.#timer)
  }

  #sweep(): void {
    this.#timer = null
    const nowMs = performance.now()
    const leads = this.#host().leads() && !this.#store.isRestoring
    this.#leadsSinceMs = leads ? (this.#leadsSinceMs ?? nowMs) : null
    const command = leads ? this.#nextCommand(nowMs) : null
    if (command === null) {
      this.schedule()
      return
    }
    const due = command.kind === 'expire' ? command.leases : []
    const keyCount = due.reduce((sum, [name]) => sum + this.#store.leases.keyCount(name), 0)
    const isFull = due.length === this.#dueMax || keyCount > leaseKeysMax
    const resume = (delayMs: number): void => {
      this.#proposed = null
      this.schedule(delayMs)
    }
    this.#proposed = encodeExtendedCommand(command)
    // A lease that is still due is found again by a later sweep.
    this.#host()
      .propose(this.#proposed)
      .then(
        () => resume(isFull ? 0 : sweepMs),
        (error: unknown) => {
          const canSplit = hasCode(error, 'ERR_TOO_LARGE') && due.length > 1
          if (canSplit) this.#dueMax = Math.floor(due.length / 2)
          resume(canSplit ? 0 : retryMs)
        },
      )
  }

  #nextCommand(nowMs: number): ExtendedCommand | null {
    const { leases } = this.#store
    if (this.#cursor?.leases !== leases) this.#cursor = { leases, records: leases.records.values() }
    const { records } = this.#cursor
    const isCheckpointDue = nowMs - leases.checkpointAtMs >= checkpointMs
    const due: DueLease[] = []
    for (let swept = 0; swept < sweptLeasesMax && due.length < this.#dueMax; swept++) {
      const next = records.next()
      if (next.done === true) {
        this.#cursor = null
        break
      }
      const lease = next.value
      if (isCheckpointDue && lease.ttlMs > checkpointMs) {
        this.#cursor = null
        return { kind: 'checkpoint', previous: leases.checkpoints }
      }
      if (this.#deadlineMs(lease) <= nowMs) due.push([lease.name, lease.renewed])
    }
    return due.length === 0 ? null : { kind: 'expire', leases: due }
  }

  #deadlineMs({ ttlMs, seenAtMs, checkpoints }: LeaseRecord): number {
    const { leases } = this.#store
    // The period of the first checkpoint after a renewal began before it, and does not count.
    const periods = leases.checkpoints - checkpoints - 1
    const startMs =
      periods > 0 ? Math.min(seenAtMs, leases.checkpointAtMs - periods * checkpointMs) : seenAtMs
    const graceEndMs = (this.#leadsSinceMs ?? -Infinity) + Math.min(ttlMs, graceMsMax)
    return Math.max(startMs + ttlMs, graceEndMs)
  }
}

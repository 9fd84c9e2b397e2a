/** Resolves host names for outgoing connections. With one silent name server a lookup takes 5 s or more, longer than a connection
 *  attempt may, so a lookup outlives the attempt that began it and its result serves later ones. */
import dns from 'node:dns/promises'
import type { LookupAddress, LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'

/** Returns every address of a host, as `dns.lookup` does. */
export type Resolve = (host: string, options: LookupOptions) => Promise<LookupAddress[]>

/** How long a lookup may take before the previous addresses are used. */
const freshWaitMs = 250
const hostsMax = 1_024

/** Runs one lookup per host at a time, since each blocks a thread of the pool that also does file I/O. */
export class HostLookup {
  readonly #resolve: Resolve
  readonly #previous = new Map<string, LookupAddress[]>()
  readonly #pending = new Map<string, Promise<LookupAddress[]>>()

  constructor(resolve: Resolve) {
    this.#resolve = resolve
  }

  /** The `lookup` option of `net.connect`. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    this.addressesOf(host, options).then(
      (addresses) => {
        if (options.all === true) callback(null, addresses)
        else callback(null, addresses[0]?.address ?? '', addresses[0]?.family)
      },
      (error: unknown) => callback(error as NodeJS.ErrnoException, []),
    )
  }

  /** Whether connections to this host wait for its lookup. */
  isWaitingFor(host: string): boolean {
    return this.#pending.has(host) && !this.#previous.has(host)
  }

  /** What the last lookup of a host has given; empty for an IP address. */
  lastAddressesOf(host: string): string[] {
    return (this.#previous.get(host) ?? []).map(({ address }) => address)
  }

  /** The current addresses, or the previous ones while the name servers are slow or fail. */
  addressesOf(host: string, options: LookupOptions): Promise<LookupAddress[]> {
    const pending = this.#pending.get(host)
    if (pending !== undefined) return pending
    const previous = this.#previous.get(host)
    const fresh = this.#refresh(host, options).finally(() => this.#pending.delete(host))
    const answer =
      previous === undefined
        ? fresh
        : Promise.race([fresh, delay(freshWaitMs, previous, { ref: false })])
    this.#pending.set(host, answer)
    return answer
  }

  async #refresh(host: string, options: LookupOptions): Promise<LookupAddress[]> {
    const previous = this.#previous.get(host)
    try {
      const addresses = await this.#resolve(host, options)
      if (this.#previous.size >= hostsMax) this.#previous.clear()
      this.#previous.set(host, addresses)
      return addresses
    } catch (error) {
      const isTemporary = (error as NodeJS.ErrnoException).code !== 'ENOTFOUND'
      if (isTemporary && previous !== undefined) return previous
      this.#previous.delete(host)
      throw error
    }
  }
}

/** Shared by all connections of this thread. */
export const hostLookup = new HostLookup((host, options) =>
  dns.lookup(host, { ...options, all: true }),
)

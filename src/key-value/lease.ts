import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../base/errors.js'
import type { PartitionHistory } from '../base/history.js'
import { warnUnknown } from '../options/check.js'
import { callKeys } from '../transport/wire/call-options.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import { abortedBy, hasCode, historyOf, onAbort, runCommand } from './calls.js'
import type { PartitionCalls } from './calls.js'
import type { ExtendedCommand } from './extended-commands.js'

export interface LeaseOptions extends CallOptions {
  /** How long the lease lasts without a renewal: whole milliseconds, from 100 ms to 10 years. */
  readonly ttlMs: number
  /** True unless given: the lease is renewed in the background until it is revoked or lost. */
  readonly keepAlive?: boolean | undefined
}

/** What the cluster has confirmed of a lease. */
interface Grant {
  readonly id: number
  readonly ttlMs: number
  readonly history: PartitionHistory | undefined
  /** When the confirmed grant or renewal was sent. No replica starts its TTL before that. */
  readonly sentAtMs: number
}

const renewShare = 1 / 4
/** The rest of the TTL is the holder's time to stop, and covers late timers and clocks that run at different rates. */
const trustedShare = 3 / 4
const retryMs = 50
/** Node.js runs a timer with a longer delay at once. */
const delayMsMax = 2 ** 31 - 1

/** A lease that this process holds. Its keys are deleted when it is revoked, or a TTL after its last renewal. */
export class Lease {
  /** Assigned by the cluster; pass it, or the lease itself, as the `lease` of a put. */
  readonly id: number
  /** How long the lease lasts after its grant or last renewal, in milliseconds. */
  readonly ttlMs: number
  /** The partition history in which `id` is valid; undefined if the node reports none. */
  readonly history: PartitionHistory | undefined
  readonly #calls: PartitionCalls
  readonly #ended = new AbortController()
  #sentAtMs: number
  #timer: NodeJS.Timeout | undefined
  #lastError: unknown

  /** Proposes a command that grants a lease, and starts keeping it alive. */
  static async grant(
    calls: PartitionCalls,
    command: Extract<ExtendedCommand, { readonly ttlMs: number }>,
    { keepAlive = true, signal, timeoutMs }: Omit<LeaseOptions, 'ttlMs'>,
  ): Promise<Lease> {
    const history = await historyOf(calls, { signal, timeoutMs })
    const granting = requestGrant(calls, command, { history, timeoutMs })
    const grant = await new Promise<Grant>((resolve, reject) => {
      const unlisten = onAbort(signal, () => {
        if (signal) reject(abortedBy(signal, 'the request for a lease'))
        // Otherwise a lock that nobody holds would block the others for its whole TTL.
        granting
          .then(({ id }) => runCommand(calls, { kind: 'revoke', lease: id }, { history }))
          .catch(() => undefined)
      })
      granting.then(resolve, reject).finally(unlisten).catch(reject)
    })
    const lease = new Lease(calls, grant)
    if (keepAlive) lease.#keepAlive().catch((error: unknown) => lease.#end(error))
    return lease
  }

  private constructor(calls: PartitionCalls, { id, ttlMs, history, sentAtMs }: Grant) {
    this.id = id
    this.ttlMs = ttlMs
    this.history = history
    this.#calls = calls
    this.#sentAtMs = sentAtMs
    this.#checkDeadline()
  }

  /** Aborts when the lease is revoked or lost, and when three quarters of the TTL have passed without a confirmed renewal: before the
   *  cluster can expire it. Reading this property checks the clock, so it is right after a pause too. */
  get signal(): AbortSignal {
    if (this.#trustedMs() <= 0) this.#checkDeadline()
    return this.#ended.signal
  }

  /** For how long the cluster certainly does not expire the lease. */
  get remainingMs(): number {
    return Math.max(0, this.#sentAtMs + this.ttlMs - performance.now())
  }

  /** Starts the TTL again. @throws (by rejection) ERR_LEASE_EXPIRED, ERR_HISTORY_CHANGED, and as Client.propose. */
  async renew(given: CallOptions = {}): Promise<void> {
    warnUnknown('renew', given, callKeys)
    const { signal, timeoutMs } = given
    const sentAtMs = performance.now()
    const options = { signal, timeoutMs, history: this.history }
    try {
      await runCommand(this.#calls, { kind: 'renew', lease: this.id }, options)
    } catch (error) {
      if (isFinal(error)) this.#end(error)
      throw error
    }
    this.#sentAtMs = Math.max(this.#sentAtMs, sentAtMs)
  }

  /** Aborts `signal`, then ends the lease and deletes its keys. A lease that has ended already is no error. */
  async revoke(given: CallOptions = {}): Promise<void> {
    warnUnknown('revoke', given, callKeys)
    const { signal, timeoutMs } = given
    this.#end(new ClustorError('ERR_ABORTED', `lease ${this.id} was given up by its holder`))
    const options = { signal, timeoutMs, history: this.history }
    try {
      await runCommand(this.#calls, { kind: 'revoke', lease: this.id }, options)
    } catch (error) {
      if (!isFinal(error)) throw error
    }
  }

  /** Calls `revoke` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke()
  }

  async #keepAlive(): Promise<void> {
    const { signal } = this.#ended
    while (!signal.aborted) {
      const dueMs = this.#sentAtMs + renewShare * this.ttlMs - performance.now()
      await pause(Math.min(Math.max(dueMs, 0), delayMsMax), undefined, { signal, ref: false })
      this.#lastError = await this.renew({ signal }).catch((error: unknown) => error)
      if (this.#lastError !== undefined) await pause(retryMs, undefined, { signal, ref: false })
    }
  }

  #trustedMs(): number {
    return this.#sentAtMs + trustedShare * this.ttlMs - performance.now()
  }

  #checkDeadline(): void {
    if (this.#ended.signal.aborted) return
    const leftMs = this.#trustedMs()
    if (leftMs > 0) {
      this.#timer = setTimeout(() => this.#checkDeadline(), Math.min(leftMs, delayMsMax)).unref()
      return
    }
    const message = `lease ${this.id} was not renewed in time and may expire; stop the work that depends on it`
    const details = { fields: { lease: this.id }, cause: this.#lastError }
    this.#end(new ClustorError('ERR_LEASE_EXPIRED', message, details))
  }

  #end(reason: unknown): void {
    clearTimeout(this.#timer)
    this.#ended.abort(reason)
  }
}

/** Whether an error means that this client can never use the lease again. */
export const isFinal = (error: unknown): boolean =>
  hasCode(error, 'ERR_LEASE_EXPIRED') ||
  hasCode(error, 'ERR_HISTORY_CHANGED') ||
  hasCode(error, 'ERR_CLOSED')

async function requestGrant(
  calls: PartitionCalls,
  command: Extract<ExtendedCommand, { readonly ttlMs: number }>,
  options: Pick<Grant, 'history'> & CallOptions,
): Promise<Grant> {
  const { ttlMs } = command
  let sentAtMs = performance.now()
  const { version: id } = await runCommand(calls, command, options)
  // A grant that waited for an election has little trusted time left.
  if (performance.now() - sentAtMs > renewShare * ttlMs) {
    sentAtMs = performance.now()
    await runCommand(calls, { kind: 'renew', lease: id }, options)
  }
  return { id, ttlMs, history: options.history, sentAtMs }
}

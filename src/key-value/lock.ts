/** Locks. Each contender has a key under the lock's prefix, named by the id of its own lease and ending with that
 *  lease. The first key holds the lock, so contenders are served in log order, and their tickets are fencing tokens. */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../base/errors.js'
import { invalidArgument } from '../base/values.js'
import { keysOf, refuseUnknown, warnUnknown } from '../options/check.js'
import { callKeys } from '../transport/wire/call-options.js'
import type { CallOptions } from '../transport/wire/call-options.js'
import { abortedBy, checkedTtl, hasCode, onAbort, runCommand } from './calls.js'
import type { PartitionCalls } from './calls.js'
import { assertKey } from './codec.js'
import { queuePrefixBytesMax, ticketKey } from './extended-commands.js'
import { isFinal, Lease } from './lease.js'
import { list } from './scan.js'
import { checkedValue, putStep } from './transaction.js'
import type { Condition } from './transaction.js'
import { Watch } from './watch.js'

export interface LockOptions {
  /** How long the others wait for a holder that has died. Default 10 s. */
  readonly ttlMs?: number | undefined
  /** Stored in the holder's key, for example to say who it is. */
  readonly value?: Uint8Array | string | undefined
  /** How long to wait for the lock, before ERR_TIMEOUT. By default without a limit. */
  readonly timeoutMs?: number | undefined
  /** Ends the waiting; it has no effect on a lock that is held. */
  readonly signal?: AbortSignal | undefined
}

const lockKeys = keysOf<LockOptions>({ ttlMs: 0, value: 0, timeoutMs: 0, signal: 0 })
const ttlMsDefault = 10_000
const retryMs = 100

/** A lock that this process holds, or the leadership of an election. */
export class Lock {
  /** The holder's key in the store. */
  readonly key: string
  /** The fencing token: greater than that of every earlier holder. */
  readonly token: number
  /** Keys that are put with this lease are deleted when the lock ends. */
  readonly lease: Lease
  readonly #calls: PartitionCalls
  readonly #ended: AbortController

  /** Programs get a lock from `KeyValueClient.lock`. */
  constructor(calls: PartitionCalls, lease: Lease, key: string, ended: AbortController) {
    this.key = key
    this.token = lease.id
    this.lease = lease
    this.#calls = calls
    this.#ended = ended
  }

  /** Aborts when the lock is released or lost; see `Lease.signal`. */
  get signal(): AbortSignal {
    const { signal } = this.lease
    if (signal.aborted) this.#ended.abort(signal.reason)
    return this.#ended.signal
  }

  /** For the `if` of a transaction that may only run while this lock is held. */
  get isHeld(): Condition {
    return { key: this.key, exists: true }
  }

  /** Replaces the value of the holder's key. @throws (by rejection) ERR_LOCK_LOST, and as Client.propose. */
  async update(value: Uint8Array | string, options: CallOptions = {}): Promise<void> {
    warnUnknown('update', options, callKeys)
    const { signal, timeoutMs } = options
    const { key, lease } = this
    const { status } = await runCommand(
      this.#calls,
      {
        kind: 'transaction',
        comparisons: [{ key, operator: '>', operand: 0 }],
        success: [putStep(key, value, { lease })],
        failure: [],
      },
      { signal, timeoutMs, history: lease.history },
    )
    if (status !== 'done') throw lost(key)
  }

  /** Aborts `signal`, then lets the next contender in. A lock that was lost is no error. */
  release(options: CallOptions = {}): Promise<void> {
    const { signal } = this
    const isLost = signal.aborted && !hasCode(signal.reason, 'ERR_ABORTED')
    return isLost ? leave(this.lease) : this.lease.revoke(options)
  }

  /** Calls `release` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }
}

/** The prefix of the keys of a lock or an election. No name's keys lie under another's prefix. */
export function queuePrefix(space: '_locks' | '_elections', name: string): string {
  if (typeof name !== 'string' || name === '') {
    throw invalidArgument('name', name, 'a string that is not empty')
  }
  const prefix = `${space}/${name.replace(/[%/]/g, (character) => encodeURIComponent(character))}/`
  if (Buffer.byteLength(prefix) > queuePrefixBytesMax) {
    const message = `the name is too long: its key prefix has more than ${queuePrefixBytesMax} bytes`
    throw new ClustorError('ERR_TOO_LARGE', message)
  }
  assertKey(prefix)
  return prefix
}

/** Waits for a lock. A contender that loses its place, for example in an outage, queues again. */
export async function acquire(
  calls: PartitionCalls,
  prefix: string,
  options: LockOptions,
): Promise<Lock> {
  using waiting = limitWaiting(options)
  for (;;) {
    const lock = await contend(calls, prefix, { ...options, signal: waiting.signal }, 'wait')
    if (lock !== null) return lock
  }
}

/** @returns null when somebody else holds the lock or waits for it. */
export async function tryAcquire(
  calls: PartitionCalls,
  prefix: string,
  options: LockOptions,
): Promise<Lock | null> {
  using waiting = limitWaiting(options)
  return await contend(calls, prefix, { ...options, signal: waiting.signal }, 'leave')
}

/** A signal whose reason is the error for the caller. */
export function limitWaiting(options: LockOptions): Disposable & { readonly signal: AbortSignal } {
  refuseUnknown('lock', options, lockKeys)
  const { signal, timeoutMs = Infinity } = options
  if (!(timeoutMs > 0)) throw invalidArgument('timeoutMs', timeoutMs, 'a positive number')
  const ended = new AbortController()
  const unlisten = onAbort(signal, () => {
    if (signal) ended.abort(abortedBy(signal, 'the wait for a lock'))
  })
  const timeOut = (): void =>
    ended.abort(new ClustorError('ERR_TIMEOUT', `the lock was not free within ${timeoutMs} ms`))
  const timer = timeoutMs < 2 ** 31 ? setTimeout(timeOut, timeoutMs) : undefined
  return {
    signal: ended.signal,
    [Symbol.dispose]: () => {
      unlisten()
      clearTimeout(timer)
    },
  }
}

/** Takes one place in the queue. @returns null when it has left or lost that place. */
async function contend(
  calls: PartitionCalls,
  prefix: string,
  { ttlMs = ttlMsDefault, value = '', signal }: LockOptions & { readonly signal: AbortSignal },
  whenTaken: 'wait' | 'leave',
): Promise<Lock | null> {
  const request = { prefix, value: checkedValue(value), ttlMs: checkedTtl(ttlMs) }
  const lease = await Lease.grant(calls, { kind: 'enqueue', ...request }, { signal }).catch(
    (error: unknown) => {
      if (signal.aborted) throw signal.reason
      if (whenTaken === 'wait' && hasCode(error, 'ERR_LEASE_EXPIRED')) return null
      throw error
    },
  )
  if (lease === null) return null
  const ended = new AbortController()
  const lock = new Lock(calls, lease, ticketKey(prefix, lease.id), ended)
  onAbort(lease.signal, () => ended.abort(lease.signal.reason))
  const unlisten = onAbort(signal, () => ended.abort(signal.reason))
  const isFirst = await new Promise<boolean>((resolve) => {
    onAbort(ended.signal, () => resolve(false))
    const onPlace = (aheadCount: number): void => {
      if (aheadCount === 0 || whenTaken === 'leave') resolve(aheadCount === 0)
    }
    followQueue(calls, prefix, lock, onPlace).catch((error: unknown) => {
      ended.abort(error)
      // Nobody may release a lock that was lost, and its lease would be renewed for ever.
      return leave(lease)
    })
  })
  unlisten()
  if (isFirst && !lock.signal.aborted) return lock
  const reason: unknown = ended.signal.reason
  await leave(lease)
  const isPlaceLost = hasCode(reason, 'ERR_LEASE_EXPIRED') || hasCode(reason, 'ERR_LOCK_LOST')
  if (reason === undefined || (isPlaceLost && whenTaken === 'wait')) return null
  throw reason as Error
}

/** A lease that cannot be revoked soon expires by itself. */
const leave = (lease: Lease): Promise<void> =>
  lease.revoke({ timeoutMs: 1_000 }).catch(() => undefined)

/** Reports how many contenders are ahead, until the lock's signal aborts. It watches only its predecessor and itself, so a release
 *  wakes one contender. @throws ERR_LOCK_LOST when its key is deleted. */
async function followQueue(
  calls: PartitionCalls,
  prefix: string,
  { key, lease, signal }: Lock,
  onPlace: (aheadCount: number) => void,
): Promise<void> {
  const range = { from: prefix, to: `${key}\0` }
  for (;;) {
    try {
      const listing = await list(calls, range, { history: lease.history, signal })
      const keys = listing.rows.map((row) => row.key)
      if (keys.at(-1) !== key) throw lost(key)
      onPlace(keys.length - 1)
      const near = { from: keys.at(-2) ?? key, to: range.to }
      for await (const change of new Watch(calls, near, { after: listing, signal })) {
        if (change.type === 'delete') break
      }
    } catch (error) {
      if (signal.aborted) return
      // After any other failure the lease decides whether the place is still held.
      if (isFinal(error) || hasCode(error, 'ERR_LOCK_LOST')) throw error
      await pause(retryMs)
    }
  }
}

const lost = (key: string): ClustorError =>
  new ClustorError(
    'ERR_LOCK_LOST',
    `the lock's key ${key} was deleted or its lease has expired; stop the work that depends on it`,
    { fields: { key } },
  )

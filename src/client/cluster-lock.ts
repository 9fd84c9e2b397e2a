/** Locks that need no key-value store of the user's: they are kept in a partition that the first contender creates. */
import { hostname } from 'node:os'

import { ClustorError, messageOf } from '../base/errors.js'
import { invalidArgument } from '../base/values.js'
import type { ClusterAdministration } from '../control-plane/administration.js'
import { onAbort } from '../key-value/calls.js'
import type { KeyValueClient } from '../key-value/client.js'
import { limitWaiting, queuePrefix } from '../key-value/lock.js'
import type { Lock } from '../key-value/lock.js'
import { keysOf, refuseUnknown } from '../options/check.js'
import { forCalls } from './for-calls.js'

/** How `withLock` waits for its lock and holds it. */
export interface WithLockOptions {
  /** How long the others wait for a holder that has died or is cut off. Default: 30 s. */
  readonly ttlMs?: number | undefined
  /** How long to wait for the lock, before ERR_TIMEOUT. Default: no limit. */
  readonly timeoutMs?: number | undefined
  /** Ends the waiting; it has no effect once the function runs. */
  readonly signal?: AbortSignal | undefined
}

/** What `withLock` passes to its function. */
export interface HeldLock {
  /** The fencing token: greater than that of every earlier holder. */
  readonly token: number
  /** Aborts when the lock is lost or released. */
  readonly signal: AbortSignal
}

export interface ClusterLock {
  readonly held: HeldLock
  /** @throws ERR_LOCK_LOST unless the lock was held until now. */
  release(): Promise<void>
}

/** One that the calling thread renews. */
export interface OwnClusterLock extends ClusterLock {
  /** Replaces what `readLockHolder` returns. @throws as `Lock.update`. */
  describe(holder: string): Promise<void>
}

/** The method by which a node waits until it can use a partition. */
export const readyFor = Symbol('readyFor')

/** A node or a client. */
export interface LockHost {
  readonly cluster: Pick<ClusterAdministration, 'partitions' | 'createPartition'>
  keyValue(partition: string): KeyValueClient
  [readyFor]?(partition: string): Promise<void>
}

export const lockPartition = 'clustor-locks'
/** Every node with a control plane runs this kind of machine, besides those of its option `machines`. */
export const lockMachine = 'clustor-locks'

const optionKeys = keysOf<WithLockOptions>({ ttlMs: 0, timeoutMs: 0, signal: 0 })
/** Exceeds the default timeout of a write, so that a migrator which is cut off fails before the next one starts. */
const ttlMsDefault = 30_000
const everyNode = 0

/** See Node.withLock. */
export async function runWithLock<Result>(
  acquire: () => Promise<ClusterLock>,
  work: (lock: HeldLock) => Result,
): Promise<Awaited<Result>> {
  if (typeof work !== 'function') throw invalidArgument('work', work, 'a function')
  const lock = await acquire()
  let result: Awaited<Result>
  try {
    result = await work(lock.held)
  } catch (error) {
    // The function's own error says more than a lost lock.
    await lock.release().catch(() => undefined)
    throw error
  }
  await lock.release()
  return result
}

/** Waits for a lock, which the calling thread then renews. */
export async function acquireClusterLock(
  host: LockHost,
  name: string,
  options: WithLockOptions,
  holder = holderName(),
): Promise<OwnClusterLock> {
  refuseUnknown('withLock', options, optionKeys)
  using waiting = limitWaiting(options)
  const { signal } = waiting
  signal.throwIfAborted()
  const store = await new Promise<KeyValueClient>((resolve, reject) => {
    onAbort(signal, () => reject(signal.reason as Error))
    openLockStore(host).then(resolve, reject)
  })
  const lock = await store
    .lock(name, { ttlMs: options.ttlMs ?? ttlMsDefault, value: holder, signal })
    .catch((error: unknown) => {
      throw signal.aborted ? signal.reason : error
    })
  return {
    held: { token: lock.token, signal: lock.signal },
    describe: (text) => lock.update(text),
    release: () => release(lock, name),
  }
}

/** @returns how the holder of a lock describes itself; null if the lock is free. @throws as `KeyValueClient.list`. */
export async function readLockHolder(
  host: LockHost,
  name: string,
  timeoutMs: number,
): Promise<string | null> {
  const range = { prefix: queuePrefix('_locks', name) }
  const [first] = (await host.keyValue(lockPartition).list(range, { limit: 1, timeoutMs })).rows
  return first === undefined ? null : Buffer.from(first.value).toString()
}

/** Creates the partition of the locks if the cluster lacks it. @throws as `createPartition`. */
export async function openLockStore(host: LockHost): Promise<KeyValueClient> {
  await host[readyFor]?.(lockPartition)
  const exists = (await host.cluster.partitions()).some(
    ({ partition, machine }) => partition === lockPartition && machine === lockMachine,
  )
  if (!exists) {
    const request = {
      partition: lockPartition,
      machine: lockMachine,
      replicas: everyNode,
      [forCalls]: true,
    }
    await host.cluster.createPartition(request)
  }
  return host.keyValue(lockPartition)
}

/** The value of a contender's key, which tells an operator who holds a lock. */
export const holderName = (): string => `${hostname()} pid ${process.pid}`

async function release(lock: Lock, name: string): Promise<void> {
  const cause: unknown = lock.signal.reason
  // A lock that cannot be released ends with its TTL, and the work under it is done.
  await lock.release().catch(() => undefined)
  if (cause === undefined) return
  const message = `the lock ${name} was lost while its function ran, so another holder may have run at the same time; check what the function has changed (${messageOf(cause)})`
  throw new ClustorError('ERR_LOCK_LOST', message, { cause, outcome: 'unknown', fields: { name } })
}

/** The start lock, under which the applications of a cluster start one at a time (`startLockMs` in docs/reference/mounts.md). */
import { setTimeout as pause } from 'node:timers/promises'

import { acquireClusterLock, holderName, readLockHolder } from '../../client/cluster-lock.js'
import type { OwnClusterLock } from '../../client/cluster-lock.js'
import type { ConfiguredMount } from '../../config/mounts.js'
import type { Node } from '../../index.js'
import { addPassingNote } from '../../node/databases/mounts.js'
import type { Mount } from '../../node/databases/mounts.js'
import { ReadyUrl } from './ready-url.js'
import { note, noteError, startLockWaitMs } from './shared.js'

export interface ApplicationEvents {
  /** The application has begun to listen on a port. */
  readonly listening: Promise<unknown>
  readonly stopped: Promise<unknown>
}

/** How often a waiting node looks up the holder. */
const lookMs = 1_000
/** The end of a holder's value. One of release 0.6.0 has none, nor has one that has only just got the lock. */
const endPattern = / until (\d{4}-\S+Z)$/

export class StartLock {
  readonly #node: Node
  readonly #settings: ConfiguredMount
  readonly #mount: Mount
  readonly #name: string
  readonly #holder: string

  constructor(node: Node, settings: ConfiguredMount, mount: Mount) {
    this.#node = node
    this.#settings = settings
    this.#mount = mount
    this.#name = `start/${settings.partition}`
    this.#holder = `${node.nodeId} (${holderName()})`
  }

  /** Resolves when the lock is held. @throws as `withLock`. */
  async acquire(): Promise<OwnClusterLock> {
    const { partition } = this.#settings
    let holder: string | null = null
    const timer = setInterval(() => {
      // Without a majority the last answer stays, and `why` has a reason of its own.
      readLockHolder(this.#node, this.#name, lookMs).then(
        (found) => (holder = found),
        () => undefined,
      )
    }, lookMs).unref()
    using _ = this.#explain(() =>
      holder === null || holder.startsWith(this.#holder)
        ? null
        : `The application on ${this.#node.nodeId} has not begun, because the start lock of ${partition} is held by ${describeHolder(holder, Date.now())}`,
    )
    try {
      const options = { timeoutMs: startLockWaitMs(this.#settings) }
      return await acquireClusterLock(this.#node, this.#name, options, this.#holder)
    } finally {
      clearInterval(timer)
    }
  }

  /** Releases the lock when the application is ready or has ended, or after `startLockMs`. It does not reject. */
  async hold(lock: OwnClusterLock, { listening, stopped }: ApplicationEvents): Promise<void> {
    const { partition, startLockMs, readyUrl } = this.#settings
    const endMs = performance.now() + startLockMs
    const url = readyUrl === '' ? null : new ReadyUrl(readyUrl)
    const ended = new AbortController()
    // Only the other nodes' reports depend on this.
    lock
      .describe(`${this.#holder} until ${new Date(Date.now() + startLockMs).toISOString()}`)
      .catch(() => undefined)
    using _ = this.#explain(
      () =>
        `The start lock of ${partition} is held by ${this.#node.nodeId}${describeLeft(endMs - performance.now())}, because ${url?.problem ?? 'its application does not listen on a port yet'}`,
    )
    const outcome = await Promise.race([
      url?.whenReady(ended.signal) ?? listening,
      stopped,
      pause(startLockMs, 'expired', { signal: ended.signal }),
    ])
    if (outcome === 'expired' && url !== null)
      note(`the start lock of ${partition} ends after startLockMs, although ${url.problem}`)
    ended.abort()
    await lock.release().catch(noteError)
  }

  #explain(sentenceOf: () => string | null): Disposable {
    return addPassingNote(this.#mount, () => {
      const sentence = sentenceOf()
      const subject = this.#settings.partition
      return sentence === null ? null : { code: 'start-lock-held', subject, sentence }
    })
  }
}

/** @param value of the holder's key. */
export function describeHolder(value: string, nowMs: number): string {
  const endMs = Date.parse(endPattern.exec(value)?.[1] ?? '')
  return Number.isNaN(endMs) ? value : value.replace(endPattern, describeLeft(endMs - nowMs))
}

/** The lock of a holder that has died outlasts its time, until its lease expires. */
const describeLeft = (leftMs: number): string =>
  leftMs > 0 ? ` for at most ${Math.ceil(leftMs / 1_000)} s more` : ', whose time is up'

/** Runs the live queries of one replica: docs/reference/machine-format.md. */
import { createHash } from 'node:crypto'

import { park } from '../../apply/parked-polls.js'
import type { LivePoll } from '../entries/entries.js'
import { pollMs, tooManyReaders, waitersMax } from './change-waiters.js'

interface Reader {
  readonly digest: string | null
  readonly resolve: (answer: Uint8Array) => void
  readonly reject: (error: unknown) => void
  readonly timer: NodeJS.Timeout
}

/** One query with one input, for all its readers. */
interface Shared {
  readonly request: Uint8Array
  readonly readers: Set<Reader>
  /** The version of the state that `digest` and `answer` are of. */
  version: number
  digest: string
  /** Null unless it fits the cache. */
  answer: Uint8Array | null
  keptUntilMs: number
}

/** Begins the answer to a live poll. MessagePack never uses this byte, so it differs from the answer of an earlier release. */
export const liveMark = 0xc1
const unchanged = Uint8Array.of(liveMark)

/** A live query runs at most this often, however fast the state changes. */
export const liveIntervalMs = 50
const sliceMs = 5
/** After running queries, the event loop is left to other work for this many times as long. */
const restFactor = 2
/** A result is kept this many times as long as it took. A slow query causes an election, and its reader comes back much later. */
const keepFactor = 100
const cacheBytesMax = 16 * 1024 * 1024

export const digestOf = (bytes: Uint8Array): string =>
  createHash('sha256').update(bytes).digest('base64')

export class LiveQueries {
  readonly #run: (request: Uint8Array) => Uint8Array
  /** By the digest of the request. */
  readonly #queries = new Map<string, Shared>()
  /** The queries that wait for their turn, oldest first. */
  readonly #due = new Set<Shared>()
  #version = 0
  #readerCount = 0
  #cachedBytes = 0
  #restsUntilMs = 0
  #roundAtMs = -Infinity
  readonly #timers = new Map<string, NodeJS.Timeout>()

  constructor(run: (request: Uint8Array) => Uint8Array) {
    this.#run = run
  }

  get readerCount(): number {
    return this.#readerCount
  }

  /** Answers as soon as the reply differs from the reader's, and without a reply after `pollMs`. @throws ERR_BUSY */
  poll({ request, digest }: LivePoll): Uint8Array | Promise<Uint8Array> {
    if (this.#readerCount >= waitersMax) throw tooManyReaders()
    const query = this.#sharedFor(request)
    const isCurrent = query.version === this.#version
    if (isCurrent && query.digest !== digest && query.answer !== null) return query.answer
    if (!isCurrent || query.digest !== digest) this.#enqueue(query)
    this.#readerCount += 1
    return park(
      new Promise((resolve, reject) => {
        const timer = setTimeout(() => this.#remove(query, reader).resolve(unchanged), pollMs)
        const reader: Reader = { digest, resolve, reject, timer: timer.unref() }
        query.readers.add(reader)
      }),
    )
  }

  /** The state may have changed. */
  changed(): void {
    this.#version += 1
    if (this.#readerCount === 0) return
    this.#at('round', this.#roundAtMs + liveIntervalMs, () => {
      this.#roundAtMs = performance.now()
      for (const query of this.#queries.values()) {
        if (query.readers.size > 0 && query.version !== this.#version) this.#enqueue(query)
      }
    })
  }

  close(): void {
    this.#due.clear()
    this.#timers.forEach(clearTimeout)
    for (const query of this.#queries.values()) {
      for (const reader of query.readers) this.#remove(query, reader).resolve(unchanged)
    }
  }

  #sharedFor(request: Uint8Array): Shared {
    const key = digestOf(request)
    let query = this.#queries.get(key)
    if (query === undefined) {
      query = { request, readers: new Set(), version: -1, digest: '', answer: null, keptUntilMs: 0 }
      this.#queries.set(key, query)
      this.#forgetUnusedLater()
    }
    return query
  }

  #enqueue(query: Shared): void {
    this.#due.add(query)
    this.#planSlice()
  }

  #planSlice(): void {
    if (this.#due.size > 0) this.#at('slice', this.#restsUntilMs, () => this.#runSlice())
  }

  #runSlice(): void {
    const startMs = performance.now()
    for (const query of this.#due) {
      this.#due.delete(query)
      this.#refresh(query)
      if (performance.now() - startMs >= sliceMs) break
    }
    const endMs = performance.now()
    this.#restsUntilMs = endMs + restFactor * (endMs - startMs)
    // From within a timer, another one could fire before any input is read.
    setImmediate(() => this.#planSlice())
  }

  #refresh(query: Shared): void {
    const startMs = performance.now()
    let reply: Uint8Array
    try {
      reply = this.#run(query.request)
    } catch (error) {
      for (const reader of query.readers) this.#remove(query, reader).reject(error)
      return
    }
    query.keptUntilMs = startMs + keepFactor * (performance.now() - startMs)
    const answer = Buffer.concat([unchanged, reply])
    query.version = this.#version
    query.digest = digestOf(reply)
    this.#cache(query, answer)
    for (const reader of query.readers) {
      if (reader.digest !== query.digest) this.#remove(query, reader).resolve(answer)
    }
  }

  #cache(query: Shared, answer: Uint8Array | null): void {
    this.#cachedBytes -= query.answer?.length ?? 0
    query.answer = this.#cachedBytes + (answer?.length ?? 0) <= cacheBytesMax ? answer : null
    this.#cachedBytes += query.answer?.length ?? 0
  }

  #remove(query: Shared, reader: Reader): Reader {
    clearTimeout(reader.timer)
    query.readers.delete(reader)
    query.keptUntilMs = Math.max(query.keptUntilMs, performance.now() + pollMs)
    this.#readerCount -= 1
    return reader
  }

  /** A query outlives its readers for a while, because they are absent between two polls. */
  #forgetUnusedLater(): void {
    this.#at('forget', performance.now() + pollMs, () => {
      for (const [key, query] of this.#queries) {
        if (query.readers.size > 0 || performance.now() < query.keptUntilMs) continue
        this.#cache(query, null)
        this.#due.delete(query)
        this.#queries.delete(key)
      }
      if (this.#queries.size > 0) this.#forgetUnusedLater()
    })
  }

  /** Does nothing while a timer of that name is pending. */
  #at(name: string, dueMs: number, work: () => void): void {
    if (this.#timers.has(name)) return
    const fire = (): void => {
      this.#timers.delete(name)
      work()
    }
    const timer = setTimeout(fire, Math.max(0, dueMs - performance.now()))
    this.#timers.set(name, name === 'forget' ? timer.unref() : timer)
  }
}

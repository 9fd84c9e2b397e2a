/** Clients that run transactions, watch them, and contend for a lock, and record what they see. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import { Client } from '../../src/client.js'
import type { KeyValueClient, Lock, Transaction } from '../../src/client.js'
import { until } from '../../src/testing.js'
import { untilAccepted } from '../support/until-accepted.js'
import { guardedName } from './check-coordination.js'
import type { Change, Coordination, Hold, Transacted } from './check-coordination.js'
import { wasNotApplied } from './recorder.js'

const timeoutMs = 2_000
const ttlMs = 1_500
const names = ['/a', '/b', '/c', '/d']
const lastName = '/last'

export interface RecorderOptions {
  /** Of its keys, none of which may exist yet. */
  readonly prefix?: string
  /** The longest pause between two transactions of a client, and between two requests for the lock. */
  readonly pauseMsMax?: number
}

export class CoordinationRecorder {
  readonly #endpoints: readonly string[]
  readonly #random: Random
  readonly #transactions: Transacted[] = []
  readonly #holds: Hold[] = []
  readonly #prefix: string
  readonly #pauseMsMax: number
  /** The version before its first write. */
  #startVersion = 0
  #count = 0

  constructor(endpoints: readonly string[], random: Random, options: RecorderOptions = {}) {
    this.#prefix = options.prefix ?? 'txn'
    this.#pauseMsMax = options.pauseMsMax ?? 8
    this.#endpoints = endpoints
    this.#random = random
  }

  /** Whether there is enough to judge: more than ten changes for the watches, and a lock that was taken twice. */
  get hasEnough(): boolean {
    const writes = this.#transactions.filter(
      ({ transaction, result }) => transaction.if !== undefined && result?.succeeded === true,
    )
    return writes.length > 10 && this.#holds.length > 1
  }

  /** The first transaction needs every node, so it comes before the first fault. */
  async prepare(): Promise<void> {
    const { version } = await this.#withStore((store) =>
      untilAccepted(() => store.transaction({}), 'ERR_GATE_CLOSED'),
    )
    this.#startVersion = version
  }

  /** @param healed resolves when the faults are over. */
  async run(isOver: () => boolean, healed: Promise<void>): Promise<Coordination> {
    const prefix = `${this.#prefix}/`
    const working = Promise.all([
      ...[1, 2].map(() => this.#withStore((store) => this.#transact(store, isOver))),
      ...[1, 2].map(() => this.#contend(isOver)),
    ])
    const finishing = Promise.all([working, healed]).then(() =>
      this.#withStore(async (store) => {
        await store.put(this.#prefix + lastName, 'last')
        return store.list({ prefix })
      }),
    )
    const watching = [0, 2].map((pauseMs) =>
      this.#withStore((store) =>
        watch(store.watch({ prefix }, { after: this.#startVersion }), pauseMs),
      ),
    )
    const [{ rows, version }, ...watches] = await Promise.all([finishing, ...watching])
    const listed = rows.map((row) => ({ ...row, value: String(row.value) }))
    const listing = { version, rows: listed }
    return { transactions: this.#transactions, holds: this.#holds, watches, listing }
  }

  /** Reads two keys, and writes both on condition that neither has changed. */
  async #transact(store: KeyValueClient, isOver: () => boolean): Promise<void> {
    const keys = names.map((name) => this.#prefix + name)
    while (!isOver()) {
      const first = this.#between(0, keys.length - 1)
      const pair = [first, first + this.#between(1, 3)].map((at) => keys[at % keys.length]!)
      const gets = pair.map((get) => ({ get }))
      const read = await this.#record(store, { then: gets })
      const value = `t${++this.#count}`
      const second = this.#between(0, 3) === 0 ? { delete: pair[1]! } : { put: pair[1]!, value }
      if (read !== null) {
        const conditions = read.reads.map(({ key, version }) => ({ key, version }))
        const then = [{ put: pair[0]!, value }, second]
        await this.#record(store, { if: conditions, then, else: gets })
      }
      await sleep(this.#between(1, this.#pauseMsMax))
    }
  }

  async #record(store: KeyValueClient, transaction: Transaction): Promise<Transacted['result']> {
    const callMs = performance.now()
    let [result, outcome]: [Transacted['result'], Transacted['outcome']] = [null, 'ok']
    try {
      const { succeeded, version, results } = await store.transaction(transaction, { timeoutMs })
      const ran = (succeeded ? transaction.then : transaction.else) ?? []
      const reads = results
        .filter((_, at) => 'get' in ran[at]!)
        .map((row) => ({
          key: row.key,
          version: row.version,
          value: row.value && String(row.value),
        }))
      result = { succeeded, version, reads }
    } catch (error) {
      outcome = wasNotApplied(error) ? 'fail' : 'unknown'
    }
    this.#transactions.push({ transaction, outcome, result, callMs, returnMs: performance.now() })
    return result
  }

  /** Each turn has a client of its own, and one in eight dies with the lock. */
  async #contend(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await this.#withStore(async (store) => {
        const lock = await store.lock('history', { ttlMs, timeoutMs }).catch(() => null)
        if (lock !== null) await this.#hold(store, lock)
      })
      await sleep(this.#between(1, this.#pauseMsMax))
    }
  }

  async #hold(store: KeyValueClient, lock: Lock): Promise<void> {
    const hold = { token: lock.token, fromMs: performance.now(), untilMs: Infinity }
    this.#holds.push(hold)
    const end = (): void => {
      hold.untilMs = Math.min(hold.untilMs, performance.now())
    }
    lock.signal.addEventListener('abort', end)
    await sleep(this.#between(10, 200))
    const then = [{ put: this.#prefix + guardedName, value: `${lock.token}` }]
    await this.#record(store, { if: [lock.isHeld], then })
    if (lock.signal.aborted) return
    if (this.#between(0, 7) > 0) {
      await lock.release({ timeoutMs }).catch(() => undefined)
      return
    }
    // The others must wait for all that is left of the lease.
    lock.signal.removeEventListener('abort', end)
    hold.untilMs = performance.now() + lock.lease.remainingMs
  }

  async #withStore<Value>(use: (store: KeyValueClient) => Promise<Value>): Promise<Value> {
    const options = { endpoints: this.#endpoints, requestTimeoutMs: 30_000 }
    await using client = await until(() => Client.connect(options).catch(() => undefined))
    return await use(client.keyValue('default'))
  }

  #between(min: number, max: number): number {
    return integerBetween(this.#random, min, max)
  }
}

async function watch(
  events: ReturnType<KeyValueClient['watch']>,
  pauseMs: number,
): Promise<Change[]> {
  const changes: Change[] = []
  for await (const { key, value, version } of events) {
    changes.push({ key, version, value: value && String(value) })
    if (key.endsWith(lastName)) break
    if (pauseMs > 0) await sleep(pauseMs)
  }
  return changes
}

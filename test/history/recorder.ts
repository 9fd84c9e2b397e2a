import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import { Client } from '../../src/client.js'
import type { KeyValueClient, KeyValueResult } from '../../src/client.js'
import type { Operation } from '../sim/history.js'

export type Result = NonNullable<Operation['result']>
export type Call = Pick<Operation, 'op' | 'key' | 'value' | 'expected'>

const timeoutMs = 2_000
const keyCount = 4
/** After so many operations of a client new keys are taken: short histories are checked fast. */
const operationsPerKeys = 100

/** Performs random key-value operations, one at a time, and records their results. */
export class Recorder {
  /** An operation in flight is listed with an unknown outcome, so this can be checked at any time. */
  readonly history: Operation[] = []
  readonly #name: string
  readonly #random: Random
  readonly #startedNs: bigint
  readonly #versions = new Map<string, number>()
  #count = 0

  constructor(name: string, { random, startedNs }: { random: Random; startedNs: bigint }) {
    this.#name = name
    this.#random = random
    this.#startedNs = startedNs
  }

  /** Works on the partition `default` until told to stop. */
  async run(endpoints: readonly string[], isOver: () => boolean): Promise<void> {
    const client = await Client.connect({ endpoints })
    const keyValue = client.keyValue('default')
    try {
      while (!isOver()) {
        await this.operate(keyValue)
        await sleep(this.#between(1, 4))
      }
    } finally {
      await client.close()
    }
  }

  /** Works on another store until told to stop. */
  async runWith(perform: (call: Call) => Promise<Result>, isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await this.#record(this.#draw(''), perform)
      await sleep(this.#between(1, 4))
    }
  }

  /** Performs and records one operation on a key that starts with `prefix`. Never rejects. */
  operate(keyValue: KeyValueClient, prefix = ''): Promise<void> {
    return this.#record(this.#draw(prefix), (call) => this.#perform(keyValue, call))
  }

  async #record(call: Call, perform: (call: Call) => Promise<Result>): Promise<void> {
    const callNs = this.#nowNs()
    const position = this.history.length
    const record = (outcome: Operation['outcome'], result: Operation['result'] = null): void => {
      const returnNs = this.#nowNs()
      this.history[position] = { client: this.#name, ...call, callNs, result, outcome, returnNs }
    }
    record('unknown')
    try {
      const result = await perform(call)
      this.#versions.set(call.key, result.version)
      record('ok', result)
    } catch (error) {
      record(wasNotApplied(error) ? 'fail' : 'unknown')
    }
  }

  #draw(prefix: string): Call {
    this.#count += 1
    const epoch = Math.floor(this.#count / operationsPerKeys)
    const key = `${prefix}${epoch}/${this.#between(1, keyCount)}`
    const op = (['put', 'get', 'get', 'cas', 'delete'] as const)[this.#between(0, 4)] ?? 'get'
    const value = op === 'put' || op === 'cas' ? `${this.#name}:${this.#count}` : null
    return { op, key, value, expected: op === 'cas' ? (this.#versions.get(key) ?? 0) : null }
  }

  async #perform(keyValue: KeyValueClient, { op, key, value, expected }: Call): Promise<Result> {
    if (op === 'get') {
      const row = await keyValue.get(key, { timeoutMs })
      const version = row?.version ?? 0
      return { value: row === null ? null : Buffer.from(row.value).toString(), version }
    }
    const answer = await this.#write(keyValue, { op, key, value, expected })
    const { outcome, previousVersion, version } = answer
    return { done: outcome === 'done', previousVersion, version }
  }

  #write(keyValue: KeyValueClient, { op, key, value, expected }: Call): Promise<KeyValueResult> {
    if (op === 'delete') return keyValue.delete(key, { timeoutMs })
    if (op === 'put') return keyValue.put(key, value ?? '', { timeoutMs })
    return keyValue.compareAndSet(key, expected ?? 0, value, { timeoutMs })
  }

  #nowNs(): number {
    return Number(process.hrtime.bigint() - this.#startedNs)
  }

  #between(min: number, max: number): number {
    return integerBetween(this.#random, min, max)
  }
}

/** Whether a failed request certainly had no effect. The error may be an instance of another build's class. */
export const wasNotApplied = (error: unknown): boolean =>
  error instanceof Error && 'outcome' in error && error.outcome === 'not-applied'

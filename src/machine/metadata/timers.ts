import sortedBTree from 'sorted-btree'

import { packTokens, unpackTokens } from '../codec/tokens.js'
import type { Token } from '../codec/tokens.js'
import { readValue } from '../codec/value-reader.js'
import type { RecordTable } from '../storage/records.js'

const BTree = 'default' in sortedBTree ? sortedBTree.default : sortedBTree

/** Names one timer. A timer that replaces it has the same key and another serial number. */
export interface TimerId {
  readonly key: string
  readonly serial: number
  readonly command: string
}

/** What a command asks for: a timer, or with `call` null the end of one. */
export interface TimerChange {
  readonly key: string | null
  readonly call: { readonly dueMs: number; readonly tokens: readonly Token[] } | null
}

export interface Timer extends TimerId {
  readonly dueMs: number
}

/** Replicas must agree on these limits, so they are part of the format. */
export const timersMax = 1_000_000
export const timerBytesMax = 64 * 1024 * 1024
/** The due time, the serial number and the command's name come before the input. */
const inputStart = 3

/** The pending timers, as those see them who fire them. */
export type TimerSchedule = Pick<Timers, 'count' | 'nextDueMs' | 'due' | 'dueMsOf'>

/** The pending timers of a partition. */
export class Timers {
  readonly table: RecordTable
  readonly #queue = new BTree<Timer, null>(
    undefined,
    (a, b) => a.dueMs - b.dueMs || a.serial - b.serial,
  )
  #lastSerial: number

  constructor(table: RecordTable, lastSerial: number) {
    this.table = table
    this.#lastSerial = lastSerial
    for (const key of table.records.keys()) this.#queue.set(timerOf(key, this.#tokensOf(key)), null)
  }

  get count(): number {
    return this.table.records.size
  }

  get bytes(): number {
    return this.table.bytes
  }

  get lastSerial(): number {
    return this.#lastSerial
  }

  /** Infinity without timers. */
  get nextDueMs(): number {
    return this.#queue.minKey()?.dueMs ?? Infinity
  }

  /** The earliest timers that are due. Those with the same time are in the order in which they were scheduled.
   *  @param commands if given, the timers of other commands are left out. */
  due(nowMs: number, countMax: number, commands?: ReadonlyMap<string, unknown>): TimerId[] {
    const due: TimerId[] = []
    for (const { dueMs, key, serial, command } of this.#queue.keys()) {
      if (dueMs > nowMs || due.length === countMax) break
      if (commands?.has(command) !== false) due.push({ key, serial, command })
    }
    return due
  }

  dueMsOf({ key }: TimerId): number {
    return timerOf(key, this.#tokensOf(key)).dueMs
  }

  change({ key: given, call }: TimerChange): void {
    const key = storedKeyOf(given, this.#lastSerial + 1)
    this.delete(key)
    if (call === null) return
    const tokens = [call.dueMs, ++this.#lastSerial, ...call.tokens]
    this.table.add(key, packTokens(tokens))
    this.#queue.set(timerOf(key, tokens), null)
  }

  /** Removes a timer that is due. @returns null if it has fired, was cancelled or replaced, or is not due. */
  take(timer: TimerId, nowMs: number): { name: string; input: unknown } | null {
    const call = this.peek(timer, nowMs)
    if (call !== null) this.delete(timer.key)
    return call
  }

  /** As `take`, but the timer stays. */
  peek(timer: TimerId, nowMs: number): { name: string; input: unknown } | null {
    return this.table.records.has(timer.key)
      ? dueCall(timer, this.#tokensOf(timer.key), nowMs)
      : null
  }

  delete(key: string): void {
    if (!this.table.records.has(key)) return
    this.#queue.delete(timerOf(key, this.#tokensOf(key)))
    this.table.delete(key)
  }

  #tokensOf(key: string): readonly Token[] {
    return unpackTokens(this.table.get(key) ?? Buffer.alloc(0))
  }
}

export const storedKeyOf = (key: string | null, serial: number): string =>
  key === null ? `#${serial}` : `=${key}`

/** @param tokens of the stored timer with that key. @returns null if that is another one, or is not due. */
export function dueCall(
  { key, serial }: TimerId,
  tokens: readonly Token[],
  nowMs: number,
): { name: string; input: unknown } | null {
  const timer = timerOf(key, tokens)
  if (timer.serial !== serial || timer.dueMs > nowMs) return null
  return { name: timer.command, input: readValue(tokens, inputStart, Infinity) }
}

export const timerOf = (key: string, [dueMs, serial, command]: readonly Token[]): Timer =>
  ({ key, dueMs, serial, command }) as Timer

import { invalidArgument, isPosition } from '../../base/values.js'
import { keysOf, refuseUnknown } from '../../options/check.js'
import type { Fingerprint } from '../codec/fingerprint.js'
import { packTokens } from '../codec/tokens.js'
import type { Token } from '../codec/tokens.js'
import { withoutSharing, writeValue } from '../codec/value-writer.js'
import { checkedKey, inputDepthMax } from '../entries/entries.js'
import type { MachineMetadata } from '../metadata/machine-metadata.js'
import { timerBytesMax, timersMax } from '../metadata/timers.js'
import type { TimerChange } from '../metadata/timers.js'
import type { ScheduleOptions } from './command-context.js'

const scheduleKeys = keysOf<ScheduleOptions>({ afterMs: 0, atMs: 0, key: 0 })
/** Replicas must agree on these limits, so they are part of the format. */
const valueLimits = { depthMax: inputDepthMax, bytesMax: 1024 * 1024 }
const effectsMax = 10_000
const effectBytesMax = 8 * 1024 * 1024

/** What takes the place of the metadata's values on the leader of a database. */
interface Trial {
  readonly nowMs: number
  readonly commands: ReadonlyMap<string, unknown>
  /** The size of the pending timers. */
  readonly pendingTimers?: () => { readonly count: number; readonly bytes: number }
}

/** The timers and events of one command. They are copied when they are asked for, and take effect only if the command returns. */
export class Effects {
  readonly #metadata: MachineMetadata
  readonly #fingerprint: Fingerprint | null
  readonly #trial: Trial | undefined
  readonly timers: TimerChange[] = []
  readonly events: Buffer[] = []
  #bytes = 0

  constructor(metadata: MachineMetadata, fingerprint: Fingerprint | null, trial?: Trial) {
    this.#trial = trial
    this.#metadata = metadata
    this.#fingerprint = fingerprint
  }

  schedule(command: string, input: unknown, options: ScheduleOptions): void {
    const { activation, timers } = this.#metadata
    const { nowMs } = this.#trial ?? this.#metadata
    if (!(this.#trial?.commands.has(command) ?? activation.commands.includes(command))) {
      throw new TypeError(`cannot schedule ${command}: the partition has no such command`)
    }
    refuseUnknown('schedule', options, scheduleKeys)
    const key = options.key === undefined ? null : checkedKey('key', options.key)
    const call = { dueMs: dueMsOf(options, nowMs), tokens: encode([command], input, 'input') }
    this.#count([key, call.dueMs, ...call.tokens], packTokens(call.tokens).length)
    const { count, bytes } = this.#trial?.pendingTimers?.() ?? timers
    const isFull = count + this.timers.length >= timersMax || bytes + this.#bytes > timerBytesMax
    if (isFull) {
      throw new RangeError(
        `cannot schedule ${command}: a partition holds at most ${timersMax} timers, of ${timerBytesMax} bytes together; cancel some`,
      )
    }
    this.timers.push({ key, call })
  }

  cancel(key: string): void {
    this.#count([checkedKey('key', key)], 0)
    this.timers.push({ key, call: null })
  }

  emit(event: unknown): void {
    const tokens = encode([], event, 'event')
    const bytes = packTokens(tokens)
    this.#count(tokens, bytes.length)
    this.events.push(bytes)
  }

  commit(): void {
    for (const change of this.timers) this.#metadata.timers.change(change)
    for (const event of this.events) this.#metadata.events.add(event)
  }

  #count(fact: readonly Token[], bytes: number): void {
    const count = this.timers.length + this.events.length
    if (count >= effectsMax || this.#bytes + bytes > effectBytesMax) {
      throw new RangeError(
        `a command may have at most ${effectsMax} timers and events, of ${effectBytesMax} bytes together; split it`,
      )
    }
    this.#bytes += bytes
    this.#fingerprint?.add(fact)
  }
}

function encode(head: readonly Token[], value: unknown, name: string): readonly Token[] {
  return [...head, ...withoutSharing(writeValue([], value, name, valueLimits), value)]
}

function dueMsOf({ afterMs, atMs }: ScheduleOptions, nowMs: number): number {
  if ((afterMs === undefined) === (atMs === undefined)) {
    throw new TypeError('schedule needs either afterMs or atMs')
  }
  const [name, given] = atMs === undefined ? ['afterMs', afterMs] : ['atMs', atMs]
  const wholeMs = typeof given === 'number' && given >= 0 ? Math.ceil(given) : NaN
  const dueMs = wholeMs + (atMs === undefined ? nowMs : 0)
  if (isPosition(dueMs)) return dueMs
  throw invalidArgument(name, given, 'a finite number of milliseconds from 0')
}

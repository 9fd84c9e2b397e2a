import { Heap } from './heap.js'
import type { Account } from './memory.js'

/** A sender of a bundle's events. */
export interface Sender {
  readonly name: string
  /** Breaks ties between senders with the same time. */
  readonly serial: number
  /** The time of its newest event. */
  time: number
  /** Whether that event was behind the watermark of the most advanced sender. */
  isBehind: boolean
  /** `uptimeMs` and `progressMs` of the clock when that event arrived. */
  heardAtUptimeMs: number
  heardAtProgressMs: number
  /** Of an `isolated` version: whether the others have stopped waiting for it. */
  isCutOff?: true | undefined
  /** Of an `isolated` version: since when its events have been more than `lag` behind its own time, by a steady distance from
   *  the leader's. Its clock was set back then; a replay of old events does not keep pace with the leader. */
  setBack?: { readonly distanceMs: number; readonly sinceMs: number } | undefined
  /** With the flag `runs`: the uptime since which it has been more than `lag` behind without catching up, and its delay then. */
  overdue?: { readonly sinceMs: number; readonly delayMs: number } | undefined
  /** Its place in the heap; -1 while it is idle. */
  position: number
}

type SavedSender = Omit<Sender, 'position'>

/** `Senders` as plain data. */
export interface SendersState {
  readonly serial: number
  readonly active: readonly SavedSender[]
  readonly idle: readonly SavedSender[]
}

/** The share of the room for waiting events that senders may use in addition, so that they cannot crowd out series. */
const roomShare = 0.25

const bytesOf = (name: string): number => 256 + 2 * name.length
const isEarlier = (a: SavedSender, b: SavedSender): boolean =>
  a.time < b.time || (a.time === b.time && a.serial < b.serial)

/** The senders of a bundle, charged to its budget. Idle ones are remembered while there is room, so that an event which such a
 *  sender repeats much later is still known to be late. */
export class Senders {
  readonly #memory: Account
  readonly #known = new Map<string, Sender>()
  /** In the order in which they became idle. */
  readonly #idle = new Set<Sender>()
  #active = new Heap<Sender>(isEarlier)
  #serial = 0
  #bytes = 0

  constructor(memory: Account) {
    this.#memory = memory
  }

  /** The active sender with the earliest time. */
  get slowest(): Sender | undefined {
    return this.#active.first
  }

  get knownCount(): number {
    return this.#known.size
  }

  get activeCount(): number {
    return this.#active.items.length
  }

  get(name: string): Sender | undefined {
    return this.#known.get(name)
  }

  /** Adds a sender that has no time yet, in place of the longest idle ones if need be. @returns undefined without room. */
  add(name: string): Sender | undefined {
    const memory = this.#memory
    const hasRoom = (): boolean =>
      !memory.isFull && this.#bytes + bytesOf(name) <= roomShare * memory.bufferBytesMax
    for (const sender of this.#idle) {
      if (hasRoom()) break
      this.#idle.delete(sender)
      this.#known.delete(sender.name)
      this.#charge(-bytesOf(sender.name))
    }
    if (!hasRoom()) return undefined
    const heard = { heardAtUptimeMs: 0, heardAtProgressMs: 0 }
    return this.#insert({
      name,
      serial: this.#serial++,
      time: -Infinity,
      isBehind: false,
      ...heard,
    })
  }

  /** Makes a sender active after its time has changed. */
  activate(sender: Sender): void {
    if (sender.position < 0) this.#idle.delete(sender)
    this.#active.place(sender)
  }

  deactivate(sender: Sender): void {
    this.#active.remove(sender)
    this.#idle.add(sender)
  }

  /** @returns the senders that have become idle. */
  deactivateAll(test: (sender: Sender) => boolean): Sender[] {
    const senders = sorted(this.#active.items.filter(test))
    for (const sender of senders) this.deactivate(sender)
    return senders
  }

  save(): SendersState {
    const plain = ({ position: _, ...saved }: Sender): SavedSender => saved
    const active = sorted(this.#active.items).map(plain)
    return { serial: this.#serial, active, idle: Array.from(this.#idle, plain) }
  }

  load({ serial, active, idle }: SendersState): void {
    this.#charge(-this.#bytes)
    this.#known.clear()
    this.#idle.clear()
    this.#active = new Heap<Sender>(isEarlier)
    this.#serial = serial
    for (const saved of active) this.#active.place(this.#insert(saved))
    for (const saved of idle) this.#idle.add(this.#insert(saved))
  }

  #insert(saved: SavedSender): Sender {
    const { name, serial, time, isBehind, heardAtUptimeMs, heardAtProgressMs } = saved
    const sender = {
      name,
      serial,
      time,
      isBehind,
      heardAtUptimeMs,
      heardAtProgressMs,
      isCutOff: saved.isCutOff,
      setBack: saved.setBack,
      overdue: saved.overdue,
      position: -1,
    }
    this.#known.set(name, sender)
    this.#charge(bytesOf(name))
    return sender
  }

  #charge(bytes: number): void {
    this.#bytes += bytes
    this.#memory.bytes += bytes
  }
}

/** The layout of a heap depends on its history, which a snapshot does not keep. */
const sorted = (senders: readonly Sender[]): Sender[] =>
  senders.toSorted((a, b) => (isEarlier(a, b) ? -1 : 1))

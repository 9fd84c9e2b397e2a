/** Finds threads that hold the write lock of one mount and wait for that of another, in a cycle across the nodes. One of them then fails
 *  early. Without the datagrams, all would fail after `timeoutMs`. */
import { randomUUID } from 'node:crypto'

import { ClustorError } from '../../base/errors.js'
import type { SettingPorts } from '../../telemetry/setting-exchange.js'

export interface LockWait {
  readonly id: string
  readonly wants: string
  readonly holds: readonly string[]
}

interface OwnWait {
  readonly id: string
  readonly wants: string
  readonly startMs: number
  readonly holds: () => string[]
  fail(error: ClustorError): void
}

interface DeadlockPorts extends Pick<SettingPorts, 'peers' | 'channel'> {
  mayReport(): boolean
}

const reportMs = 200
/** An older report may be about a wait that has ended. A wait must be older than all reports that are used against it. */
const validMs = 2 * reportMs

export class Deadlocks {
  readonly #ports: DeadlockPorts
  readonly #channel: ReturnType<SettingPorts['channel']>
  readonly #own = new Set<OwnWait>()
  readonly #heard = new Map<string, { readonly waits: LockWait[]; readonly atMs: number }>()
  #timer: NodeJS.Timeout | null = null

  constructor(ports: DeadlockPorts) {
    this.#ports = ports
    this.#channel = ports.channel('_lock-waits', {
      receive: (from, payload) => {
        const waits = JSON.parse(payload.toString()) as LockWait[]
        this.#heard.set(from, { waits, atMs: performance.now() })
      },
      disconnected: (node) => this.#heard.delete(node),
    })
  }

  /** @param holds lists the databases in which the waiting thread is writing.
   *  @throws (by rejection) ERR_ABORTED if this wait is chosen to end a deadlock; what `locking` throws. */
  watch<Value>(wants: string, holds: () => string[], locking: Promise<Value>): Promise<Value> {
    return new Promise((resolve, fail) => {
      const wait = { id: randomUUID(), wants, holds, fail, startMs: performance.now() }
      this.#own.add(wait)
      this.#timer ??= setTimeout(() => this.#look(), reportMs).unref()
      locking.finally(() => this.#own.delete(wait)).then(resolve, fail)
    })
  }

  #look(): void {
    const nowMs = performance.now()
    const own = [...this.#own]
      .map(({ id, wants, holds }) => ({ id, wants, holds: holds() }))
      .filter(({ holds }) => holds.length > 0)
    if (own.length > 0 && this.#ports.mayReport()) {
      const payload = Buffer.from(JSON.stringify(own))
      for (const node of this.#ports.peers()) this.#channel.send(node, payload)
    }
    const others = [...this.#heard.values()].filter(({ atMs }) => nowMs - atMs < validMs)
    const all = [...own, ...others.flatMap(({ waits }) => waits)]
    for (const wait of this.#own) {
      const cycle = nowMs - wait.startMs > validMs ? cycleThrough(wait.id, all) : null
      // Every node chooses the same one.
      if (cycle === null || cycle.some(({ id }) => id > wait.id)) continue
      this.#own.delete(wait)
      wait.fail(deadlock(cycle))
    }
    this.#timer = this.#own.size === 0 ? null : setTimeout(() => this.#look(), reportMs).unref()
  }
}

/** @returns the waits of the cycle, beginning with that one; null if it is in none. */
export function cycleThrough(id: string, waits: readonly LockWait[]): LockWait[] | null {
  const path = waits.filter((wait) => wait.id === id)
  for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
    const { wants } = last
    const holder = waits.find(({ holds }) => holds.includes(wants))
    if (holder === undefined) return null
    if (path.includes(holder)) return holder === path[0] ? path : null
    path.push(holder)
  }
  return null
}

function deadlock(cycle: readonly LockWait[]): ClustorError {
  const databases = cycle.map(({ wants }) => wants).join(' and ')
  const message = `deadlock: transactions wait for each other's write locks of ${databases} (roll back this thread's other transaction, and always write to these databases in the same order)`
  return new ClustorError('ERR_ABORTED', message)
}

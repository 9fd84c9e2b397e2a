/** Charges the time that proposals spend in a database's write queue to what held its head.
 *
 *  The account is settled whenever the head changes. The proposals that were queued at the last settlement have waited for the whole
 *  interval, and the sum of the others' arrival times gives their waits. So the work does not depend on the number of proposals. */

export interface QueueHolder {
  /** A `call` is a command, a timer or a library's statement. `replication` stands for earlier writes that are not applied yet. */
  readonly kind: 'call' | 'transaction' | 'task' | 'replication'
  /** Such as `command add`, `transactions of n2` or `vacuum`. It has no value from SQL. */
  readonly name: string
}

/** One holder's part of the last 5 to 10 seconds. */
export interface WaitShare extends QueueHolder {
  /** The waits of all proposals, added up. */
  readonly waitMs: number
  /** From 0 to 1. */
  readonly share: number
}

/** The proposals that have entered a queue since the last settlement. */
export interface Arrivals {
  count: number
  timeSumMs: number
}

interface Account extends QueueHolder {
  currentMs: number
  previousMs: number
}

export const replication: QueueHolder = { kind: 'replication', name: 'replication' }

const windowMs = 5_000
/** Further holders of a window are counted by their kind. */
const accountsMax = 100
const sharesMax = 5

export class QueueWaits {
  /** Since the replica was opened. */
  readonly totalsMs = { call: 0, transaction: 0, task: 0, replication: 0 }
  /** What holds the head now. The next settlement charges it. */
  holder = replication
  /** Names a proposal that has just begun to hold the queue. The database replaces it. */
  describeHold: (payload: Uint8Array) => QueueHolder = () => replication
  readonly #arrivals: Arrivals
  readonly #clock: { nowMs(): number }
  readonly #accounts = new Map<string, Account>()
  #windowStartMs = 0
  #settledMs = 0
  #queuedCount = 0

  constructor(arrivals: Arrivals, clock: { nowMs(): number }) {
    this.#arrivals = arrivals
    this.#clock = clock
  }

  /** Whether there is time to charge. */
  get hasWaits(): boolean {
    return this.#queuedCount + this.#arrivals.count > 0
  }

  /** Charges the time since the last call to `holder`. @param queuedCount the proposals that wait from now on. */
  settle(queuedCount: number): void {
    const nowMs = this.#clock.nowMs()
    const arrivals = this.#arrivals
    const waitMs =
      this.#queuedCount * (nowMs - this.#settledMs) + arrivals.count * nowMs - arrivals.timeSumMs
    arrivals.count = arrivals.timeSumMs = 0
    this.#queuedCount = queuedCount
    this.#settledMs = nowMs
    this.#advanceWindow(nowMs)
    if (waitMs <= 0) return
    this.totalsMs[this.holder.kind] += waitMs
    this.#accountOf(this.holder).currentMs += waitMs
  }

  /** The largest come first. */
  shares(): WaitShare[] {
    this.settle(this.#queuedCount + this.#arrivals.count)
    const waits = Array.from(this.#accounts.values(), ({ kind, name, currentMs, previousMs }) => ({
      kind,
      name,
      waitMs: currentMs + previousMs,
    }))
    const totalMs = waits.reduce((sum, { waitMs }) => sum + waitMs, 0)
    return waits
      .sort((a, b) => b.waitMs - a.waitMs)
      .slice(0, sharesMax)
      .map(({ waitMs, ...holder }) => ({
        ...holder,
        waitMs: Math.round(waitMs),
        share: Math.round((100 * waitMs) / totalMs) / 100,
      }))
      .filter(({ share }) => share > 0)
  }

  #accountOf({ kind, name: wanted }: QueueHolder): Account {
    const accounts = this.#accounts
    const name = accounts.size < accountsMax || accounts.has(wanted) ? wanted : `(other ${kind}s)`
    let account = accounts.get(name)
    if (account === undefined) {
      account = { kind, name, currentMs: 0, previousMs: 0 }
      accounts.set(name, account)
    }
    return account
  }

  #advanceWindow(nowMs: number): void {
    const ageMs = nowMs - this.#windowStartMs
    if (ageMs < windowMs) return
    this.#windowStartMs = nowMs - (ageMs % windowMs)
    for (const [name, account] of this.#accounts) {
      account.previousMs = ageMs < 2 * windowMs ? account.currentMs : 0
      account.currentMs = 0
      if (account.previousMs === 0) this.#accounts.delete(name)
    }
  }
}

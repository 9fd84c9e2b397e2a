/** Follows the branches that a rejected `Promise.all` has left running. */
import { isRequest, isTimer } from './races.js'
import type { StartedCall } from './races.js'

/** One `Promise.all`. Its calls have the ids from `firstId` to below `endId`. */
interface Group {
  pendingCount: number
  firstId: number
  endId: number
  /** The id of the first call after its rejection. */
  nextId?: number
  /** How often the agent has started requests since its rejection. */
  laterRounds: number
}

/** A turn cannot make more calls, and watching a promise costs memory. */
const entrantsMax = 1_000
/** An agent that makes more requests in a row is not compensating, and may be polling for the calls that it has left. */
const laterRoundsMax = 10

/** A promise does not tell which call it waits for. So the calls of a `Promise.all` are known only if it is the only one since the
 *  last answer, and the agent has started exactly one call for each entrant since then, not counting timers. */
export class Siblings {
  readonly #nextId: () => number
  /** Since the last answer, and not settled. */
  readonly #begun = new Set<Group>()
  /** Those whose calls are known. */
  #groups: Group[] = []
  #runningCount = 0

  constructor(nextId: () => number) {
    this.#nextId = nextId
  }

  /** The unsettled entrants of every rejected `Promise.all`. */
  get runningCount(): number {
    return this.#runningCount
  }

  begin(entrants: readonly unknown[]): void {
    const promises = entrants.filter(isPlainPromise)
    if (promises.length < 2 || promises.length > entrantsMax) return
    const group: Group = { pendingCount: promises.length, firstId: 0, endId: 0, laterRounds: 0 }
    const onSettled = (): void => {
      group.pendingCount -= 1
      if (group.nextId !== undefined) this.#runningCount -= 1
      if (group.pendingCount === 0) this.#begun.delete(group)
    }
    const onRejected = (): void => {
      onSettled()
      if (group.nextId !== undefined) return
      this.#begun.delete(group)
      this.#runningCount += group.pendingCount
      group.nextId = this.#nextId()
      group.endId = Math.min(group.endId, group.nextId)
    }
    for (const promise of promises) promise.then(onSettled, onRejected)
    this.#begun.add(group)
  }

  /** @param started the calls since the last answer. @param open all calls without an answer. */
  update(started: readonly StartedCall[], open: Iterable<StartedCall>): void {
    this.#groups = this.#groups.filter(
      ({ pendingCount, laterRounds }) => pendingCount > 0 && laterRounds < laterRoundsMax,
    )
    for (const group of this.#groups)
      if (started.some((call) => isRequest(call) && call.id >= (group.nextId ?? Infinity)))
        group.laterRounds += 1
    const [group, another] = this.#begun
    this.#begun.clear()
    const own = started.filter((call) => !isTimer(call))
    if (group?.pendingCount !== own.length || another !== undefined) return
    group.firstId = own[0]?.id ?? 0
    // If nothing else is under way, the later calls also belong to its entrants.
    const isAlone = ![...open].some((call) => !isTimer(call) && call.id < group.firstId)
    group.endId = isAlone ? Infinity : this.#nextId()
    this.#groups.push(group)
  }

  /** The ranges of ids for which the agent may be compensating. */
  leftBehind(hasGoneOn: (nextId: number) => boolean): [firstId: number, endId: number][] {
    return this.#groups
      .filter(({ laterRounds, nextId = 0 }) => laterRounds > 0 && hasGoneOn(nextId))
      .map(({ firstId, endId }) => [firstId, endId])
  }
}

/** Any other `then` may start work each time that it is called. */
const isPlainPromise = (value: unknown): value is Promise<unknown> =>
  value instanceof Promise && value.then === Promise.prototype.then

/** Recognizes the calls that a rejected `Promise.all` has left open, so that the node does not send them behind a compensation. */
import { isRequest } from './races.js'
import type { StartedCall } from './races.js'

/** One `Promise.all`. Its calls have the ids from `firstId` to below `endId`. */
interface Group {
  pendingCount: number
  firstId: number
  endId: number
  /** The id of the first call after its rejection. */
  nextId?: number
  /** A request has followed its rejection. */
  isOvertaken: boolean
}

/** A turn cannot make more calls, and watching a promise costs memory. */
const entrantsMax = 1_000

/** A promise does not tell which call it waits for. So a `Promise.all` counts only if it is the only one since the last answer, and
 *  the agent has started exactly one call for each entrant since then, not counting timers. */
export class Siblings {
  readonly #nextId: () => number
  /** Since the last answer, and not settled. */
  readonly #begun = new Set<Group>()
  #groups: Group[] = []

  constructor(nextId: () => number) {
    this.#nextId = nextId
  }

  begin(entrants: readonly unknown[]): void {
    // The `then` of anything else may start work each time that it is called.
    const promises = entrants.filter((each) => each instanceof Promise)
    if (promises.length < 2 || promises.length > entrantsMax) return
    const group: Group = { pendingCount: promises.length, firstId: 0, endId: 0, isOvertaken: false }
    const onSettled = (): void => {
      group.pendingCount -= 1
      if (group.pendingCount === 0) this.#begun.delete(group)
    }
    const onRejected = (): void => {
      onSettled()
      this.#begun.delete(group)
      group.nextId ??= this.#nextId()
      group.endId = Math.min(group.endId, group.nextId)
    }
    for (const promise of promises) promise.then(onSettled, onRejected)
    this.#begun.add(group)
  }

  /** @param started the calls since the last answer. @param open all calls without an answer. */
  update(started: readonly StartedCall[], open: Iterable<StartedCall>): void {
    this.#groups = this.#groups.filter(({ pendingCount }) => pendingCount > 0)
    for (const group of this.#groups)
      group.isOvertaken ||= started.some((call) => isRequest(call) && follows(call, group))
    const [group, another] = this.#begun
    this.#begun.clear()
    const own = started.filter(({ op, isAwaited }) => op !== 'sleep' || isAwaited === true)
    if (group?.pendingCount !== own.length || another !== undefined) return
    group.firstId = own[0]?.id ?? 0
    // If nothing else is under way, the later calls also belong to its entrants.
    const isAlone = ![...open].some((call) => isRequest(call) && call.id < group.firstId)
    group.endId = isAlone ? Infinity : this.#nextId()
    this.#groups.push(group)
  }

  /** The ranges of ids that the agent has gone on without. One that waits for no newer call wants them after all. */
  leftBehind(hasGoneOn: (nextId: number) => boolean): [firstId: number, endId: number][] {
    return this.#groups
      .filter(({ isOvertaken, nextId = 0 }) => isOvertaken && hasGoneOn(nextId))
      .map(({ firstId, endId }) => [firstId, endId])
  }
}

const follows = ({ id }: StartedCall, { nextId = Infinity }: Group): boolean => id >= nextId

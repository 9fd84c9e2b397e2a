/** Recognizes `Promise.race([request(), timer()])`, so that the node does not retry the request behind the agent's next one. */

interface Race {
  readonly entrants: readonly unknown[]
  readonly requests: readonly number[]
  readonly timers: readonly number[]
  state: 'running' | 'timed-out' | 'overtaken'
}

export interface StartedCall {
  readonly id: number
  readonly op?: string
  readonly isAwaited?: true
  readonly ms?: number
}

export const isRequest = ({ op }: StartedCall): boolean => op !== 'sleep' && op !== 'signal'

/** Of `setTimeout` and the like. Unlike `ctx.sleep`, it cannot throw. */
export const isTimer = ({ op, isAwaited }: StartedCall): boolean =>
  op === 'sleep' && isAwaited !== true

/** Tells of each `Promise.race` or `Promise.all` over a list, and leaves its result as it is. */
export function watchPromises(
  name: 'race' | 'all',
  onCall: (entrants: readonly unknown[]) => void,
): void {
  const combine = Reflect.get(Promise, name) as (entrants: unknown) => Promise<never>
  Promise[name] = function (this: unknown, entrants: unknown): Promise<never> {
    if (Array.isArray(entrants)) onCall(entrants)
    return combine.call(this, entrants)
  }
}

/** A promise does not tell which call it waits for. So a race counts only if it is the only one since the last answer, and the agent
 *  has started exactly one call for each entrant since then. */
export class Races {
  #races: Race[] = []
  readonly #begun: (readonly unknown[])[] = []

  /** An agent that races the same promise again, as for a heartbeat, still wants it. */
  begin(entrants: readonly unknown[]): void {
    this.#races = this.#races.filter((race) => !race.entrants.some((one) => entrants.includes(one)))
    this.#begun.push([...entrants])
  }

  answered(id: number): void {
    this.#races = this.#races.filter(
      ({ requests, state }) => state !== 'running' || !requests.includes(id),
    )
    for (const race of this.#races)
      if (race.state === 'running' && race.timers.includes(id)) race.state = 'timed-out'
  }

  /** Takes the calls that were started since the last answer. @returns all calls that the agent has gone on without. */
  update(calls: readonly StartedCall[], isOpen: (id: number) => boolean): number[] {
    const requests = calls.filter(isRequest).map(({ id }) => id)
    const timers = calls.filter(({ op }) => op === 'sleep').map(({ id }) => id)
    for (const race of requests.length > 0 ? this.#races : [])
      if (race.state === 'timed-out') race.state = 'overtaken'
    const [entrants, another] = this.#begun.splice(0)
    if (entrants?.length === calls.length && another === undefined)
      this.#races.push({ entrants, requests, timers, state: 'running' })
    this.#races = this.#races.filter((race) => race.requests.some(isOpen))
    return this.#races.flatMap((race) => (race.state === 'overtaken' ? race.requests : []))
  }
}

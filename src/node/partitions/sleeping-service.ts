import { ClustorError } from '../../base/errors.js'
import { areDifferentHistories } from '../../base/history.js'
import type { PartitionHistory } from '../../base/history.js'
import type { PartitionService, SubscriptionEntry } from '../../transport/wire/client-service.js'

type Call<Name extends 'propose' | 'query' | 'openSession' | 'operate' | 'subscribe'> = Parameters<
  PartitionService[Name]
>

interface HeldCall {
  readonly serve: (service: PartitionService) => void
  readonly fail: (error: ClustorError) => void
}

interface SleepingParts {
  readonly partition: string
  readonly machine: string | null
  /** Null if only the open replica can tell. */
  readonly history: () => PartitionHistory | null
  /** @param isUse false for an operator's call. @returns why the partition is not woken now; null if it is. */
  readonly wake: (isUse: boolean) => ClustorError | null
}

/** A sleeping partition as clients see it. A call wakes it, and waits with the later ones in the order of their arrival. */
export class SleepingService implements PartitionService {
  readonly machine: string | null
  /** The monotonic time of a program's latest call. */
  usedMs = -Infinity
  readonly #parts: SleepingParts
  #held: HeldCall[] = []
  /** Undefined while calls wait; null if the wake has failed or is overdue. */
  #successor: PartitionService | null | undefined

  constructor(parts: SleepingParts) {
    this.#parts = parts
    this.machine = parts.machine
  }

  /** Passes on the calls that have waited, and any later ones. */
  release(successor: PartitionService | null): void {
    const held = this.#held
    this.#held = []
    this.#successor = successor
    for (const call of held) this.#pass(call)
  }

  history(): PartitionHistory | null {
    return this.#parts.history()
  }

  /** Only a replica that has heard its leader knows whose history is the older one. */
  historyRefusal(expected: PartitionHistory): ClustorError | null {
    const own = this.history()
    if (own !== null && !areDifferentHistories(expected, own)) return null
    return this.#parts.wake(false) ?? this.#notOpen()
  }

  propose(...call: Call<'propose'>): void {
    this.#hold({ serve: (next) => next.propose(...call), fail: (error) => call[2].failAll(error) })
  }

  query(...call: Call<'query'>): void {
    this.#hold({ serve: (next) => next.query(...call), fail: (error) => call[2].failAll(error) })
  }

  openSession(...call: Call<'openSession'>): void {
    this.#hold({ serve: (next) => next.openSession(...call), fail: (error) => call[0].fail(error) })
  }

  operate(...call: Call<'operate'>): Promise<unknown> {
    return new Promise((resolve, fail) => {
      const isUse = call[0].operation === 'statements'
      this.#hold({ serve: (next) => resolve(next.operate(...call)), fail }, isUse)
    })
  }

  async *subscribe(...call: Call<'subscribe'>): AsyncGenerator<readonly SubscriptionEntry[], void> {
    const next = await new Promise<PartitionService>((serve, fail) => this.#hold({ serve, fail }))
    yield* next.subscribe(...call)
  }

  /** A status cannot wait, so its caller has to ask again. */
  status(): never {
    throw this.#parts.wake(false) ?? this.#notOpen()
  }

  #hold(call: HeldCall, isUse = true): void {
    if (isUse) this.usedMs = performance.now()
    const refusal = this.#successor === undefined ? this.#parts.wake(isUse) : null
    if (refusal !== null) call.fail(refusal)
    else if (this.#successor === undefined) this.#held.push(call)
    else this.#pass(call)
  }

  #pass({ serve, fail }: HeldCall): void {
    if (this.#successor) serve(this.#successor)
    else fail(this.#notOpen())
  }

  #notOpen(): ClustorError {
    const { partition } = this.#parts
    const message = `partition ${partition} was asleep, and is not open on this node yet`
    const details = { outcome: 'not-applied', fields: { partition } } as const
    return new ClustorError('ERR_UNAVAILABLE', message, details)
  }
}

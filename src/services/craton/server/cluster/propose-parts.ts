import { setTimeout } from 'node:timers/promises'
import { ClustorError } from 'clustor'
import { CratonError } from '../../core/errors.js'
import { Turns } from '../../store/turns.js'

type Propose<Result> = (payload: Buffer) => Promise<Result>

/** How long an overloaded leader is asked again, and how long a large command waits for its turn. */
const patienceMs = 10_000

/** Proposes commands that travel in several entries, one after the other: beside each other they would take each other's room, and none would
 *  get done. */
export class LargeProposals {
  readonly #turns = new Turns()

  /** The last entry makes a command take effect, so it waits for the others: whatever is refused before, nothing is half done. An overloaded
   *  leader refuses the first one or none: those behind it come again until there is room.
   *  @throws rate_limited when others take too long. */
  propose<Result>(payloads: readonly Buffer[], propose: Propose<Result>): Promise<Result> {
    const queuedMs = performance.now()
    return this.#turns.take(() => {
      if (performance.now() - queuedMs > patienceMs) throw tooMany()
      return proposeParts(payloads, propose)
    })
  }
}

async function proposeParts<Result>(
  payloads: readonly Buffer[],
  propose: Propose<Result>,
): Promise<Result> {
  const [first, ...others] = payloads as [Buffer, Buffer, ...Buffer[]]
  const last = others.pop() ?? first
  await propose(first)
  const persist = patiently(propose)
  await Promise.all(others.map(persist))
  return persist(last)
}

/** Proposes again what an overloaded leader refuses, when it says that there will be room.
 *  @throws ERR_BUSY after ten seconds of that. */
export function patiently<Result>(propose: Propose<Result>): Propose<Result> {
  const deadlineMs = performance.now() + patienceMs
  return async (payload) => {
    for (;;) {
      try {
        return await propose(payload)
      } catch (error) {
        const isBusy = error instanceof ClustorError && error.code === 'ERR_BUSY'
        if (!isBusy || performance.now() > deadlineMs) throw error
        await setTimeout(Number(error.fields['retryAfterMs'] ?? 100))
      }
    }
  }
}

const tooMany = (): CratonError =>
  new CratonError('rate_limited', 'other large appends are not done yet; come back in a second', {
    outcome: 'not-applied',
    retry_after_ms: 1000,
  })

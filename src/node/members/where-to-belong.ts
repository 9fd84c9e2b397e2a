import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { nextFoundingStep } from './founding.js'
import type { FoundingStep, Whereabouts } from './founding.js'
import type { KnownMember } from '../../control-plane/known-member.js'

/** What a search needs from its node. */
export interface SearchPorts {
  readonly self: string
  readonly directory: string
  readonly hasControl: boolean
  readonly gates: readonly string[]
  readonly mayFound: boolean
  readonly founders: readonly KnownMember[]
  /** Where the others may be found: name → address, or address → address where no name is known. Grows with invitations. */
  readonly others: ReadonlyMap<string, string>
  /** @throws when nobody answers there. */
  readonly ask: (address: string) => Promise<Whereabouts>
  readonly signal: AbortSignal
  /** Hears what is waited for, once until it changes. */
  onWait(error: ClustorError): void
  /** Called after each round that leaves the node waiting. */
  onRound(): void
}

/** Between two rounds of questions. */
const pauseMs = 100
/** Members that start together are no reason to say anything. */
const quietRounds = 20

/** Asks the others until it is clear whether there is a cluster to join, or all are there to found one.
 *  @throws (rejects) with the reason of the signal. */
export async function whereToBelong(
  ports: SearchPorts,
): Promise<Exclude<FoundingStep, { kind: 'wait' }>> {
  let told = ''
  for (let round = 0; ; round++) {
    const refusals: string[] = []
    const step = nextFoundingStep({ ...ports, answers: await askAll(ports, refusals) })
    if (step.kind !== 'wait') return step
    ports.onRound()
    const why = [step.why, ...refusals.sort()].join('; ')
    if (round >= quietRounds && why !== told) {
      told = why
      ports.onWait(new ClustorError('ERR_UNAVAILABLE', `node ${ports.self} is waiting: ${why}`))
    }
    await pause(pauseMs, undefined, { signal: ports.signal })
  }
}

/** @param refusals gets what was said against a certificate: waiting does not mend that. */
async function askAll(
  { others, ask }: SearchPorts,
  refusals: string[],
): Promise<Map<string, Whereabouts | null>> {
  const asked = [...others].map(async ([name, address]) => {
    const answer = await ask(address).catch((error: unknown) => {
      const isRefusal = error instanceof ClustorError && error.code === 'ERR_CERTIFICATE'
      if (isRefusal) refusals.push(`${name}: ${error.message}`)
      return null
    })
    return [name, answer] as const
  })
  return new Map(await Promise.all(asked))
}

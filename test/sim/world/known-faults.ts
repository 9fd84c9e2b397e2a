/** The faults of the engine that seeds are known to meet. A seed that meets one passes, and the report counts it; `--strict` makes it fail.
 *  Delete a row with the commit that fixes its fault. */

interface KnownFault {
  /** The problem that a check reports. */
  readonly problem: RegExp
  /** An event that must have come before it. */
  readonly after: RegExp
}

const knownFaults = {
  // It hands over only after the others have committed without it. A follower that needs a snapshot cannot get one from it.
  'a leader without descriptors keeps leading': {
    problem: /^no progress within .*; its leader \w+ has no descriptors$/,
    after: /^no descriptors:/,
  },
} satisfies Record<string, KnownFault>

export type KnownFaultName = keyof typeof knownFaults

/** @returns the first known fault that explains a problem after these events. */
export function knownFaultOf(
  problem: string,
  events: readonly string[],
): KnownFaultName | undefined {
  return (Object.keys(knownFaults) as KnownFaultName[]).find((name) => {
    const known: KnownFault = knownFaults[name]
    return known.problem.test(problem) && events.some((event) => known.after.test(event))
  })
}

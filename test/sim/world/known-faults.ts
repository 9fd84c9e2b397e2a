/** The faults of the engine that seeds are known to meet. A seed that meets one passes, and the report counts it; `--strict` makes it fail.
 *  Delete a row with the commit that fixes its fault. */

interface KnownFault {
  /** The problem that a check reports. */
  readonly problem: RegExp
  /** An event that must have come before it. */
  readonly after: RegExp
}

const knownFaults: Readonly<Record<string, KnownFault>> = {}

export type KnownFaultName = string

/** @returns the first known fault that explains a problem after these events. */
export function knownFaultOf(
  problem: string,
  events: readonly string[],
  faults = knownFaults,
): KnownFaultName | undefined {
  return Object.entries(faults).find(
    ([, known]) => known.problem.test(problem) && events.some((event) => known.after.test(event)),
  )?.[0]
}

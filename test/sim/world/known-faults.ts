/** The faults of the engine that seeds are known to meet. A seed that meets one passes, and the report counts it; `--strict` makes it fail.
 *  Delete a row with the commit that fixes its fault. */

interface KnownFault {
  /** The problem that a check reports. */
  readonly problem: RegExp
  /** An event that must have come before it. */
  readonly after: RegExp
}

const knownFaults = {
  // A restore founds its cluster with all partitions, and only those that were created later can sleep.
  'a restored tenant never sleeps': { problem: /^the idle \S+ stays open/, after: /^restore \[/ },
  // Offline tools open logs with the default sizes, and so does a node for a partition of the founding.
  'a restored or rewritten tenant gets a large log': {
    problem: /^the idle \S+ takes /,
    after: /^(restore \[|force \[|log reencrypt:)/,
  },
  // For the same reason, a rollback needs 72 MiB, and `clustor log reencrypt` twice that.
  'a small log cannot be rewritten on a small disk': {
    problem:
      /(roll \S+ back: fallocate failed on \S+\/\.restoring-|rewriting the log needs ).*ERR_DISK_FULL/,
    after: /^(rollback-at|retire-keys \(reencrypted\)) \[/,
  },
  // A new epoch begins a segment, however empty the last one is.
  'each key rotation grows an idle tenant': {
    problem: /^the idle \S+ takes /,
    after: /^keys are activated:/,
  },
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

/** What a node can run of a machine, and what the replicas of a partition agree to run. */

/** The functions of one version. */
export interface MachineVersion {
  readonly version: number
  readonly initial: () => unknown
  readonly commands: ReadonlyMap<string, (...given: unknown[]) => unknown>
  readonly queries: ReadonlyMap<string, (...given: unknown[]) => unknown>
  /** From the version before it in `MachineCode.versions`. */
  readonly migrate: (state: unknown) => unknown
}

/** A definition with its predecessors. */
export interface MachineCode {
  readonly newest: MachineVersion
  /** Oldest first. */
  readonly versions: readonly MachineVersion[]
  readonly keysMax: number
}

/** What a partition runs. It is part of the replicated state, so every replica accepts and refuses the same commands. */
export interface Activation {
  /** 0 before the first activation. */
  readonly version: number
  /** Sorted. */
  readonly commands: readonly string[]
  readonly keysMax: number
}

/** What one node could run: an activation per version, oldest first. */
export type Offer = readonly Activation[]

export const inactive: Activation = { version: 0, commands: [], keysMax: 1 }

export const offerOf = ({ versions, keysMax }: MachineCode): Offer =>
  versions.map(({ version, commands }) => ({
    version,
    commands: [...commands.keys()].sort(),
    keysMax,
  }))

export const isSameActivation = (a: Activation, b: Activation): boolean =>
  a.version === b.version &&
  a.keysMax === b.keysMax &&
  a.commands.length === b.commands.length &&
  a.commands.every((name, at) => name === b.commands[at])

/** The newest version that every node has and can migrate to, with the commands that all of them know. A version is never lowered.
 *  @returns `active` if the offers have no such version in common. */
export function commonActivation(active: Activation, offers: readonly Offer[]): Activation {
  const at = (version: number): Activation[] =>
    offers.flatMap((offer) => offer.filter((each) => each.version === version))
  if (active.version > 0 && at(active.version).length < offers.length) return active
  const candidates = (offers[0] ?? []).filter(({ version }) => version >= active.version)
  const newest = candidates.findLast(({ version }) => at(version).length === offers.length)
  if (newest === undefined) return active
  const all = at(newest.version)
  return {
    version: newest.version,
    commands: newest.commands.filter((name) => all.every((each) => each.commands.includes(name))),
    keysMax: Math.min(...all.map(({ keysMax }) => keysMax)),
  }
}

/** Whether a value from another process is an activation. */
export function isActivation(value: unknown): value is Activation {
  const { version, commands, keysMax } = (value ?? {}) as Partial<Record<string, unknown>>
  return (
    Number.isSafeInteger(version) &&
    Number.isSafeInteger(keysMax) &&
    (keysMax as number) >= 1 &&
    Array.isArray(commands) &&
    commands.every((name) => typeof name === 'string')
  )
}

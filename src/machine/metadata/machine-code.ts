/** What a node can run of a machine, and what the replicas of a partition agree to run. */
import { ClustorError } from '../../base/errors.js'
import { allowedRulesVersion } from '../storage/rules.js'
import type { RulesGate, RulesVersion } from '../storage/rules.js'
import type { FilePlace } from '../storage/file-host.js'
import type { DiskStore, StorageKind } from '../storage/storage.js'

/** A function of the user. */
export type Handler = (...given: unknown[]) => unknown

/** Who besides administrators may send SQL to a database. */
export interface SqlGrants {
  /** Lets the role `observer`, and every higher one, read all tables. Default: false. */
  readonly observerReads?: boolean
  /** Lets the role `client`, and every higher one, read and change all tables and the schema. Default: false. */
  readonly clientWrites?: boolean
}

/** The functions of one version. */
export interface MachineVersion {
  readonly version: number
  readonly storage: StorageKind | undefined
  /** Null unless the storage is on disk. */
  readonly openDisk: ((place: FilePlace) => DiskStore) | null
  readonly initial: Handler
  readonly commands: ReadonlyMap<string, Handler>
  /** The source text of each command. */
  readonly sources: ReadonlyMap<string, string>
  readonly queries: ReadonlyMap<string, Handler>
  /** Migrates the state from the preceding version in `MachineCode.versions`. */
  readonly migrate: Handler
  readonly grants?: SqlGrants
  /** Which calls of a database may run twice, to fetch their cold pages. Absent for none. */
  readonly rehearses?: 'sql' | 'all'
}

/** A definition with its predecessors. */
export interface MachineCode {
  readonly newest: MachineVersion
  /** Oldest first. */
  readonly versions: readonly MachineVersion[]
  readonly keysMax: number
  readonly checksResults: boolean
}

/** What a partition runs. It is part of the replicated state, so every replica accepts and refuses the same commands. */
export interface Activation {
  /** 0 before the first activation. */
  readonly version: number
  /** The names of the commands, sorted. */
  readonly commands: readonly string[]
  readonly keysMax: number
  /** Absent for a definition without a storage. */
  readonly storage?: StorageKind
  /** Set only with a storage. Read it with `rulesOf`. */
  readonly rules?: RulesVersion
}

/** What one node could run: an activation per version, oldest first. */
export type Offer = readonly Activation[]

/** The version of every `defineDatabase`. It is above that of any `defineMachine`. */
export const databaseVersion = 2 ** 32

export const isDatabase = ({ version }: { readonly version: number }): boolean =>
  version === databaseVersion

export const inactive: Activation = { version: 0, commands: [], keysMax: 1 }

export const offerOf = ({ versions, keysMax }: MachineCode): Offer =>
  versions.map(({ version, commands, storage }) => ({
    version,
    // The leader of a database decides which commands there are.
    commands: version === databaseVersion ? [] : [...commands.keys()].sort(),
    keysMax,
    ...(storage && { storage }),
  }))

/** The functions that an activation needs; null before the first one. @throws ERR_APPLY_FAULT when this node lacks them. */
export function versionFor(
  { versions, newest }: MachineCode,
  { version, storage }: Activation,
): MachineVersion | null {
  if (version === 0) return null
  const found = versions.find((each) => each.version === version)
  const fault = (message: string): ClustorError =>
    new ClustorError('ERR_APPLY_FAULT', message, { fields: { version } })
  if (found === undefined && version === databaseVersion) {
    throw fault(
      'the partition is a database, and this node has a state machine for it; deploy the result of defineDatabase',
    )
  }
  if (found === undefined) {
    const known = versions
      .map((each) => (isDatabase(each) ? 'a database' : each.version))
      .join(', ')
    const remedy =
      version > newest.version
        ? 'deploy the version that the other nodes run'
        : `add the definition of version ${version} as previous`
    throw fault(
      `the partition's data needs version ${version} of its state machine, and this node has ${known}; ${remedy}`,
    )
  }
  if (found.storage === storage) return found
  throw fault(
    `the partition runs version ${version} of its state machine with the storage ${storage ?? 'none'}, and this node's has ${found.storage ?? 'none'}; change the storage in a new version`,
  )
}

/** Raises an activation to the newest rules that the open gates allow. Rules are never lowered. */
export function withNewestRules(
  activation: Activation,
  isOpen: (gate: RulesGate) => boolean = () => true,
): Activation {
  const rules = activation.storage && allowedRulesVersion(activation.storage, isOpen)
  return rules !== undefined && rules > (activation.rules ?? 0)
    ? { ...activation, rules }
    : activation
}

export const isSameActivation = (a: Activation, b: Activation): boolean =>
  a.version === b.version &&
  a.keysMax === b.keysMax &&
  a.storage === b.storage &&
  a.rules === b.rules &&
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
  const { storage } = newest.version === active.version ? active : newest
  if (all.some((each) => each.storage !== storage)) return active
  return {
    version: newest.version,
    commands: newest.commands.filter((name) => all.every((each) => each.commands.includes(name))),
    keysMax: Math.min(...all.map(({ keysMax }) => keysMax)),
    ...(storage && { storage }),
    ...(active.rules && { rules: active.rules }),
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

/** The features, options, timeouts and latencies of a world. */
import type { TallyStorage } from './workload/tally.js'

export const keysFile = '/shared/keys.json'

/** What a world can have or lack, and the flags that every node then gets. */
export const featureFlags = {
  keys: [`--keys-file=${keysFile}`],
  /** `WorldNodes` gives each cluster its directory. */
  backup: [],
  sleep: ['--sleep-after-ms=1s'],
  'automatic rebalancing': ['--rebalance-after-ms=3s'],
  /** Every node runs an application with `standby` during all steps. */
  standby: [],
  /** Two databases and a key-value store that get a call now and then. */
  tenants: [],
  /** The logs are on a second disk. */
  walDir: [],
  /** See `smallDiskBytes`. */
  'small disks': [],
  /** See `descriptorLimits`. */
  'few descriptors': [],
  /** Another limit, and a dozen further tenants. */
  'more tenants than descriptors': [],
} as const satisfies Record<string, readonly string[]>

export type Feature = keyof typeof featureFlags

/** The capacity of each disk of a node with the feature `small disks`. */
export const smallDiskBytes = 48 * 2 ** 20

/** The limits of a node's process. The first suffices to open all partitions at once, but with `sleep` a node evicts some before that. */
const descriptorLimits: Partial<Record<Feature, number>> = {
  'few descriptors': 80,
  'more tenants than descriptors': 88,
}

export const descriptorsMaxOf = (features: readonly Feature[]): number =>
  Math.min(...features.map((feature) => descriptorLimits[feature] ?? Infinity))

/** The kinds of typed partition. */
export const storageSettings = {
  none: 'plain machine',
  memory: 'memory machine',
  sqlite: 'SQLite machine',
  database: 'database',
} as const satisfies Record<TallyStorage, string>

/** By the number of nodes with which a cluster begins. The usual three or four have no name. */
export const sizeSettings = new Map<number, 'one node' | 'five nodes'>([
  [1, 'one node'],
  [5, 'five nodes'],
])

/** What a step can need or exclude. */
export type Setting = Feature | (typeof storageSettings)[TallyStorage] | 'one node' | 'five nodes'

export const allSettings: readonly Setting[] = [
  ...(Object.keys(featureFlags) as Feature[]),
  ...Object.values(storageSettings),
  ...sizeSettings.values(),
]

const either = (sets: readonly Setting[][], choices: readonly Setting[]): Setting[][] =>
  sets.flatMap((set) => [set, ...choices.map((choice) => [...set, choice])])

/** Every combination of settings that a seed can have. A standby needs a database, and eviction needs tenants that sleep. */
export const possibleSettings: readonly (readonly Setting[])[] = (
  Object.keys(featureFlags) as Feature[]
)
  .reduce(
    (sets, feature) => either(sets, [feature]),
    either(
      Object.values(storageSettings).map((storage) => [storage]),
      [...sizeSettings.values()],
    ),
  )
  .filter((set) => !set.includes('standby') || set.includes('database'))
  .filter(
    (set) =>
      !set.includes('more tenants than descriptors') ||
      (set.includes('sleep') && set.includes('tenants') && !set.includes('few descriptors')),
  )

export interface WorldSettings {
  readonly features: readonly Feature[]
  readonly startFlags: readonly string[]
  /** The shortest election timeout. Storms scale their faults by it. */
  readonly electionMs: number
  readonly latencyMsMax: number
  readonly syncMsMax: number
}

export const commonFlags = [
  '--admin-listen=none',
  '--ledger-bytes-max=64KiB',
  '--headroom-bytes=64KiB',
  '--backup-lag-ms=3s',
  '--shutdown-timeout-ms=1s',
]

export const defaultElectionMs = 150

export const plainSettings: WorldSettings = {
  features: ['backup'],
  startFlags: [...commonFlags, ...timerFlags(900), '--segment-bytes=128KiB'],
  electionMs: 900,
  latencyMsMax: 0.55,
  syncMsMax: 3,
}

export function timerFlags(electionMs: number): string[] {
  if (electionMs === defaultElectionMs) return []
  return [
    `--tick-ms=${electionMs / 9}`,
    `--heartbeat-ms=${electionMs / 3}`,
    `--election-timeout-ms-min=${electionMs}`,
    `--election-timeout-ms-max=${2 * electionMs}`,
    '--high-round-trip-ms=0',
  ]
}

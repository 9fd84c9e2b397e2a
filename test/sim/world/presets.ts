/** What the generator may draw for each flag of `npm run sim:world`. `swarm` leaves everything open; the others concentrate on one subject.
 *
 *  test/sim/bugs/seeds.json records seeds of these presets. Any added, removed or reordered choice gives those seeds other plans. */
import { initialPartitions } from '../../campaign/step-rules.js'
import type { Preset } from './generator.js'
import type { WorldPlan } from './plan.js'
import { defaultElectionMs, possibleSettings } from './settings.js'
import type { Feature, Setting } from './settings.js'
import { isPossibleWith, worldStepKinds } from './step-table.js'
import type { FaultKind } from './step-table.js'
import { typedPartition } from './workload/tally.js'
import type { TallyStorage } from './workload/tally.js'

const nothing: Preset = []
const oneOf = (...choices: readonly Preset[]): Preset => ({ oneOf: choices })
const oneIn = (count: number, part: Preset): Preset =>
  oneOf(part, ...Array<Preset>(count - 1).fill(nothing))
const flags = (...choices: readonly string[]): Preset =>
  oneOf(...choices.map((each) => ({ flags: each })))
const feature = (name: Feature): Preset => ({ feature: name })
const values = <Field extends 'nodeCount' | 'slowStartPercent' | 'storage' | 'walNode'>(
  field: Field,
  ...choices: readonly WorldPlan[Field][]
): Preset => oneOf(...choices.map((value) => ({ set: { [field]: value } })))

/** The storages of the typed machine's versions. */
const versions = (storage: TallyStorage, next?: TallyStorage): Preset => ({
  set: { storage, migration: next === undefined ? null : { storage: next, step: 0 } },
})

const plain = [versions('none'), versions('none', 'memory')]
const inMemory = [versions('memory'), versions('memory', 'memory'), versions('memory', 'sqlite')]
const onSqlite = [versions('sqlite'), versions('sqlite', 'sqlite'), versions('sqlite', 'database')]
const databases = [versions('database'), versions('database', 'database')]
const anyVersions: Preset = [
  oneOf(...plain, ...inMemory, ...onSqlite, ...databases),
  { draw: 'step of the migration' },
]

const rarelyKeys = oneOf(nothing, nothing, feature('keys'))
const mostlyKeys = oneOf(feature('keys'), feature('keys'), nothing)
const rarelyNarrow = flags(
  '',
  '',
  '--append-entries-max=3',
  '--append-bytes-max=4KiB --inflight-messages-max=2',
)

/** The options that any preset varies. @param parts replace the usual choices of keys and of the replication window. */
const options = ({ keys = rarelyKeys, window = rarelyNarrow } = {}): Preset => [
  // Small segments make snapshots and compaction happen within seconds.
  flags(
    '--start-small=true',
    '--segment-bytes=512KiB',
    '--segment-bytes=128KiB --snapshot-log-bytes=128KiB --log-keep-bytes=0',
    '--segment-bytes=128KiB --snapshot-interval-ms=8s --log-keep-bytes=0',
  ),
  flags('', '--durability=group'),
  flags('', '', '--ledger=overlapped', '--ledger=inline'),
  keys,
  flags('', '', '', '--encoding=json', '--merkle-leaves=true'),
  flags('', '', '--block-alignment-bytes=512'),
  window,
  flags('', '', '--apply-bytes-max=4KiB', '--recent-frames-bytes-max=0'),
  flags(
    '',
    '',
    '--proposal-queue-max=12',
    '--session-results-max=8',
    '--uncommitted-bytes-max=64KiB',
  ),
  flags('', '', '--snapshots-kept=1', '--compare-interval-ms=5s'),
]

const lease = (electionMs: number): string => `--lease-ms=${electionMs / 3}`
const quiescence = '--quiesce-ms=1s'
const rarelyLease = (electionMs: number): Preset => flags('', '', lease(electionMs), quiescence)

const delays = (latencyMsMax: number): Preset => [
  oneOf(...[0.55, 3, latencyMsMax].map((ms) => ({ delays: { latencyMsMax: ms } }))),
  oneOf(...[0.5, 3, 15].map((ms) => ({ delays: { syncMsMax: ms } }))),
]

/** Short timers are expensive to simulate, so only presets whose faults shrink with them draw the default ones. */
const timers = (choices: readonly number[], rest: (electionMs: number) => Preset): Preset =>
  oneOf(...choices.map((electionMs) => [{ electionMs }, rest(electionMs)]))

/** Tenants, sleep and descriptors. A crowd is rare, because it triples the cost of a seed. */
function tenancy(electionMs: number): Preset {
  const sleep = [feature('sleep'), flags('', quiescence)]
  const usual = [
    oneOf(feature('tenants'), feature('tenants'), nothing),
    oneIn(3, feature('few descriptors')),
    oneOf(sleep, rarelyLease(electionMs)),
  ]
  const crowd = [feature('tenants'), feature('more tenants than descriptors'), sleep]
  return oneOf(crowd, ...Array<Preset>(23).fill(usual))
}

/** Every setting is independent of the others, except that a standby needs a database, that a crowd needs tenants that sleep, and that leases exclude sleep. */
const swarmSettings: Preset = [
  values('nodeCount', 1, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 5),
  oneOf(feature('backup'), feature('backup'), feature('backup'), nothing),
  oneIn(3, feature('automatic rebalancing')),
  oneIn(3, feature('walDir')),
  oneIn(4, feature('small disks')),
  oneOf(...[plain, inMemory, onSqlite, databases].map((choices) => oneOf(...choices)), [
    oneOf(...databases),
    feature('standby'),
  ]),
  options({ keys: oneIn(2, feature('keys')) }),
  timers([450, 900, 900], tenancy),
  delays(8),
  values('slowStartPercent', 0, 0, 10),
  { set: { walNode: null, checksCosts: true } },
]

/** Each setting is in one row, whose settings do not exclude each other. */
const rounds: readonly (readonly Setting[])[] = [
  ['plain machine', 'backup'],
  ['memory machine', 'tenants', 'small disks'],
  ['SQLite machine', 'keys', 'automatic rebalancing'],
  ['database', 'walDir'],
  ['standby', 'few descriptors'],
  ['sleep', 'more tenants than descriptors'],
  ['one node'],
  ['five nodes'],
]

/** So many consecutive seeds of the swarm have every possible pair of a setting and a step. */
export const swarmPeriod = rounds.length * worldStepKinds.length

/** Chance alone would miss some pairs. So the seeds take each kind of first step in turn, and with it each row of `rounds`. */
function swarm(seed: number): Preset {
  const [turn, position] = [Math.floor(seed / worldStepKinds.length), seed % worldStepKinds.length]
  const first = worldStepKinds[position]!
  // Neighbours get different rows, so that a short range has them all.
  const round = rounds[(turn + position) % rounds.length]!
  const until = round.filter((setting) =>
    possibleSettings.some((all) => all.includes(setting) && isPossibleWith(all, first)),
  )
  return [
    { redraw: swarmSettings, until, allows: first },
    { swarm: { first, stepCount: 5, operationCounts: [1, 2, 2, 3, 3] } },
  ]
}

/** A storm, and then another one or a dispute. */
const twoStorms = oneOf(
  ...(['storm', 'dispute'] as const).map((second) => [
    values('nodeCount', 3, 3, 3, 5),
    ...(['storm', second] as const).map((step) => ({ step, given: { partition: 'default' } })),
  ]),
)

const storms: Preset = [
  feature('backup'),
  twoStorms,
  anyVersions,
  timers([defaultElectionMs, 450, 450, 900], (electionMs) => [
    options(),
    flags('', lease(electionMs), lease(electionMs), quiescence, '--check-quorum=false'),
    flags('', '', '--pre-vote=false'),
    delays(electionMs / 25),
  ]),
]

const procedureWeights = {
  damage: 2,
  'full-disk': 2,
  'disk-errors': 2,
  'power-failure': 2,
  'volume-copy': 3,
  'unseen-loss': 2,
  'hasty-moves': 3,
  rebuild: 1,
  repair: 1,
  'set-aside': 1,
  'only-copy-aside': 1,
  rejoin: 1,
  'rollback-at': 1,
  dispute: 1,
  storm: 1,
} satisfies Partial<Record<FaultKind, number>>

const procedureFaults = Object.entries(procedureWeights).flatMap(([kind, weight]) =>
  Array<FaultKind>(weight).fill(kind as FaultKind),
)

/** The faults that the preset `mixed` can draw. */
export const mixedFaults: readonly FaultKind[] = [...new Set(procedureFaults), 'rebalance']

/** A seed has mostly operations, mostly faults, or only damaged files: rare combinations are likelier than with one mixture. */
function procedures(campaignSeed: number): Preset {
  const adoption = oneIn(8, { set: { founding: 'adoption' } })
  return [
    feature('backup'),
    oneOf(
      ...[4, 2].map((operationCount) => [
        { mix: { campaignSeed, operationCount, stepCount: 5, faults: procedureFaults } },
        adoption,
        values('slowStartPercent', 10, 35),
      ]),
      [
        { mix: { campaignSeed, operationCount: 0, stepCount: 9, faults: ['damage'] } },
        adoption,
        { set: { slowStartPercent: 5 } },
      ],
    ),
    { draw: 'founding trouble' },
    anyVersions,
    timers([900, 1_350], (electionMs) => [options(), rarelyLease(electionMs), delays(8)]),
    oneIn(8, { step: 'rebalance' }),
  ]
}

/** The presets with one subject begin as `twoStorms`, and replace its steps. */
const oneSubject: Preset = [feature('backup'), twoStorms, { set: { steps: [], walNode: null } }]

const databaseIf = (condition: boolean): Preset =>
  condition ? versions('database') : values('storage', 'none', 'memory', 'sqlite')

/** Many writes need several chunks, and round trips are long enough for a fault to come between them. */
const aimedAtDatabase = (seed: number, step: FaultKind): Preset => [
  oneSubject,
  { set: { nodeCount: seed % 10 === 0 ? 5 : 3, storage: 'database' } },
  { step, given: { partition: typedPartition, variant: '' } },
  { electionMs: 450 },
  options({ window: nothing }),
  flags('--append-bytes-max=4KiB --inflight-messages-max=2', '--append-bytes-max=16KiB', ''),
  flags('', lease(450), quiescence, '--check-quorum=false'),
  delays(15),
]

/** Each is a function of the seed, so that a short range of seeds has every case. */
export const presets = {
  swarm,
  /** Even seeds are storms, and odd ones run procedures. */
  mixed: (seed) => (seed % 2 === 0 ? storms : procedures(seed)),
  /** One storm that aims only at a database, and leaves the other partitions almost idle. */
  'database-storms': (seed) => [
    aimedAtDatabase(seed, 'storm'),
    values('walNode', null, null, null, 'n3'),
  ],
  /** An application with `standby` on every node. */
  standby: (seed) => aimedAtDatabase(seed, 'standby'),
  /** Faults that last, on one to five nodes. Every third seed has a database, and every twentieth has fifty partitions.
   *  None turns off `preVote` or `checkQuorum`, which the promise of progress needs. */
  liveness: (seed) => [
    oneSubject,
    values('nodeCount', 1, 3, 3, 3, 3, 3, seed % 20 === 0 ? 3 : 5),
    {
      step: 'liveness',
      given: {
        variant: seed % 20 === 0 ? 'crowded' : '',
        partition: seed % 3 === 0 ? typedPartition : 'default',
      },
    },
    timers([defaultElectionMs, 450], (electionMs) => [
      options(),
      rarelyLease(electionMs),
      delays(electionMs / 25),
    ]),
    databaseIf(seed % 3 === 0),
    values('walNode', null, null, null, 'n1'),
  ],
  /** Delayed uploads, and restores to many points. Every even seed has a database, and every fifth has one node.
   *  With keys, the snapshots of two members differ in every chunk. */
  backups: (seed) => [
    oneSubject,
    { set: { nodeCount: seed % 5 === 0 ? 1 : 3 } },
    { step: 'uploads', given: { partition: typedPartition, variant: '' } },
    { electionMs: 450 },
    options({ keys: nothing }),
    mostlyKeys,
    delays(15),
    databaseIf(seed % 2 === 0),
  ],
  /** Tenants that sleep and wake, and then the liveness phase. Every fifth seed has five nodes, and every seventh one. */
  sleep: (seed) => [
    oneSubject,
    { set: { nodeCount: seed % 5 === 0 ? 5 : seed % 7 === 0 ? 1 : 3 } },
    { step: 'sleep', given: { partition: 'default', variant: '' } },
    { step: 'liveness', given: { partition: 'default' } },
    { electionMs: 450 },
    options({ keys: nothing }),
    mostlyKeys,
    flags('', '--quiesce-created-ms=100ms'),
    oneOf(feature('sleep')),
    delays(15),
  ],
} satisfies Record<string, (seed: number) => Preset>

/** Nothing but one fault, twice to each partition, with the settings of a seed of procedures. */
export function repeated(step: FaultKind, seed: number): Preset {
  const partitions = Object.keys(initialPartitions)
  const steps = [...partitions, ...partitions].map((partition) => ({ step, given: { partition } }))
  return [
    { seed: ~(2 * seed + 1), part: procedures(2 * seed + 1) },
    { set: { founding: 'table', foundingTrouble: null, slowStartPercent: 0, steps: [] } },
    { seed, part: steps },
  ]
}

/** Draws what happens in a world. The plan depends only on the seed. */
import { integerBetween, SeededRandom } from '../../../src/base/random.js'
import type { Random } from '../../../src/base/random.js'
import { anyOf, drawPlan } from '../../campaign/plan.js'
import type { Plan, Step } from '../../campaign/plan.js'
import { initialPartitions } from '../../campaign/step-rules.js'
import type { StepKind } from '../../campaign/step-rules.js'
import type { FaultContext } from './fault-context.js'
import { failDisk, failPower, fillDisk, loseDataUnseen, restoreVolume } from './faults/disks.js'
import { dispute, disputeCauses } from './faults/disputes.js'
import { checkLiveness } from './faults/liveness.js'
import { damageFile } from './faults/files.js'
import {
  moveHastily,
  rebuild,
  rejoin,
  repair,
  rollBackToTime,
  setAside,
  setOnlyCopyAside,
} from './faults/procedures.js'
import { failOver } from './faults/standby.js'
import { rebalance } from './faults/rebalance.js'
import { sleepAndWake } from './faults/sleep.js'
import { storm } from './faults/storm.js'
import { troubleKinds } from './faults/troubles.js'
import type { Trouble } from './faults/troubles.js'
import { disturbUploads } from './faults/uploads.js'
import {
  drawBackupSettings,
  drawDatabaseSettings,
  drawLivenessSettings,
  drawSettings,
  drawSleepSettings,
} from './settings.js'
import type { WorldSettings } from './settings.js'
import { typedPartition } from './workload/tally.js'
import type { TallyStorage } from './workload/tally.js'

interface FaultRule {
  readonly run: (step: FaultContext) => Promise<void>
  readonly variants?: readonly string[]
  /** How often it is drawn, relative to the others; 1 by default. */
  readonly weight?: number
  /** Whether a trouble may accompany it. */
  readonly isTroubled?: boolean
}

/** The steps that a world adds to those of the campaign. None changes which nodes and partitions there are. */
export const faultRules = {
  damage: { run: damageFile, variants: ['flip', 'flip', 'remove', 'revert'], weight: 2 },
  'full-disk': { run: fillDisk, weight: 2 },
  'disk-errors': { run: failDisk, variants: ['writes', 'reads and writes'], weight: 2 },
  'power-failure': { run: failPower, variants: ['one node', 'all nodes'], weight: 2 },
  'volume-copy': { run: restoreVolume, variants: ['old', 'recent', 'peers down'], weight: 3 },
  'unseen-loss': { run: loseDataUnseen, variants: ['disk', 'partition'], weight: 2 },
  'hasty-moves': { run: moveHastily, weight: 3 },
  rebuild: { run: rebuild },
  repair: { run: repair, isTroubled: true },
  'set-aside': { run: setAside, isTroubled: true },
  'only-copy-aside': { run: setOnlyCopyAside },
  rejoin: { run: rejoin, isTroubled: true },
  'rollback-at': { run: rollBackToTime, isTroubled: true },
  dispute: { run: dispute, variants: Object.keys(disputeCauses) },
  storm: { run: storm },
  rebalance: { run: rebalance, isTroubled: true, weight: 0 },
  liveness: { run: checkLiveness, weight: 0 },
  sleep: { run: sleepAndWake, weight: 0 },
  uploads: { run: disturbUploads, weight: 0 },
  standby: { run: failOver, weight: 0 },
} as const satisfies Record<string, FaultRule>

export type FaultKind = keyof typeof faultRules

export interface WorldStep extends Step<StepKind | FaultKind> {
  readonly trouble: Trouble | null
  /** Seeds the choices within the step. */
  readonly seed: number
}

export interface WorldPlan extends Pick<Plan, 'seed' | 'nodeCount'> {
  /** `adoption`: the cluster runs without a control plane first. */
  readonly founding: Plan['founding'] | 'adoption'
  /** The share of the nodes' starts that take seconds. */
  readonly slowStartPercent: number
  readonly settings: WorldSettings
  readonly partitions: typeof initialPartitions
  /** Of the typed machine's first version. */
  readonly storage: TallyStorage
  /** The storage of its second version, and the position of the step during which that is deployed. */
  readonly migration: { readonly storage: TallyStorage; readonly step: number } | null
  /** See `Program.walNode`. */
  readonly walNode?: string | null
  readonly foundingTrouble: Trouble | null
  readonly steps: readonly WorldStep[]
}

/** Of each style of seed: how many steps it has, and how many of them are operations of the campaign. */
const styles = {
  operations: { stepCount: 5, operationCount: 4 },
  faults: { stepCount: 5, operationCount: 2 },
  files: { stepCount: 9, operationCount: 0 },
}

/** The storages of the typed machine's versions. */
const storageChoices: readonly (readonly [TallyStorage, TallyStorage?])[] = [
  ['none'],
  ['none', 'memory'],
  ['memory'],
  ['memory', 'memory'],
  ['memory', 'sqlite'],
  ['sqlite'],
  ['sqlite', 'sqlite'],
  ['sqlite', 'database'],
  ['database'],
  ['database', 'database'],
]

type Scenario = Omit<WorldPlan, 'settings' | 'storage' | 'migration'>

/** Even seeds are storms, and odd ones run procedures. */
export function drawWorldPlan(seed: number): WorldPlan {
  const random = new SeededRandom(~seed)
  const isStorm = seed % 2 === 0
  const scenario = isStorm ? drawStorms(seed, random) : drawProcedures(seed, random)
  const [storage, next] = anyOf(random, storageChoices)
  const step = integerBetween(random, 0, scenario.steps.length - 1)
  const migration = next === undefined ? null : { storage: next, step }
  const settings = drawSettings(random, { isStorm })
  // Drawn last, so that recorded seeds keep their other steps.
  const isRebalanced = !isStorm && integerBetween(random, 0, 7) === 0
  const steps = [...scenario.steps, ...(isRebalanced ? [drawFault(random, 'rebalance')] : [])]
  return { ...scenario, steps, settings, storage, migration }
}

/** One storm that aims only at a database, and leaves the other partitions almost idle. */
export function drawDatabaseStorm(seed: number): WorldPlan {
  const random = new SeededRandom(~seed)
  return {
    ...drawStorms(seed, random),
    nodeCount: seed % 10 === 0 ? 5 : 3,
    steps: [{ ...drawFault(random, 'storm'), partition: typedPartition }],
    settings: drawDatabaseSettings(random),
    storage: 'database',
    migration: null,
    walNode: anyOf(random, [null, null, null, 'n3']),
  }
}

/** Faults that last, on one to five nodes. Every third seed has a database, and every twentieth has fifty partitions. */
export function drawLivenessPlan(seed: number): WorldPlan {
  const random = new SeededRandom(~seed)
  const hasDatabase = seed % 3 === 0
  const isCrowded = seed % 20 === 0
  return {
    ...drawStorms(seed, random),
    nodeCount: anyOf(random, [1, 3, 3, 3, 3, 3, isCrowded ? 3 : 5]),
    steps: [
      {
        ...drawFault(random, 'liveness'),
        variant: isCrowded ? 'crowded' : '',
        partition: hasDatabase ? typedPartition : 'default',
      },
    ],
    settings: drawLivenessSettings(random),
    storage: hasDatabase ? 'database' : anyOf(random, ['none', 'memory', 'sqlite'] as const),
    migration: null,
    walNode: anyOf(random, [null, null, null, 'n1']),
  }
}

/** Delayed uploads, and restores to many points. Every even seed has a database, and every fifth has one node. */
export function drawBackupPlan(seed: number): WorldPlan {
  const random = new SeededRandom(~seed)
  return {
    ...drawStorms(seed, random),
    nodeCount: seed % 5 === 0 ? 1 : 3,
    steps: [{ ...drawFault(random, 'uploads'), partition: typedPartition }],
    settings: drawBackupSettings(random),
    storage: seed % 2 === 0 ? 'database' : anyOf(random, ['none', 'memory', 'sqlite'] as const),
    migration: null,
    walNode: null,
  }
}

/** An application with `standby` on every node. */
export function drawStandbyPlan(seed: number): WorldPlan {
  const plan = drawDatabaseStorm(seed)
  const steps = plan.steps.map((step) => ({ ...step, kind: 'standby' as const }))
  return { ...plan, steps, walNode: null }
}

/** Tenants that sleep and wake, and then the liveness phase with `sleepAfterMs`. Every fifth seed has five nodes, and every seventh one. */
export function drawSleepPlan(seed: number): WorldPlan {
  const random = new SeededRandom(~seed)
  const step = (kind: FaultKind): WorldStep => ({
    ...drawFault(random, kind),
    partition: 'default',
  })
  return {
    ...drawStorms(seed, random),
    nodeCount: seed % 5 === 0 ? 5 : seed % 7 === 0 ? 1 : 3,
    steps: [step('sleep'), step('liveness')],
    settings: drawSleepSettings(random),
    storage: 'memory',
    migration: null,
    walNode: null,
  }
}

/** The same plan with its typed machine in memory. */
export function withoutSqlite(plan: WorldPlan): WorldPlan {
  return {
    ...plan,
    storage: plan.storage === 'none' ? 'none' : 'memory',
    migration: plan.migration && { ...plan.migration, storage: 'memory' },
  }
}

function drawStorms(seed: number, random: Random): Scenario {
  const kinds = ['storm', anyOf(random, ['storm', 'dispute'] as const)] as const
  return {
    seed,
    nodeCount: anyOf(random, [3, 3, 3, 5]),
    founding: 'table',
    foundingTrouble: null,
    slowStartPercent: 0,
    partitions: { default: 'all' },
    steps: kinds.map((kind) => ({ ...drawFault(random, kind), partition: 'default' })),
  }
}

/** A seed has mostly operations, mostly faults, or only damaged files: rare combinations are likelier than with one mixture. */
function drawProcedures(seed: number, random: Random): Scenario {
  const style = anyOf(random, ['operations', 'faults', 'files'] as const)
  const { stepCount, operationCount } = styles[style]
  const { steps: operations, ...cluster } = drawPlan(seed, operationCount)
  const steps: WorldStep[] = operations.map((step) => ({
    ...step,
    trouble: drawTrouble(random),
    seed: random.nextUint32(),
  }))
  while (steps.length < stepCount) {
    const kind = style === 'files' ? 'damage' : drawFaultKind(random)
    steps.splice(integerBetween(random, 0, steps.length), 0, drawFault(random, kind))
  }
  const founding = integerBetween(random, 0, 7) === 0 ? 'adoption' : cluster.founding
  const slowStartPercent = style === 'files' ? 5 : anyOf(random, [10, 35])
  const foundingTrouble = drawTrouble(random)
  return {
    ...cluster,
    founding,
    partitions: initialPartitions,
    slowStartPercent,
    foundingTrouble,
    steps,
  }
}

/** A plan that does nothing but one fault, twice to each partition. */
export function drawRepeatedFault(seed: number, kind: FaultKind): WorldPlan {
  const random = new SeededRandom(seed)
  const partitions = Object.keys(initialPartitions)
  const steps = [...partitions, ...partitions].map((partition) => ({
    ...drawFault(random, kind),
    partition,
  }))
  const calm = { founding: 'table', foundingTrouble: null, slowStartPercent: 0 } as const
  return { ...drawWorldPlan(2 * seed + 1), ...calm, seed, steps }
}

function drawTrouble(random: Random): Trouble | null {
  if (integerBetween(random, 0, 1) === 0) return null
  return {
    kind: anyOf(random, troubleKinds),
    victim: anyOf(random, ['subject', 'subject', 'newcomer', 'any', 'any'] as const),
    nth: integerBetween(random, 1, anyOf(random, [10, 40, 150])),
  }
}

function drawFaultKind(random: Random): FaultKind {
  const rules = Object.entries(faultRules) as [FaultKind, FaultRule][]
  return anyOf(
    random,
    rules.flatMap(([kind, { weight = 1 }]) => Array<FaultKind>(weight).fill(kind)),
  )
}

function drawFault(random: Random, kind: FaultKind): WorldStep {
  const { variants = [''], isTroubled = false }: FaultRule = faultRules[kind]
  return {
    kind,
    variant: anyOf(random, variants),
    partition: anyOf(random, Object.keys(initialPartitions)),
    node: anyOf(random, ['holder', 'holder', 'same'] as const),
    choice: integerBetween(random, 0, 59),
    disturbance: null,
    trouble: isTroubled ? drawTrouble(random) : null,
    seed: random.nextUint32(),
  }
}

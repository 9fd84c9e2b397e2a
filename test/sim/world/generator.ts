/** The one generator of plans. It walks a preset, which is data, and draws wherever that leaves a choice. */
import { integerBetween, SeededRandom } from '../../../src/base/random.js'
import type { Random } from '../../../src/base/random.js'
import { anyOf, drawPlan } from '../../campaign/plan.js'
import type { Plan } from '../../campaign/plan.js'
import { initialPartitions, stepKinds, stepRules } from '../../campaign/step-rules.js'
import type { StepKind } from '../../campaign/step-rules.js'
import { troubleKinds } from './faults/troubles.js'
import type { Trouble } from './faults/troubles.js'
import { settingsOf } from './plan.js'
import type { WorldPlan, WorldStep } from './plan.js'
import {
  commonFlags,
  defaultElectionMs,
  featureFlags,
  sizeSettings,
  timerFlags,
} from './settings.js'
import type { Feature, Setting, WorldSettings } from './settings.js'
import { faultKinds, isPossibleWith, ruleOf } from './step-table.js'
import type { FaultKind, WorldStepKind } from './step-table.js'
import { typedPartition } from './workload/tally.js'

/** A list applies its parts in order, and a later part overrides an earlier one. */
export type Preset =
  | readonly Preset[]
  | { readonly oneOf: readonly Preset[] }
  /** Draws a part from a random generator of its own. */
  | { readonly seed: number; readonly part: Preset }
  | { readonly set: Partial<Omit<WorldPlan, 'seed' | 'settings'>> }
  | { readonly delays: Partial<Pick<WorldSettings, 'latencyMsMax' | 'syncMsMax'>> }
  | { readonly electionMs: number }
  /** Flags of `clustor start`, separated by spaces. */
  | { readonly flags: string }
  | { readonly feature: Feature }
  /** Appends a step. The fields that are not given are drawn. */
  | { readonly step: FaultKind; readonly given?: Partial<Pick<WorldStep, 'partition' | 'variant'>> }
  | { readonly mix: Mix }
  | { readonly swarm: Swarm }
  /** Draws a part again and again, until the plan has these settings and allows this kind of step. */
  | { readonly redraw: Preset; readonly until: readonly Setting[]; readonly allows: WorldStepKind }
  | { readonly draw: 'founding trouble' | 'step of the migration' }

/** Operations of the campaign, which also draws the nodes and their founding, with faults at random positions between them. */
interface Mix {
  readonly campaignSeed: number
  readonly operationCount: number
  readonly stepCount: number
  /** One that is listed twice is drawn twice as often. */
  readonly faults: readonly FaultKind[]
}

/** Swarm testing: the seed uses a random half of the kinds that its settings allow, which makes rare combinations likelier. */
interface Swarm {
  /** The kind of the first step. If that needs a deleted partition, it is the second. */
  readonly first: WorldStepKind
  readonly stepCount: number
  /** How many of the steps are operations of the campaign is drawn from these. */
  readonly operationCounts: readonly number[]
}

export function drawWorldPlan(preset: Preset, seed: number): WorldPlan {
  const blank: WorldPlan = {
    seed,
    nodeCount: 3,
    founding: 'table',
    foundingTrouble: null,
    slowStartPercent: 0,
    partitions: { default: 'all' },
    storage: 'memory',
    migration: null,
    steps: [],
    settings: {
      features: [],
      startFlags: commonFlags,
      electionMs: defaultElectionMs,
      latencyMsMax: 0.55,
      syncMsMax: 3,
    },
  }
  return apply(blank, preset, new SeededRandom(~seed))
}

const isList = (preset: Preset): preset is readonly Preset[] => Array.isArray(preset)

function apply(plan: WorldPlan, preset: Preset, random: Random): WorldPlan {
  if (isList(preset)) return preset.reduce<WorldPlan>((it, part) => apply(it, part, random), plan)
  if ('oneOf' in preset) return apply(plan, anyOf(random, preset.oneOf), random)
  if ('part' in preset) return apply(plan, preset.part, new SeededRandom(preset.seed))
  if ('set' in preset) return { ...plan, ...preset.set }
  if ('delays' in preset) return withSettings(plan, preset.delays)
  if ('electionMs' in preset) return withSettings(plan, preset, timerFlags(preset.electionMs))
  if ('flags' in preset) return withSettings(plan, {}, preset.flags.split(' ').filter(Boolean))
  if ('feature' in preset) {
    const features = [...plan.settings.features, preset.feature]
    return withSettings(plan, { features }, featureFlags[preset.feature])
  }
  if ('step' in preset) {
    const step = { ...drawFault(random, preset.step), ...preset.given }
    return { ...plan, steps: [...plan.steps, step] }
  }
  if ('mix' in preset) return drawMix(plan, preset.mix, random)
  if ('swarm' in preset) return drawSwarm(plan, preset.swarm, random)
  if ('redraw' in preset) {
    for (;;) {
      const drawn = apply(plan, preset.redraw, random)
      const settings = settingsOf(drawn)
      const hasAll = preset.until.every((each) => settings.includes(each))
      if (hasAll && isPossibleWith(settings, preset.allows)) return drawn
    }
  }
  if (preset.draw === 'founding trouble') return { ...plan, foundingTrouble: drawTrouble(random) }
  const step = integerBetween(random, 0, plan.steps.length - 1)
  return { ...plan, migration: plan.migration && { ...plan.migration, step } }
}

function withSettings(
  plan: WorldPlan,
  changes: Partial<WorldSettings>,
  flags: readonly string[] = [],
): WorldPlan {
  const startFlags = [...plan.settings.startFlags, ...flags]
  return { ...plan, settings: { ...plan.settings, ...changes, startFlags } }
}

function drawMix(plan: WorldPlan, mix: Mix, random: Random): WorldPlan {
  const campaign = drawPlan(mix.campaignSeed, mix.operationCount)
  return { ...withFaults(plan, campaign, mix, random), partitions: initialPartitions }
}

function withFaults(
  plan: WorldPlan,
  { nodeCount, founding, ...campaign }: Plan,
  { stepCount, faults }: Pick<Mix, 'stepCount' | 'faults'>,
  random: Random,
): WorldPlan {
  const steps: WorldStep[] = campaign.steps.map((step) => ({
    ...step,
    trouble: drawTrouble(random),
    seed: random.nextUint32(),
  }))
  while (steps.length < stepCount && faults.length > 0) {
    const kind = faults.length === 1 ? faults[0]! : anyOf(random, faults)
    steps.splice(integerBetween(random, 0, steps.length), 0, drawFault(random, kind))
  }
  return { ...plan, nodeCount, founding, steps }
}

function drawSwarm(plan: WorldPlan, swarm: Swarm, random: Random): WorldPlan {
  const { first, stepCount, operationCounts } = swarm
  const settings = settingsOf(plan)
  const select = <Kind extends WorldStepKind>(kinds: readonly Kind[]): readonly Kind[] =>
    kinds.filter(
      (kind) => kind === first || (isPossibleWith(settings, kind) && anyOf(random, [true, false])),
    )
  const partitions = partitionsFor(settings)
  const start = {
    partitions,
    ...(sizeSettings.has(plan.nodeCount) && { nodeCount: plan.nodeCount }),
  }
  for (;;) {
    const [operations, faults] = [withPrerequisites(select(stepKinds)), select(faultKinds)]
    const campaign = drawPlan(
      random.nextUint32(),
      anyOf(random, operationCounts),
      operations,
      start,
    )
    const mixed = withFaults({ ...plan, partitions }, campaign, { stepCount, faults }, random)
    const steps = mixed.steps.map((step) => adaptToSettings(step, settings, random))
    if (!beginsWith(steps, first)) continue
    // The first step must find the storage for which it was drawn.
    const step = integerBetween(random, 1, steps.length - 1)
    return { ...mixed, steps, migration: plan.migration && { ...plan.migration, step } }
  }
}

function beginsWith([one, two]: readonly WorldStep[], kind: WorldStepKind): boolean {
  if (kind === 'undelete') return one?.kind === 'delete' && two?.kind === kind
  return one?.kind === kind && (ruleOf(kind).appliesAtFirst?.(one) ?? true)
}

function partitionsFor(settings: readonly Setting[]): WorldPlan['partitions'] {
  if (settings.includes('one node')) return { ...initialPartitions, stock: 1 }
  // A rebalancer could put the only copy of a partition on the node whose disk a step is about to lose.
  if (settings.includes('automatic rebalancing')) return { ...initialPartitions, orders: 3 }
  return initialPartitions
}

/** The campaign needs an operation that is possible in any state, and `undelete` needs a deletion. */
function withPrerequisites(kinds: readonly StepKind[]): StepKind[] {
  const isStuck = kinds.every((kind) => stepRules[kind].isPossible !== undefined)
  return [
    ...kinds,
    ...(isStuck ? ['kill' as const] : []),
    ...(kinds.includes('undelete') ? ['delete' as const] : []),
  ]
}

/** Aims a step at what the settings offer, and lets an operation meet a lasting fault. */
function adaptToSettings(step: WorldStep, settings: readonly Setting[], random: Random): WorldStep {
  const { takesTyped, isOnline, variantOfOneNode = step.variant } = ruleOf(step.kind)
  const needsCopies = settings.includes('automatic rebalancing')
  return {
    ...step,
    isIdle: settings.includes('sleep') && anyOf(random, [true, true, true, false]),
    ...(takesTyped === true && anyOf(random, [true, false]) && { partition: typedPartition }),
    ...(isOnline === true &&
      anyOf(random, [true, false]) && { hasLastingFault: true, trouble: null }),
    ...(needsCopies && step.variant === '1 replica' && { variant: '3 replicas' }),
    // A disturbance stops another node than the one that the step restarts.
    ...(settings.includes('one node') && { variant: variantOfOneNode, disturbance: null }),
  }
}

function drawTrouble(random: Random): Trouble | null {
  if (integerBetween(random, 0, 1) === 0) return null
  return {
    kind: anyOf(random, troubleKinds),
    victim: anyOf(random, ['subject', 'subject', 'newcomer', 'any', 'any'] as const),
    nth: integerBetween(random, 1, anyOf(random, [10, 40, 150])),
  }
}

function drawFault(random: Random, kind: FaultKind): WorldStep {
  const { variants = [''], isTroubled = false } = ruleOf(kind)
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

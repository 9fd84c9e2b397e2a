/** Draws the steps of a seed. The plan depends only on the seed and the number of steps. */
import { integerBetween, SeededRandom } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import { initialShape, stepKinds, stepRules } from './step-rules.js'
import type { initialPartitions, Shape, StepKind } from './step-rules.js'

/** A kill or pause of one node that starts just before an operation. */
export interface Disturbance {
  readonly kind: 'kill' | 'pause'
  /** The leader of the step's partition, the step's node, or any other node. */
  readonly victim: 'leader' | 'subject' | 'other'
  readonly durationMs: number
}

/** One operation. Nodes are named by role, because the cluster decides where partitions go. */
export interface Step<Kind = StepKind> {
  readonly kind: Kind
  readonly variant: string
  readonly partition: string
  /** A node that holds the partition, one that does not, the oldest node, or the previous step's. */
  readonly node: 'holder' | 'outsider' | 'oldest' | 'same'
  /** Selects among equally suitable nodes. */
  readonly choice: number
  readonly disturbance: Disturbance | null
}

export interface Plan {
  readonly seed: number
  /** `table`: all nodes start with a members table. `join`: one starts alone and the others join. */
  readonly founding: 'table' | 'join'
  readonly nodeCount: number
  readonly steps: readonly Step[]
}

/** Steps come in runs of two or more on the same node and partition.
 *  @param kinds the operations to draw from. One of them must be possible in any state.
 *  @param start replaces the three or four nodes, or the partitions, with which a plan begins. */
export function drawPlan(
  seed: number,
  stepCount: number,
  kinds: readonly StepKind[] = stepKinds,
  start: { readonly nodeCount?: number; readonly partitions?: typeof initialPartitions } = {},
): Plan {
  const random = new SeededRandom(seed)
  const founding = anyOf(random, ['table', 'join'] as const)
  const nodeCount = start.nodeCount ?? integerBetween(random, 3, 4)
  const shape = initialShape(nodeCount, start.partitions)
  const steps: Step[] = []
  while (steps.length < stepCount) {
    steps.push(...drawRun(random, shape, kinds).take(stepCount - steps.length))
  }
  return { seed, founding, nodeCount, steps }
}

export function describeStep({
  kind,
  variant,
  partition,
  node,
  disturbance,
}: Step<string>): string {
  const name = variant === '' ? kind : `${kind} (${variant})`
  const text = `${name}, partition ${partition}, ${node} node`
  if (disturbance === null) return text
  return `${text}, during a ${disturbance.kind} of the ${disturbance.victim} node for ${disturbance.durationMs} ms`
}

/** A run is endless if `expire-trash` is the only possible operation. */
function* drawRun(random: Random, shape: Shape, kinds: readonly StepKind[]): Generator<Step> {
  const candidates = [...shape.partitions.keys()]
  const possible = (partition: string, among: readonly StepKind[]): StepKind[] =>
    among.filter(
      (kind) => kinds.includes(kind) && (stepRules[kind].isPossible?.(shape, partition) ?? true),
    )
  const anywhere = candidates.flatMap((partition) => possible(partition, stepKinds))
  // Drawing the kind first keeps operations with narrow preconditions as frequent as the others.
  const weighted = (each: StepKind) => Array<StepKind>(stepRules[each].weight ?? 1).fill(each)
  let kind = anyOf(random, [...new Set(anywhere)].flatMap(weighted))
  const suitable = candidates.filter((partition) => possible(partition, [kind]).length > 0)
  const partition = anyOf(random, suitable)
  let node: Step['node'] = anyOf(random, ['holder', 'holder', 'outsider', 'oldest'] as const)
  for (let left = integerBetween(random, 2, 3); left > 0; left--) {
    const rule = stepRules[kind]
    const variant = anyOf(random, rule.variants ?? [''])
    const isDisturbed = rule.isDisturbable === true && integerBetween(random, 0, 1) === 0
    const disturbance =
      isDisturbed && variant !== rule.undisturbedVariant ? drawDisturbance(random) : null
    const choice = integerBetween(random, 0, 59)
    yield { kind, variant, partition, node, choice, disturbance }
    rule.apply?.(shape, partition, variant)
    // Expired trash only matters to the operation after it.
    if (kind === 'expire-trash') left = Math.max(left, 2)
    const related = possible(partition, rule.related)
    const staysRelated = related.length > 0 && integerBetween(random, 0, 3) > 0
    kind = anyOf(random, staysRelated ? related : possible(partition, stepKinds))
    node = 'same'
  }
}

const drawDisturbance = (random: Random): Disturbance => ({
  kind: anyOf(random, ['kill', 'pause'] as const),
  victim: anyOf(random, ['leader', 'leader', 'subject', 'other'] as const),
  durationMs: 100 * integerBetween(random, 10, 35),
})

export const anyOf = <Choice>(random: Random, choices: readonly Choice[]): Choice =>
  choices[integerBetween(random, 0, choices.length - 1)] as Choice

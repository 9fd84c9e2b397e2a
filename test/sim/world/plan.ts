/** What happens in a world. `generator.ts` draws it from a preset and a seed. */
import type { Plan, Step } from '../../campaign/plan.js'
import type { initialPartitions } from '../../campaign/step-rules.js'
import type { Trouble } from './faults/troubles.js'
import { sizeSettings, storageSettings } from './settings.js'
import type { Setting, WorldSettings } from './settings.js'
import type { WorldStepKind } from './step-table.js'
import type { TallyStorage } from './workload/tally.js'

export interface WorldStep extends Step<WorldStepKind> {
  readonly trouble: Trouble | null
  /** Seeds the choices within the step. */
  readonly seed: number
  /** Whether the clients leave the partitions that can sleep, so that the step finds them closed. */
  readonly isIdle?: boolean
  /** Whether one of the `lastingFaults` hits a node meanwhile. */
  readonly hasLastingFault?: boolean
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
  /** Whether the seed ends with the checks of `costs.ts`. */
  readonly checksCosts?: boolean
}

/** The settings with which a plan begins. */
export function settingsOf({ settings, storage, nodeCount }: WorldPlan): Setting[] {
  const size = sizeSettings.get(nodeCount)
  return [...settings.features, storageSettings[storage], ...(size === undefined ? [] : [size])]
}

/** The same plan with its typed machine in memory, and so without a standby. */
export function withoutSqlite(plan: WorldPlan): WorldPlan {
  const features = plan.settings.features.filter((feature) => feature !== 'standby')
  return {
    ...plan,
    settings: { ...plan.settings, features },
    storage: plan.storage === 'none' ? 'none' : 'memory',
    migration: plan.migration && { ...plan.migration, storage: 'memory' },
  }
}

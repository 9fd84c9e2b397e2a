import { SeededRandom } from '../../../src/base/random.js'
import type { Random } from '../../../src/base/random.js'
import { anyOf } from '../../campaign/plan.js'
import { StepContext } from '../../campaign/step-context.js'
import type { WorldNodes } from './nodes.js'
import type { WorldOperator } from './operator.js'
import type { WorldStep } from './plan.js'
import { errnos } from './runtime/errnos.js'
import type { Errno } from './runtime/errnos.js'
import type { Directory } from './runtime/inodes.js'
import type { Machine } from './runtime/machine.js'
import type { Feature, WorldSettings } from './settings.js'
import type { Applications } from './workload/applications.js'

/** What lasts from one step of a seed to the next. */
export interface SeedState {
  readonly operator: WorldOperator
  readonly settings: WorldSettings
  /** The steps, faults and remedies so far. */
  readonly events: readonly string[]
  /** Records a fault that was injected, or an action that was taken. */
  readonly note: (event: string) => void
  /** Records a broken guarantee after which the seed can go on. */
  fail(problem: string): void
  /** Those that run during all steps; null without the feature `standby`. */
  readonly applications: Applications | null
  /** Copies of each node's volume from before earlier steps, the oldest first. */
  readonly volumeCopies: Map<string, Directory[]>
}

/** Thrown when the cluster has lost writes in a way that is documented, and has said so. The seed has passed. */
export class LossReported extends Error {}

/** A step in a world, where machines, disks and links can be manipulated. */
export class FaultContext extends StepContext {
  declare readonly operator: WorldOperator
  declare readonly nodes: WorldNodes
  readonly note: SeedState['note']
  /** For this step alone, so that its choices depend neither on timing nor on earlier steps. */
  readonly random: Random
  readonly #state: SeedState
  readonly #errnoRandom: Random

  constructor(state: SeedState, step: WorldStep, previousNode: string) {
    super(state.operator, step, previousNode)
    this.#state = state
    this.note = state.note
    this.random = new SeededRandom(step.seed)
    this.#errnoRandom = new SeededRandom(~step.seed)
  }

  /** The error of the next failing disk. */
  readonly drawErrno = (): Errno => {
    const errno = anyOf(this.#errnoRandom, errnos)
    this.note(`errno: ${errno}`)
    return errno
  }

  get hadWrongClock(): boolean {
    return this.#state.events.some((event) => /^(clock jump|clock step|wrong clock)/.test(event))
  }

  get applications(): Applications | null {
    return this.#state.applications
  }

  get settings(): WorldSettings {
    return this.#state.settings
  }

  get machine(): Machine {
    return this.nodes.machine(this.node)
  }

  get volumeCopies(): readonly Directory[] {
    return this.#state.volumeCopies.get(this.node) ?? []
  }

  has(feature: Feature): boolean {
    return this.settings.features.includes(feature)
  }

  fail(problem: string): void {
    this.#state.fail(problem)
  }

  /** Prepares for the loss of the node's data, which must then be a minority of each partition. */
  async makeDispensable(): Promise<void> {
    await this.operator.resumeDrained()
    await this.operator.evacuate(this.node)
    this.operator.expectEmptyTrash(this.node)
  }
}

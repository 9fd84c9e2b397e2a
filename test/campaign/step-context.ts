import { setTimeout as sleep } from 'node:timers/promises'

import type { Nodes } from './nodes.js'
import type { Operator, PartitionRecord } from './operator.js'
import type { Step } from './plan.js'

/** Thrown by a step whose precondition does not hold, for example because a forced recovery has
 *  lost its partition. The seed goes on with the next step. */
export class NotApplicable extends Error {}

/** One step of a plan, with its roles resolved to nodes. */
export class StepContext {
  readonly operator: Operator
  readonly nodes: Nodes
  readonly variant: string
  readonly partition: string
  /** The step's node. An operation that adds or removes one sets it for the next step. */
  node: string
  readonly #step: Step<string>

  constructor(operator: Operator, step: Step<string>, previousNode: string) {
    this.operator = operator
    this.nodes = operator.nodes
    this.variant = step.variant
    this.partition = step.partition
    this.#step = step
    const { names } = this.nodes
    const candidates = {
      holder: this.holders,
      outsider: this.outsiders,
      oldest: names.slice(0, 1),
      same: names.filter((name) => name === previousNode),
    }[step.node]
    this.node = this.choose(candidates.length > 0 ? candidates : names)
  }

  get holders(): readonly string[] {
    return this.operator.placement(this.partition).holders
  }

  get outsiders(): readonly string[] {
    return this.nodes.names.filter((name) => !this.holders.includes(name))
  }

  /** @throws NotApplicable unless the step's partition exists. */
  livePartition(): PartitionRecord {
    const record = this.operator.live.get(this.partition)
    if (record === undefined) throw new NotApplicable(`${this.partition} does not exist`)
    return record
  }

  /** @throws NotApplicable if there is no candidate. */
  choose(candidates: readonly string[]): string {
    const chosen = candidates[this.#step.choice % candidates.length]
    if (chosen === undefined) throw new NotApplicable('no node is suitable')
    return chosen
  }

  /** Runs an action during the step's kill or pause, if it has one, and waits for both to end.
   *  @param spared nodes that the action itself starts or stops. */
  async disturbed(action: () => Promise<void>, spared: readonly string[] = []): Promise<void> {
    const { disturbance } = this.#step
    if (disturbance === null) return action()
    const eligible = this.nodes.responsive.filter((name) => !spared.includes(name))
    const { leader } = this.operator.placement(this.partition)
    const preferred = { leader, subject: this.node, other: '' }[disturbance.victim]
    const others = eligible.filter((name) => name !== this.node)
    const victim = eligible.includes(preferred) ? preferred : this.choose(others)
    if (disturbance.kind === 'kill') await this.nodes.stop(victim, 'SIGKILL')
    else this.nodes.pause(victim)
    const heal = async (): Promise<void> => {
      await sleep(disturbance.durationMs)
      if (disturbance.kind === 'kill') await this.nodes.start(victim)
      else this.nodes.resume(victim)
    }
    for (const result of await Promise.allSettled([action(), heal()])) {
      if (result.status === 'rejected') throw result.reason
    }
  }

  /** Stops the step's node, changes something, and starts it again during the disturbance. */
  async restart(signal: 'SIGTERM' | 'SIGKILL', change: () => unknown): Promise<void> {
    await this.nodes.stop(this.node, signal)
    await change()
    await this.disturbed(() => this.nodes.start(this.node))
  }
}

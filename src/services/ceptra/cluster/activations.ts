import type { Node } from 'clustor'
import type { Barrier, Warmup } from 'clustor/control'
import { hasCode } from '../errors.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { Partitions } from '../partition/partitions.js'

/** A node reports so often while a version moves on in the log, and while the log stands still. */
const movingMs = 1_000
const readyMs = 10_000
/** A node that has missed three reports holds no activation back. */
export const warmupWindowMs = 3 * readyMs

/** What every node does for the barriers in `_control`: it reports its warm-ups, and activates where it leads once that is decided. */
export class Activations {
  readonly #node: Node
  readonly #partitions: Partitions
  /** By the id of the barrier. */
  readonly #reportedAtMs = new Map<string, number>()

  constructor(node: Node, partitions: Partitions) {
    this.#node = node
    this.#partitions = partitions
  }

  async tend(): Promise<void> {
    for (const barrier of this.#node.control.barriers()) {
      try {
        if (barrier.state === 'Passed') await this.#activate(barrier)
        else if (barrier.state !== 'Expired') await this.#report(barrier)
      } catch (error) {
        // This node's copies were behind: the barrier is gone, or the leader before it has activated the version.
        if (!hasCode(error, 'ERR_NOT_FOUND') && !hasCode(error, 'ERR_BUNDLE_UNKNOWN')) throw error
      }
    }
  }

  async #report({ id, bundle }: Barrier): Promise<void> {
    const { control, nodeId } = this.#node
    const warmups = this.#partitions.open.flatMap((partition) => warmupOf(partition, bundle))
    const told = control.warmups().filter((each) => each.node === nodeId && each.bundle === bundle)
    const isTold = warmups.every(({ partition, state }) =>
      told.some((each) => each.partition === partition && each.state === state),
    )
    const isStill = warmups.every(({ partition, checkpointIndex }) =>
      told.some((each) => each.partition === partition && each.checkpointIndex === checkpointIndex),
    )
    const pauseMs = isStill ? readyMs : movingMs
    const isDue = performance.now() - (this.#reportedAtMs.get(id) ?? -Infinity) >= pauseMs
    if (warmups.length === 0 || (isTold && !isDue)) return
    await control.warmup(...warmups)
    this.#reportedAtMs.set(id, performance.now())
  }

  async #activate(barrier: Barrier): Promise<void> {
    const waits = (partition: PartitionService): boolean => stages(partition, barrier.bundle)
    const led = this.#partitions.open.filter(({ leads }) => leads)
    await Promise.all(led.filter(waits).map((each) => each.propose('activate', barrier.bundle)))
    // One node is enough to clear up, and it must not go by a replica that has not heard of the version yet.
    if (led[0]?.name !== 'p0' || (await this.#partitions.caughtUp()).some(waits)) return
    await this.#node.control.finishBarrier(barrier)
  }
}

/** Whether a version, by its id, waits in a partition. */
export const stages = ({ view }: PartitionService, bundle: string): boolean =>
  view.staged.some(({ id }) => id === bundle)

/** Whether it is in force there. */
export const runs = ({ view }: PartitionService, bundle: string): boolean =>
  view.bundles.some(({ id }) => id === bundle)

function warmupOf({ name: partition, view }: PartitionService, bundle: string): Warmup[] {
  return view.staged
    .filter(({ id }) => id === bundle)
    .map(({ live, from, next }) => ({
      partition,
      bundle,
      state: live ? 'Ready' : 'Replaying',
      checkpointIndex: next - 1,
      readyRatio: live ? 1 : (next - from) / (view.appliedIndex + 1 - from),
    }))
}

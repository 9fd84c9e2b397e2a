/** Counts the replicas that the nodes of a world have evicted. No status tells an eviction from a sleep. */
import { IdlePartitions } from '../../../src/node/sleep/idle-partitions.js'
import type { Machine } from './runtime/machine.js'
import { currentWorld } from './runtime/world.js'
import type { World } from './runtime/world.js'

const evictions = new WeakMap<World, { machine: Machine; partition: string }[]>()

export const evictionCountIn = (world: World): number => evictions.get(world)?.length ?? 0

export const evictionCountOn = (machine: Machine, partition: string): number =>
  (evictions.get(machine.world) ?? []).filter(
    (each) => each.machine === machine && each.partition === partition,
  ).length

// eslint-disable-next-line @typescript-eslint/unbound-method -- It is called with its object.
const { close } = IdlePartitions.prototype

IdlePartitions.prototype.close = function (this: IdlePartitions, running, duties) {
  const world = currentWorld()
  if (world) {
    if (!evictions.has(world)) evictions.set(world, [])
    evictions.get(world)!.push({ machine: world.current.machine, partition: running.replica.name })
  }
  close.call(this, running, duties)
}

/** Counts the replicas that the nodes of a world have closed until they are needed. No status tells an eviction from a sleep. */
import { Sleepers } from '../../../src/node/partitions/sleepers.js'
import { IdlePartitions } from '../../../src/node/sleep/idle-partitions.js'
import type { Machine } from './runtime/machine.js'
import { currentWorld } from './runtime/world.js'
import type { World } from './runtime/world.js'

const evictionCounts = new WeakMap<World, number>()
const closingCounts = new WeakMap<Machine, Map<string, number>>()

export const evictionCountIn = (world: World): number => evictionCounts.get(world) ?? 0

/** Its evictions and its sleeps. */
export const closingCountOn = (machine: Machine, partition: string): number =>
  closingCounts.get(machine)?.get(partition) ?? 0

/* eslint-disable @typescript-eslint/unbound-method -- Each is called with its object. */
const { close } = IdlePartitions.prototype
const { putToSleep } = Sleepers.prototype
/* eslint-enable @typescript-eslint/unbound-method */

IdlePartitions.prototype.close = function (this: IdlePartitions, ...given) {
  const world = currentWorld()
  if (world) evictionCounts.set(world, evictionCountIn(world) + 1)
  close.apply(this, given)
}

Sleepers.prototype.putToSleep = function (this: Sleepers, name, note) {
  const machine = currentWorld()?.current.machine
  if (machine) {
    const counts = closingCounts.get(machine) ?? new Map<string, number>()
    closingCounts.set(machine, counts.set(name, closingCountOn(machine, name) + 1))
  }
  putToSleep.call(this, name, note)
}

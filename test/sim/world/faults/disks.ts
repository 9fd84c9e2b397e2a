/** Failures of a whole disk or machine. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import type { Random } from '../../../../src/base/random.js'
import { anyOf } from '../../../campaign/plan.js'
import { LossReported } from '../fault-context.js'
import type { FaultContext } from '../fault-context.js'
import { askWhy } from '../remedies.js'
import type { Disk } from '../runtime/disk.js'
import type { Errno } from '../runtime/errnos.js'
import type { Machine } from '../runtime/machine.js'

/** Nodes exchange their anchors, and store durability proofs, every ten seconds. */
const anchorMs = 10_000

/** What a fault hits: the only disk of a machine, or either or both of its two. */
export const drawDisks = ({ disk, logDisk, disks }: Machine, random: Random): readonly Disk[] =>
  logDisk === null ? disks : anyOf(random, [[disk], [logDisk], disks])

/** Another program fills disks. Some then refuse overwrites too. @returns what frees them. */
export function takeSpace(machine: Machine, random: Random): () => void {
  const disks = drawDisks(machine, random)
  for (const disk of disks) {
    disk.copiesOnWrite = anyOf(random, [false, false, true])
    disk.fill(anyOf(random, [0, 0, 8_192, 100_000]))
  }
  return () => {
    for (const disk of disks) disk.free()
  }
}

/** @returns what ends the failure. */
export function failCalls(
  disks: readonly Disk[],
  calls: Disk['failing'],
  errno: Errno,
): () => void {
  for (const disk of disks) Object.assign(disk, { errno, failing: calls })
  return () => {
    for (const disk of disks) disk.failing = 'nothing'
  }
}

export async function fillDisk({ machine, random }: FaultContext): Promise<void> {
  const free = takeSpace(machine, random)
  await sleep(integerBetween(random, 2_000, 12_000))
  free()
}

export async function failDisk(step: FaultContext): Promise<void> {
  const { machine, random, variant } = step
  const calls = variant === 'reads and writes' ? 'everything' : 'changes'
  const heal = failCalls(drawDisks(machine, random), calls, step.drawErrno())
  await sleep(integerBetween(random, 50, 4_000))
  heal()
}

/** The power fails in the middle of a change of the node's disk. The machines come back by themselves. */
export async function failPower({ nodes, machine, random, variant }: FaultContext): Promise<void> {
  const victims =
    variant === 'all nodes' ? nodes.names.map((name) => nodes.machine(name)) : [machine]
  machine.disk.interruptAfter(integerBetween(random, 1, 40), () => {
    for (const victim of victims) victim.powerOff()
  })
  await sleep(2_000)
  machine.disk.cancelInterruption()
}

/** The node's volume, or one of its two, goes back to a copy that was taken while it ran (docs/explanation/proofs.md).
 *
 *  - `old`: the peers have newer anchors, so nothing may be lost.
 *  - `recent`: they may have none yet.
 *  - `peers down`: those that know better are down. Writes may be lost, but then `clustor why` must say so. */
export async function restoreVolume(step: FaultContext): Promise<void> {
  const { nodes, node, machine, random, variant } = step
  await step.makeDispensable()
  const rollBack = async (stop: () => Promise<unknown>): Promise<void> => {
    const copies = drawDisks(machine, random).map((disk) => ({ disk, copy: disk.root.copy() }))
    await sleep(variant === 'recent' ? integerBetween(random, 200, 5_000) : anchorMs + 2_000)
    await stop()
    for (const { disk, copy } of copies) disk.restore(copy)
  }
  if (variant !== 'peers down') {
    await rollBack(() => nodes.stop(node, 'SIGKILL'))
    nodes.launch(node)
    return
  }
  step.operator.traffic.mayLoseHistory = true
  await besideStalePeer(step, rollBack)
  await sleep(anchorMs + 5_000)
  if ((await askWhy(nodes)).some(({ code }) => code === 'history-lost')) throw new LossReported()
  step.operator.traffic.mayLoseHistory = false
}

/** Without `--join`, an empty node founds a new cluster while no peer reaches it (docs/guide/recovery.md, "A node lost its disk"). */
export function configureJoin({ nodes, node }: FaultContext): void {
  if (nodes.settings(node).discovery === 'lone') nodes.settings(node).discovery = 'join'
}

/** The node loses data while the only other node that has the latest writes is down. It must not take part until that one is back. */
export async function loseDataUnseen(step: FaultContext): Promise<void> {
  const { nodes, node, variant } = step
  await step.makeDispensable()
  configureJoin(step)
  await besideStalePeer(step, async (stop) => {
    await sleep(3_000)
    await stop()
    nodes.wipe(node, variant === 'partition' ? 'default' : '')
  })
}

/** One peer misses some writes. Then all nodes are killed, and for a while only that peer and the step's node run.
 *  @param damage lets the writes happen, calls `stop`, and changes the node's disk. */
async function besideStalePeer(
  step: FaultContext,
  damage: (stop: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const { nodes, node } = step
  const stale = step.choose(nodes.names.filter((name) => name !== node))
  await nodes.stop(stale)
  await damage(() => Promise.all(nodes.names.map((name) => nodes.stop(name, 'SIGKILL'))))
  for (const name of [node, stale]) nodes.launch(name)
  await sleep(7_000)
  for (const name of nodes.names.filter((each) => each !== node && each !== stale))
    nodes.launch(name)
}

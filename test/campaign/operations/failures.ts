/** Failures of nodes and disks, and the procedures for them (docs/specification.md). */
import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

import type { StepContext } from '../step-context.js'
import { Violation } from '../violation.js'
import { succeed } from './commands.js'
import { removeNode } from './membership.js'
import { deletePartition } from './partitions.js'

/** Longer than an election takes. */
const outageMs = 1_500

export async function kill({ nodes, node, variant }: StepContext): Promise<void> {
  const victims = variant === 'all nodes' ? nodes.names : [node]
  await Promise.all(victims.map((name) => nodes.stop(name, 'SIGKILL')))
  if (variant === 'one node') await sleep(outageMs)
  await Promise.all(victims.map((name) => nodes.start(name)))
}

export async function pause({ nodes, node }: StepContext): Promise<void> {
  nodes.pause(node)
  await sleep(outageMs)
  nodes.resume(node)
}

/** The node restarts with an empty directory and its usual command line. */
export async function loseDisk(step: StepContext): Promise<void> {
  const { operator, nodes, node } = step
  await operator.evacuate(node)
  operator.expectEmptyTrash(node)
  // The node returns as a new member, which is not drained.
  if (operator.drained === node) operator.drained = null
  await step.restart('SIGKILL', () => nodes.wipe(node))
}

/** The node loses the step's partition if other nodes have a majority of it, otherwise `default`. */
export async function losePartition(step: StepContext): Promise<void> {
  const { operator, nodes, node, holders } = step
  const data = holders.length >= 3 && holders.includes(node) ? step.partition : 'default'
  if (operator.drained === node) await operator.resumeDrained()
  const lost = step.variant === 'control' ? '_control' : data
  await step.restart('SIGKILL', () => nodes.wipe(node, lost))
}

/** `repair --forget` may keep copies, but then it must not report success. */
export async function forget({ nodes }: StepContext): Promise<void> {
  const setAside = nodes.names.flatMap((name) =>
    readdirSync(nodes.dataDir(name))
      .filter((entry) => entry.startsWith('damaged-'))
      .map((entry) => path.join(nodes.dataDir(name), entry)),
  )
  const { code } = await nodes.command('repair', '--forget')
  const kept = setAside.filter((directory) => existsSync(directory))
  if (code === 0 && kept.length > 0) {
    throw new Violation(`repair --forget succeeded but kept ${kept.join(', ')}`)
  }
}

/** Two nodes are lost for good, which is a majority of three and half of four ("Lost quorum"). */
export async function force(step: StepContext): Promise<void> {
  const { operator, nodes, node } = step
  await operator.resumeDrained()
  await operator.converge()
  const others = nodes.names.filter((name) => name !== node)
  const spared = others.length > 2 ? step.choose(others) : null
  const lost = others.filter((name) => name !== spared)
  await Promise.all(lost.map((name) => operator.discard(name)))
  await Promise.all(nodes.names.map((name) => nodes.stop(name)))
  await succeed(nodes, 'recover', 'compare', ...nodes.names.map((name) => nodes.dataDir(name)))
  const withoutCopy = await forcePartitions(step)
  for (const name of [node, ...(spared === null ? [] : [spared])]) await nodes.start(name)
  for (const partition of withoutCopy) await deletePartition(operator, partition)
  for (const name of lost) await removeNode(step, name)
  await operator.grow(3)
}

/** Forces the step's node, and any partition that only the other survivor can continue.
 *  @returns the partitions that no survivor holds. */
async function forcePartitions({ operator, nodes, node }: StepContext): Promise<string[]> {
  const withoutCopy: string[] = []
  await succeed(nodes, 'recover', 'force', nodes.dataDir(node), '--yes')
  for (const partition of [...operator.live.keys(), ...operator.otherPartitions.keys()]) {
    const { holders, appliedIndex } = operator.placement(partition)
    const [survivor, ...more] = holders.filter((name) => nodes.names.includes(name))
    if (survivor === undefined) withoutCopy.push(partition)
    // A partition that has lost no copy, or only a minority, must lose no write.
    if (survivor === undefined || holders.length === 1) continue
    if (!holders.includes(node) && more.length === 0) {
      const directory = path.join(nodes.dataDir(survivor), partition)
      await succeed(nodes, 'recover', 'force', directory, '--yes')
    }
    operator.live.get(partition)?.workload.abandon(appliedIndex, 'uncertain')
  }
  return withoutCopy
}

/** Operations on partitions (docs/guide/members.md). */
import { existsSync, readdirSync, renameSync } from 'node:fs'
import path from 'node:path'

import type { Operator } from '../operator.js'
import { NotApplicable } from '../step-context.js'
import type { StepContext } from '../step-context.js'
import { describeError, eventually, Violation } from '../violation.js'

/** Older than the 25 hours for which a node keeps its trash. */
const expiredMs = 26 * 60 * 60 * 1_000
/** How long `undelete` gets when it is entitled to refuse. */
const doubtfulUndeleteMs = 10_000

export async function create(step: StepContext): Promise<void> {
  const { operator, partition } = step
  if (operator.live.has(partition)) throw new NotApplicable(`${partition} exists`)
  await operator.resumeDrained()
  const replicas = step.variant === '1 replica' ? 1 : 3
  await step.disturbed(() => createPartition(operator, partition, replicas))
  await operator.converge()
  step.node = step.choose(step.holders)
}

export function createPartition(
  operator: Operator,
  partition: string,
  replicas: 1 | 3,
): Promise<void> {
  operator.expectPartition(partition, replicas)
  return operator.administer(`create ${partition} with ${replicas} replicas`, (cluster, options) =>
    cluster.createPartition({ partition, machine: 'key-value', replicas, ...options }),
  )
}

/** Moves the partition off the step's node if it is there, and otherwise onto it. */
export async function move(step: StepContext): Promise<void> {
  const { operator, partition, node, holders, outsiders } = step
  step.livePartition()
  const [from, to] = holders.includes(node)
    ? [node, step.choose(outsiders)]
    : [step.choose(holders), node]
  await operator.resumeDrained()
  let epoch = null as number | null
  await step.disturbed(async () => {
    epoch = await operator.move(partition, from, to)
  })
  await operator.converge()
  if (operator.rebalancesItself && operator.placement(partition).routingEpoch !== epoch) return
  if (step.holders.includes(from) || !step.holders.includes(to)) {
    throw new Violation(`${partition} is on ${step.holders.join()} after a move ${from} to ${to}`)
  }
}

/** The partition stays frozen during the next step. */
export async function freeze(step: StepContext): Promise<void> {
  const { operator, partition } = step
  const record = step.livePartition()
  await step.disturbed(async () => {
    await operator.administer(`freeze ${partition}`, (cluster, options) =>
      cluster.freezePartition({ partition, ...options }),
    )
    record.isFrozen = true
    await record.workload.checkFrozen()
  })
}

export async function remove(step: StepContext): Promise<void> {
  step.livePartition()
  await step.disturbed(() => deletePartition(step.operator, step.partition))
}

export async function deletePartition(operator: Operator, partition: string): Promise<void> {
  await operator.administer(
    `delete ${partition}`,
    (cluster, options) => cluster.deletePartition({ partition, ...options }),
    'ERR_INVALID_ARGUMENT',
  )
  const copies = operator.placement(partition).holders
  const { names } = operator.nodes
  const record = operator.partitions.get(partition)
  if (record === undefined) operator.forgetOther(partition)
  else record.trash = new Set(copies.filter((node) => names.includes(node)))
}

/** With a majority of its copies the partition must return. With fewer, the call may refuse. */
export async function undelete(step: StepContext): Promise<void> {
  const { operator, nodes, partition } = step
  const record = operator.partitions.get(partition)
  if (!record?.trash) throw new NotApplicable(`${partition} is not deleted`)
  await operator.resumeDrained()
  if (record.trash.size > Number(record.replicas) / 2) {
    await step.disturbed(() =>
      operator.administer(`undelete ${partition}`, (cluster, options) =>
        cluster.undeletePartition({ partition, ...options }),
      ),
    )
    record.trash = null
    return
  }
  const refusal = await nodes
    .ask(nodes.responsive, ({ cluster }) =>
      cluster.undeletePartition({ partition, timeoutMs: doubtfulUndeleteMs }),
    )
    .then(() => null, describeError)
  operator.journal.write('operator', `undelete ${partition}: ${refusal ?? 'done'}`)
  if (refusal === null) record.trash = null
}

/** Backdates the trash of a stopped node, which empties it when it starts. */
export function expireTrash(step: StepContext): Promise<void> {
  const trash = path.join(step.nodes.dataDir(step.node), 'trash')
  return step.restart('SIGTERM', () => {
    step.operator.expectEmptyTrash(step.node)
    for (const name of existsSync(trash) ? readdirSync(trash) : []) {
      const older = name.replace(/^[1-9]\d*/, (ms) => String(Number(ms) - expiredMs))
      step.operator.journal.write('operator', `backdate trash/${name} on ${step.node}`)
      renameSync(path.join(trash, name), path.join(trash, older))
    }
  })
}

export async function snapshot(step: StepContext): Promise<void> {
  const { nodes, partition } = step
  step.livePartition()
  for (const node of step.holders) {
    await eventually(`${node} takes a snapshot of ${partition}`, () =>
      nodes.ask([node], (client) => client.operate(partition, { operation: 'snapshot' })),
    )
  }
}

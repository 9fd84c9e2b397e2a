/** Crowds some nodes with new partitions, and rebalances the cluster while the clients write. */
import { integerBetween } from '../../../../src/base/random.js'
import type { RebalanceStep } from '../../../../src/index.js'
import { anyOf } from '../../../campaign/plan.js'
import { NotApplicable } from '../../../campaign/step-context.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'

/** Runs are cut short at random and begun again on any node. In the end a further plan must be empty. */
export async function rebalance(step: FaultContext): Promise<void> {
  const { operator, nodes, node, random } = step
  if (nodes.names.length < 2) throw new NotApplicable('there is only one node')
  await operator.resumeDrained()
  const prefix = `extra${integerBetween(random, 0, 999_999)}`
  const extras = Array.from({ length: integerBetween(random, 2, 4) }, (_, at) => `${prefix}-${at}`)
  for (const partition of extras) {
    const replicas = nodes.names.length > 3 ? anyOf(random, [1, 3] as const) : 1
    await operator.administer(`create ${partition}`, (cluster, options) =>
      cluster.createPartition({ partition, machine: 'key-value', replicas, ...options }),
    )
    operator.otherPartitions.set(partition, replicas)
  }
  await operator.converge()
  for (const partition of [...extras, ...operator.live.keys()]) {
    const { holders } = operator.placement(partition)
    if (!holders.includes(node)) await operator.move(partition, anyOf(random, holders), node)
  }

  // Not through `administer`, whose requests are repeated later and must then change nothing.
  const run = (timeoutMs: number): Promise<unknown> =>
    nodes.ask([anyOf(random, nodes.names)], ({ cluster }) => cluster.rebalance({ timeoutMs }))
  const plannedSteps = async (): Promise<readonly RebalanceStep[]> =>
    (await nodes.ask(nodes.names, ({ cluster }) => cluster.previewRebalance())).steps
  if (step.has('sleep')) await operator.costs.checkClosing(extras)
  const shortRuns = Array.from({ length: integerBetween(random, 0, 2) }, () =>
    run(integerBetween(random, 50, 2_000)).catch(() => undefined),
  )
  await Promise.all(shortRuns)
  await eventually('the cluster is balanced', async () => {
    // A move or a check of convergence opens them, and a rebalance must also move partitions that sleep.
    if (step.has('sleep')) await operator.costs.checkClosing(extras)
    await run(20_000)
    await operator.converge()
    let steps = await plannedSteps()
    // The check of convergence has woken the tenants, each with any leader, so the run could not count their leaders.
    if (step.has('sleep') && steps.length > 0 && steps.every(({ kind }) => kind === 'transfer')) {
      await run(20_000)
      steps = await plannedSteps()
    }
    expect(steps.length === 0, `a second plan has steps: ${JSON.stringify(steps)}`)
    assertEven({ operator, nodes }, extras)
  })

  for (const partition of extras) {
    await operator.administer(
      `delete ${partition}`,
      (cluster, options) => cluster.deletePartition({ partition, ...options }),
      'ERR_INVALID_ARGUMENT',
    )
    operator.otherPartitions.delete(partition)
  }
}

/** Judges by what the nodes serve: no new partition could go to a node of the same zone that holds two fewer. */
function assertEven(
  { operator, nodes }: Pick<FaultContext, 'operator' | 'nodes'>,
  extras: readonly string[],
): void {
  const all = [...operator.live.keys(), ...operator.otherPartitions.keys()].map(
    (name) => operator.placement(name).holders,
  )
  const countOf = (node: string): number => all.filter((holders) => holders.includes(node)).length
  for (const partition of extras) {
    const { holders } = operator.placement(partition)
    for (const from of holders) {
      const isBetter = (to: string): boolean =>
        !holders.includes(to) &&
        nodes.settings(to).zone === nodes.settings(from).zone &&
        countOf(from) - countOf(to) >= 2
      const better = nodes.names.find(isBetter)
      expect(better === undefined, `${partition} stays on ${from} instead of ${better}`)
    }
  }
}

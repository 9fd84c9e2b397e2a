/** Operations on the set of nodes (docs/guide/members.md). */
import { NotApplicable } from '../step-context.js'
import type { StepContext } from '../step-context.js'
import { describeError, eventually, expect, Violation } from '../violation.js'

/** How long `nodes replace` gets to report a success that it must not have. */
const deadSuccessorMs = 3_000

export async function join(step: StepContext): Promise<void> {
  const { operator, nodes, variant } = step
  if (variant === 'node down') return joinWhileDown(step)
  const added = await nodes.add(variant === 'invited' ? 'invitation' : 'join')
  await step.disturbed(async () => {
    await nodes.start(added)
    if (variant !== 'invited') return
    const settings = nodes.settings(added)
    await operator.administer(`add ${added}`, (cluster, options) =>
      cluster.addNode({ address: settings.listen, ...options }),
    )
    settings.discovery = 'join'
  })
  step.node = added
}

/** The step's node misses the join, and returns to find the newcomer leading. */
async function joinWhileDown({ operator, nodes, node }: StepContext): Promise<void> {
  await operator.resumeDrained()
  await nodes.stop(node)
  const to = await nodes.add('join')
  await nodes.start(to)
  for (const partition of ['default', '_control']) {
    await operator.administer(`transfer ${partition} to ${to}`, (cluster, options) =>
      cluster.transferLeadership({ partition, to, ...options }),
    )
  }
  await nodes.start(node)
}

export async function replace(step: StepContext): Promise<void> {
  const { operator, nodes, node } = step
  if (operator.drained !== node) await operator.resumeDrained()
  const by = await nodes.add('join')
  await nodes.start(by)
  await operator.converge()
  const call = (): Promise<void> =>
    operator.administer(
      `replace ${node} by ${by}`,
      async (cluster, options) => {
        // An earlier attempt that timed out may have finished in the background.
        if ((await cluster.nodes()).every((row) => row.node !== node)) return
        await cluster.replaceNode({ node, by, ...options })
      },
      'ERR_NODE_UNKNOWN',
    )
  if (step.variant === 'successor down') await replaceByDeadNode(step, by)
  await step.disturbed(call, [node])
  // The guide allows this as soon as the call has returned.
  await operator.discard(node)
  step.node = by
}

async function replaceByDeadNode(step: StepContext, by: string): Promise<void> {
  const { operator, nodes, node } = step
  await nodes.stop(by, 'SIGKILL')
  await operator.thaw('default')
  await operator.partitions.get('default')?.workload.write(10)
  const refusal = await nodes
    .ask(nodes.responsive, ({ cluster }) =>
      cluster.replaceNode({ node, by, timeoutMs: deadSuccessorMs }),
    )
    .then(() => null, describeError)
  if (refusal === null) {
    throw new Violation(`replacing ${node} succeeded although ${by} is down and lacks writes`)
  }
  operator.journal.write('operator', `replace ${node} by the dead ${by}: ${refusal}`)
  await nodes.start(by)
}

export async function remove(step: StepContext): Promise<void> {
  const { operator, nodes, node } = step
  if (nodes.names.length <= 3) throw new NotApplicable('three nodes must remain')
  if (operator.drained !== node) await operator.resumeDrained()
  if (step.variant === 'dead') {
    await operator.evacuate(node)
    await nodes.stop(node, 'SIGKILL')
  }
  await step.disturbed(() => removeNode(step, node), [node])
  await operator.discard(node)
}

export function removeNode({ operator }: StepContext, node: string): Promise<void> {
  return operator.administer(
    `remove ${node}`,
    (cluster, options) => cluster.removeNode({ node, ...options }),
    'ERR_NODE_UNKNOWN',
  )
}

/** The node stays drained during the next step. */
export async function drain(step: StepContext): Promise<void> {
  const { operator, nodes, node } = step
  await operator.resumeDrained()
  // The only replica of a partition has nobody to transfer its leadership to.
  await operator.evacuate(node)
  await step.disturbed(() =>
    operator.administer(`drain ${node}`, (cluster, options) =>
      cluster.drainNode({ node, ...options }),
    ),
  )
  operator.drained = node
  await eventually(`the drained ${node} leads nothing`, async () => {
    const led = (await nodes.replicas(node)).find(({ role }) => role === 'leader')
    expect(led === undefined, `it leads ${led?.partition}`)
  })
}

export async function readdress(step: StepContext): Promise<void> {
  const { nodes, node } = step
  if (step.variant === 'one node') return step.restart('SIGTERM', () => nodes.readdress(node))
  await Promise.all(nodes.names.map((name) => nodes.stop(name)))
  for (const name of nodes.names) await nodes.readdress(name)
  await Promise.all(nodes.names.map((name) => nodes.start(name)))
}

export function rezone(step: StepContext): Promise<void> {
  const settings = step.nodes.settings(step.node)
  const zones = ['east', 'west', 'north'].filter((zone) => zone !== settings.zone)
  return step.restart('SIGTERM', () => (settings.zone = step.choose(zones)))
}

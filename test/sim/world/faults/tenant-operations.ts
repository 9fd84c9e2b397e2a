/** What an operator does to a cluster whose tenants sleep and wake. */
import { backUpCluster } from '../../../campaign/operations/backups.js'
import { removeNode } from '../../../campaign/operations/membership.js'
import { anyOf } from '../../../campaign/plan.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { activateNewKeys } from './keys.js'
import { untilStarted } from './liveness.js'

const patiently = { timeoutMs: 20_000 }
const votersMin = 3
const nodesMax = 5

export const tenantOperations: Readonly<Record<string, (step: FaultContext) => Promise<unknown>>> =
  {
    'key rotation': async (step) => step.has('keys') && activateNewKeys(step),
    backup: ({ operator }) => backUpCluster(operator),
    deployment: deploy,
    upgrade,
    rebalance: resizeAndRebalance,
    'another rebalance': resizeAndRebalance,
  }

/** A long run of `--sleep` must have noted each of these. */
export const sleepEvents = [
  'keys are activated:',
  'a gate opens:',
  'a node joins:',
  'a node leaves:',
  'a sleeper is moved:',
]

/** The new code has another migration. */
export async function deploy(step: FaultContext): Promise<void> {
  step.operator.program.tenantDeployCount += 1
  await restartInTurn(step)
}

/** The new version knows another feature gate. */
export async function upgrade(step: FaultContext): Promise<void> {
  const { nodes, operator, note } = step
  const gate = `upgrade-${operator.program.gates.length}`
  operator.program.gates.push(gate)
  await restartInTurn(step)
  await eventually('the upgrade is finalized', () =>
    nodes.ask(nodes.names, async ({ cluster }) => {
      await cluster.finalizeUpgrade(patiently)
      const { closedGates } = await cluster.upgrade()
      expect(closedGates.length === 0, `${closedGates.join()} is closed`)
    }),
  )
  note(`a gate opens: ${gate}`)
}

async function restartInTurn(step: FaultContext): Promise<void> {
  for (const name of step.nodes.names) {
    await step.nodes.restart(name)
    await untilStarted(step, [name])
  }
}

/** A node joins or leaves first, or there would be nothing to move. */
async function resizeAndRebalance(step: FaultContext): Promise<void> {
  const { nodes, note } = step
  if (nodes.names.length < votersMin) return
  await untilAllAnswer(step)
  using _watch = watchVoters(step)
  await resize(step)
  await untilAllAnswer(step)
  await eventually('the cluster is rebalanced', () =>
    nodes.ask(nodes.names, async ({ cluster }) => {
      const asleep = (await cluster.partitions()).filter(({ isAsleep }) => isAsleep === true)
      for (const { kind, partition } of (await cluster.rebalance(patiently)).steps) {
        if (kind === 'move' && asleep.some((row) => row.partition === partition))
          note(`a sleeper is moved: ${partition}`)
      }
      const rows = await cluster.partitions()
      const counts = nodes.names.map(
        (name) => rows.filter((row) => row.nodes.includes(name)).length,
      )
      expect(Math.max(...counts) - Math.min(...counts) <= 1, `the nodes hold ${counts.join()}`)
    }),
  )
}

async function resize(step: FaultContext): Promise<void> {
  const { operator, nodes, random, note } = step
  const count = nodes.names.length
  if (count === votersMin || (count < nodesMax && anyOf(random, [true, false, false]))) {
    note(`a node joins: ${nodes.nextName}`)
    await operator.grow(count + 1)
    return
  }
  const node = anyOf(random, nodes.names)
  note(`a node leaves: ${node}`)
  await removeNode(step, node)
  await operator.discard(node)
}

/** Unlike `converge`, this wakes no partition. */
function untilAllAnswer({ nodes }: FaultContext): Promise<void> {
  return eventually('all nodes reach each other', async () => {
    for (const name of nodes.names) {
      const plan = await nodes.ask([name], ({ cluster }) => cluster.previewRebalance())
      const count = plan.nodes.filter(({ obstacle }) => obstacle === null).length
      expect(count === nodes.names.length, `${name} reaches ${count}`)
    }
  })
}

function watchVoters(step: FaultContext): Disposable {
  const timer = setInterval(() => {
    const reduced = step.operator.program
      .statusesOn(step.nodes.names)
      .find(({ role, voters }) => role === 'leader' && voters.length < votersMin)
    if (reduced === undefined) return
    clearInterval(timer)
    step.fail(`${reduced.partition} has only the voters ${reduced.voters.join()}`)
  }, 50)
  return { [Symbol.dispose]: () => clearInterval(timer) }
}

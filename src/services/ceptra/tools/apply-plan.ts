import type { Survivor } from 'clustor'
import type { CeptraClient } from '../client.js'
import { CeptraError, hasCode, messageOf } from '../errors.js'
import type { NodeState } from '../node/state.js'
import { until } from '../waiting.js'
import type { PodPlan, PodSpec } from './pod-plan.js'

interface ApplyPorts {
  /** For a node that answers. */
  readonly client: CeptraClient
  readonly connect: (url: string) => CeptraClient
  readonly say: (line: string) => void
}

interface Reached {
  readonly client: CeptraClient
  readonly state: NodeState
}

/** Nodes that have just started find each other within that time. */
const graceMs = 5_000
const settleMs = 120_000

/** Makes the voters of a plan those of `_control`, and lets each pod lead its partitions. It is safe to repeat.
 *  @throws ERR_SETTING when the spec is of another cluster; ERR_RECOVERY_REFUSED; ERR_NO_LEADER when the cluster does not get there. */
export async function applyPlan(spec: PodSpec, plan: PodPlan, ports: ApplyPorts): Promise<void> {
  const first = await ports.client.state()
  assertKnown('partition', spec.partitions, first.control.partitions)
  if (!plan.voters.some((name) => name in first.nodes))
    assertKnown('node', plan.voters, Object.keys(first.nodes))
  let reached: Reached[] = []
  const withMajority = (): Reached | undefined =>
    reached.find(({ state }) => state.control.hasMajority)
  await until(
    async () => {
      reached = await reach(first, ports)
      return withMajority() !== undefined
    },
    graceMs,
    500,
  )
  const silent = spec.pods.find(
    ({ name, ready }) =>
      ready && name in first.nodes && !reached.some(({ state }) => state.node === name),
  )
  if (silent !== undefined) {
    const message = `the spec calls ${silent.name} ready, and it does not answer: start it, or write "ready": false if it is gone`
    throw new CeptraError('ERR_RECOVERY_REFUSED', message)
  }
  if (withMajority() !== undefined) assertKnown('node', plan.voters, Object.keys(first.nodes))
  const { client } = withMajority() ?? (await force(reached, ports))
  await insist(() => client.post('/admin/voters', { voters: plan.voters }))
  await insist(async () => assertVoting(await client.state(), plan.voters))
  ports.say(`the voters of the control plane are ${plan.voters.join(', ')}`)
  await assign(plan, client, ports)
}

function assertKnown(what: string, names: readonly string[], known: readonly string[]): void {
  const unknown = names.find((name) => !known.includes(name))
  if (unknown === undefined) return
  throw new CeptraError(
    'ERR_SETTING',
    `the cluster has no ${what} ${unknown}; it has ${known.join(', ') || 'none yet'}`,
  )
}

/** The members that answer. One whose directory is empty holds nothing, and joins afterwards. */
async function reach({ nodes }: NodeState, { connect }: ApplyPorts): Promise<Reached[]> {
  const asked = Object.values(nodes)
    .map(connect)
    .map((client) =>
      client.state().then(
        (state) => [{ client, state }],
        () => [],
      ),
    )
  return (await Promise.all(asked)).flat()
}

/** Forces a recovery on the node that lacks the fewest entries of events that another survivor has. */
async function force(reached: readonly Reached[], { say }: ApplyPorts): Promise<Reached> {
  const { mostAdvancedFirst } = await import('clustor')
  const holders = reached.filter(({ state }) => state.partitions.length > 0)
  const logs = await Promise.all(holders.map(({ client }) => client.get<Survivor[]>('/admin/logs')))
  const lacking = (log: Survivor): number => {
    const [best = log] = mostAdvancedFirst([
      log,
      ...logs.flat().filter(({ partition }) => partition === log.partition),
    ])
    return best === log ? 0 : Math.max(1, best.lastIndex - log.lastIndex)
  }
  const lossOf = (own: readonly Survivor[]): number =>
    own.reduce((sum, log) => sum + lacking(log), 0)
  const dataOf = (own: readonly Survivor[]): Survivor[] =>
    own.filter(({ partition }) => !partition.startsWith('_'))
  const [best = []] = logs.toSorted(
    (a, b) => lossOf(dataOf(a)) - lossOf(dataOf(b)) || lossOf(a) - lossOf(b),
  )
  const chosen = holders[logs.indexOf(best)]
  if (chosen === undefined)
    throw new CeptraError(
      'ERR_RECOVERY_REFUSED',
      'no node that answers has a log: restore a backup',
    )
  await chosen.client.post('/admin/force-recovery')
  say(
    `the control plane has no majority: forced a recovery on ${chosen.state.node}, the most advanced of ${holders.length} that answer`,
  )
  for (const log of best) {
    const kept =
      lacking(log) === 0
        ? ''
        : `; another survivor has ${lacking(log)} more, and keeps them in damaged-<ms>/`
    say(
      `${log.partition} continues from entry ${log.lastIndex}: later entries that other nodes acknowledged are lost${kept}`,
    )
  }
  return chosen
}

function assertVoting({ control, partitions }: NodeState, voters: readonly string[]): void {
  const late = partitions.find(
    (partition) => !voters.every((name) => partition.voters.includes(name)),
  )
  if (control.voters.toSorted().join() === voters.toSorted().join() && late === undefined) return
  throw new Error(
    `the voters of ${late?.name ?? 'the control plane'} are still ${(late ?? control).voters.join(', ')}`,
  )
}

async function assign(
  { assignments, voters }: PodPlan,
  client: CeptraClient,
  { say }: ApplyPorts,
): Promise<void> {
  for (const [pod, partitions] of Object.entries(assignments)) {
    const mayLead = voters.includes(pod)
    for (const partition of mayLead ? partitions : []) {
      await insist(() =>
        client.post('/admin/transfer-leader', { partition, target_replica_id: pod }),
      )
    }
    say(
      `${pod} ${mayLead ? 'leads' : 'is a learner, so another node leads'} ${partitions.join(', ')}`,
    )
  }
}

/** Tries until it works: nodes open again, join and catch up meanwhile. A caller without the role gains nothing by waiting. */
async function insist(step: () => Promise<unknown>): Promise<void> {
  let problem = ''
  const attempt = (): Promise<boolean> =>
    step().then(
      () => true,
      (error: unknown) => {
        if (hasCode(error, 'ERR_FORBIDDEN') || hasCode(error, 'ERR_MEMBERSHIP_REFUSED')) throw error
        problem = messageOf(error)
        return false
      },
    )
  if (await until(attempt, settleMs, 250)) return
  throw new CeptraError(
    'ERR_NO_LEADER',
    `${problem}; the change continues in the background, and this command can be repeated`,
  )
}

/** The part of `nodes replace` that comes before the removal: the successor gets every replica of the node that it replaces. */
import { ClustorError } from '../../base/errors.js'
import type {
  AdministrationOptions,
  ClusterAdministration,
  MemberRow,
} from '../../control-plane/administration.js'
import type {
  ControlNode,
  ControlPartition,
  ControlState,
} from '../../control-plane/control-state.js'
import { votersMax } from '../../control-plane/wanted-members.js'
import { partitionIn } from '../../control-plane/partition-index.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { controlPartition } from './control-plane.js'
import type { ControlPlane } from './control-plane.js'
import { longTimeoutMs } from './partition-operations.js'
import { until } from './until.js'

/** What a succession needs from its node. */
export interface SuccessionPorts {
  readonly control: ControlPlane
  readonly cluster: Pick<ClusterAdministration, 'members'>
  /** Asks the successor; null if that is this node. */
  readonly callSuccessor: ((request: ControlMap) => Promise<ControlMap>) | null
  /** Ends with the node. */
  readonly signal: AbortSignal
}

/** A successor that is restarting gets this long to answer. */
const silentMsMax = 10_000
/** Under load a healthy follower always lacks the newest entries. */
const lagEntriesMax = 1_000
const leaderTimeoutMs = 3_000

/** Resolves when the successor runs and has caught up in every partition that it takes over. Safe to repeat.
 *  @throws ERR_MEMBERSHIP_REFUSED, ERR_TIMEOUT: the node to be replaced is still a member then. */
export async function prepareSuccessor(
  node: string,
  successor: ControlNode,
  ports: SuccessionPorts,
  { timeoutMs = longTimeoutMs }: AdministrationOptions,
): Promise<void> {
  const { control, signal } = ports
  const { node: to, state } = successor
  const endMs = performance.now() + timeoutMs
  const leftMs = (): number => Math.max(1, Math.round(endMs - performance.now()))
  if (state !== 'active') throw refused(node, `${to} is ${state}`)
  await assertRunning(node, to, ports, timeoutMs)
  const taken = control.state.partitions.filter(
    ({ replicas, members }) => replicas === null || members.includes(node) || members.includes(to),
  )
  for (const { name, replicas, members } of taken) {
    if (replicas !== null && !members.includes(to))
      await control.decide(
        { kind: 'move-partition', name, from: node, to },
        { timeoutMs: leftMs() },
      )
  }
  for (const before of [null, ...taken]) {
    const name = before?.name ?? controlPartition
    const isDone = async (): Promise<boolean> => {
      if (before !== null && isWithdrawn(before, to, control.state)) return true
      if (await hasCaughtUp(name, successor, ports)) return true
      await assertRunning(node, to, ports, leftMs())
      return false
    }
    await until(isDone, { timeoutMs: leftMs(), signal }, () => '').catch((error: unknown) => {
      throw isTimeout(error) ? notCaughtUp(node, to, name, timeoutMs) : error
    })
  }
  await assertRunning(node, to, ports, leftMs())
}

/** Whether a partition was deleted since, or moved off the successor, as by an automatic rebalance. The removal then places it. */
function isWithdrawn(before: ControlPartition, to: string, state: ControlState): boolean {
  const now = partitionIn(state, before.name)
  if (now === undefined) return true
  return (
    now.routingEpoch > before.routingEpoch && now.replicas !== null && !now.members.includes(to)
  )
}

async function assertRunning(
  node: string,
  to: string,
  { callSuccessor, signal }: SuccessionPorts,
  timeoutMs: number,
): Promise<void> {
  const answers = async (): Promise<boolean> =>
    callSuccessor === null ||
    (await callSuccessor({ call: 'whereabouts' }).catch(() => null))?.['node'] === to
  const limits = { timeoutMs: Math.min(timeoutMs, silentMsMax), signal }
  await until(answers, limits, () => '').catch((error: unknown) => {
    if (!isTimeout(error)) throw error
    throw refused(node, `${to} does not answer; start it, and repeat the command`)
  })
}

async function hasCaughtUp(
  partition: string,
  { replica }: ControlNode,
  { cluster, control }: SuccessionPorts,
): Promise<boolean> {
  const rows = await cluster
    .members({ partition, timeoutMs: leaderTimeoutMs })
    .catch((): readonly MemberRow[] => [])
  const own = rows.find((row) => row.replica === replica)
  if (own === undefined) return false
  // Where the successor is to vote, its promotion shows that it has the log. Of a partition on every node it may stay a learner.
  const mayLearn =
    (partitionIn(control.state, partition)?.replicas ?? null) === null && rows.length > votersMax
  if (own.role === 'learner' && !mayLearn) return own.lagEntries === 0
  return own.lagEntries === 0 || (own.isActive && own.lagEntries <= lagEntriesMax)
}

const isTimeout = (error: unknown): boolean =>
  error instanceof ClustorError && error.code === 'ERR_TIMEOUT'

const refused = (node: string, why: string): ClustorError =>
  new ClustorError('ERR_MEMBERSHIP_REFUSED', `${node} stays in the cluster: ${why}`, {
    fields: { node },
  })

const notCaughtUp = (
  node: string,
  to: string,
  partition: string,
  timeoutMs: number,
): ClustorError =>
  new ClustorError(
    'ERR_TIMEOUT',
    `${to} has not caught up in ${partition} after ${timeoutMs} ms, so ${node} stays in the cluster; see clustor why, and repeat the command`,
    { outcome: 'unknown', fields: { node, partition } },
  )

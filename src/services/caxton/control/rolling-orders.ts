import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { hookTimeoutMs } from './hooks.js'
import { excludeIsolated } from './raft-member.js'
import { rollbackOf } from './rolling.js'
import type { RollingPlan } from './rolling.js'

const rollingKey = 'rolling'
const help = 'see `caxton cluster upgrade status`'

export const planOf = (host: Host): RollingPlan | undefined =>
  host.machine.settings.get(rollingKey) as RollingPlan | undefined

/** Stores a changed plan. @throws ERR_ROLLING when somebody else has changed it since it was read. */
export async function storePlan(host: Host, plan: RollingPlan): Promise<RollingPlan> {
  const { revision = 0 } = plan
  const value = { ...plan, revision: revision + 1 }
  const answer = await host.proposals.settle({
    kind: 'set',
    at: Date.now(),
    key: rollingKey,
    value,
    revision,
  })
  if (answer.kind === 'done' && answer.count === 1) return value
  throw new CaxtonError('ERR_ROLLING', 409, 'the plan has changed meanwhile; try again', { help })
}

/** Starts a plan, followers first. @throws while another one runs, and when a node could not follow it. */
export async function startRolling(
  host: Host,
  given: Pick<RollingPlan, 'kind' | 'reason' | 'version' | 'canaryDurationMs'>,
): Promise<RollingPlan> {
  const before = planOf(host)
  if (before?.state === 'running')
    throw new CaxtonError('ERR_ROLLING', 409, `a rolling ${before.kind} is under way`, { help })
  const names = host.nodes().map(({ id }) => id)
  await Promise.all(names.map((node) => tryHooks(host, node, given)))
  const { leader } = host.partition.status()
  const running = host.machine.nodes.get(host.id)?.version ?? given.version
  // An upgrade that replaces a paused one goes back to where that one began.
  const replaces = before?.state === 'paused' && before.kind === 'upgrade' && !before.isRollback
  return storePlan(host, {
    ...given,
    revision: before?.revision ?? 0,
    previous: replaces ? before.previous : running,
    nodes: [...names.filter((name) => name !== leader), ...names.filter((name) => name === leader)],
    done: [],
    startedAt: Date.now(),
    canarySince: null,
    state: 'running',
    isRollback: false,
    steps: [],
  })
}

async function tryHooks(
  host: Host,
  node: string,
  { kind, version }: Pick<RollingPlan, 'kind' | 'version'>,
): Promise<void> {
  if (host.machine.nodes.get(node)?.fence === 'isolated') {
    throw new CaxtonError('ERR_ROLLING', 409, `${node} is isolated`, {
      help: 'let it rejoin, or remove it',
    })
  }
  for (const hook of new Set([kind, 'restart'])) {
    await host.peers.call(
      node,
      'hook',
      { hook, version, dryRun: true },
      { timeoutMs: hookTimeoutMs },
    )
  }
}

/** Said twice, it goes on with the rollback instead of undoing it. */
export async function rollBack(host: Host): Promise<RollingPlan> {
  const plan = planOf(host)
  if (plan?.kind !== 'upgrade')
    throw new CaxtonError('ERR_NO_UPGRADE', 409, 'there is no upgrade to roll back', { help })
  if (plan.isFinalized === true) {
    throw new CaxtonError(
      'ERR_NO_UPGRADE',
      409,
      `the upgrade was finalized, so ${plan.previous} can no longer read the data`,
      {
        help: 'to go back, restore a backup from before the upgrade into a new cluster',
      },
    )
  }
  if (!plan.isRollback) return storePlan(host, rollbackOf(plan, Date.now()))
  return plan.state === 'paused' ? resume(host) : plan
}

/** Switches on the formats of this version. No earlier version can run afterwards. */
export async function finalizeUpgrade(host: Host): Promise<{ readonly gates: readonly string[] }> {
  const plan = planOf(host)
  if (plan?.state === 'running' || (plan?.state === 'paused' && plan.kind === 'upgrade'))
    throw new CaxtonError('ERR_ROLLING', 409, `a rolling ${plan.kind} has not finished`, { help })
  const finalized = await host.node.cluster.finalizeUpgrade()
  await excludeIsolated(host)
  if (plan?.kind === 'upgrade' && finalized.gates.length > 0)
    await storePlan(host, { ...plan, isFinalized: true })
  return finalized
}

/** The observation of a canary begins anew. */
export async function resume(host: Host): Promise<RollingPlan> {
  const plan = planOf(host)
  if (plan?.state !== 'paused')
    throw new CaxtonError('ERR_NO_UPGRADE', 409, 'nothing is paused', { help })
  const canaryStartedAt = host.machine.nodes.get(plan.done[0] ?? '')?.startedAt ?? 0
  const isObserved = plan.done.length === 1 && plan.current === undefined
  return storePlan(host, {
    ...plan,
    state: 'running',
    ...(isObserved ? { canarySince: Date.now(), canaryStartedAt } : {}),
  })
}

import type { Host } from '../host/host.js'
import { CaxtonError } from '../base/errors.js'
import { waitUntil } from './job.js'
import { drain } from './nodes.js'
import { nextStep, rollbackOf } from './rolling.js'
import type { RollingPlan } from './rolling.js'

const everyMs = 1_000
const restartTimeoutMs = 180_000
const stepsKept = 100
export const rollingKey = 'rolling'

export const planOf = (host: Host): RollingPlan | undefined =>
  host.machine.settings.get(rollingKey) as RollingPlan | undefined

/** Carries out the plan of a rolling change while this node leads. A node that becomes the leader goes on where the plan stands. */
export class RollingDriver {
  readonly #host: Host
  readonly #timer: NodeJS.Timeout
  #busy = false

  constructor(host: Host) {
    this.#host = host
    this.#timer = setInterval(() => this.#tick(), everyMs)
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #tick(): void {
    const plan = planOf(this.#host)
    const leads = this.#host.partition.status().role === 'leader'
    if (this.#busy || !leads || plan?.state !== 'running') return
    this.#busy = true
    this.#advance(plan)
      .catch((error: unknown) => this.#pause(plan, (error as Error).message))
      .finally(() => {
        this.#busy = false
      })
  }

  async #advance(plan: RollingPlan): Promise<void> {
    const next = nextStep(plan, Date.now())
    if (next.kind === 'complete') {
      await storePlan(this.#host, {
        ...plan,
        state: plan.isRollback ? 'rolled-back' : 'completed',
      })
    } else if (next.kind === 'node') {
      await this.#change(plan, next.node)
    } else if (next.kind === 'observe') {
      this.#assertHealthy(plan)
    }
  }

  async #change(plan: RollingPlan, node: string): Promise<void> {
    const host = this.#host
    if (node === host.id && (await this.#handOver())) return
    const startedAt = host.machine.nodes.get(node)?.startedAt ?? 0
    const drained = await drain(host, node, 'draining')
    if (plan.kind === 'upgrade') {
      await host.peers.call(
        node,
        'hook',
        { hook: 'upgrade', version: plan.version },
        { timeoutMs: restartTimeoutMs },
      )
    }
    await host.peers.call(node, 'hook', { hook: 'restart', version: plan.version })
    const isBack = await waitUntil(() => {
      const record = host.machine.nodes.get(node)
      return record !== undefined && record.startedAt > startedAt && record.version === plan.version
    }, restartTimeoutMs)
    if (!isBack) {
      const found = host.machine.nodes.get(node)?.version ?? 'nothing'
      throw new Error(`${node} has not come back with ${plan.version}; last seen was ${found}`)
    }
    await host.proposals.settle({ kind: 'fence', at: Date.now(), node, fence: 'none' })
    const steps = [
      ...plan.steps,
      drained,
      { node, step: plan.kind, result: `runs ${plan.version}` },
    ].slice(-stepsKept)
    const done = [...plan.done, node]
    await storePlan(host, { ...plan, steps, done, canarySince: plan.canarySince ?? Date.now() })
  }

  /** The leader is last, and lets another one lead before it goes. */
  async #handOver(): Promise<boolean> {
    const { partition, gossip, id } = this.#host
    const { peers } = partition.status()
    const alive = gossip.members().filter((member) => member.status === 'alive' && member.id !== id)
    const next = peers.find(({ node }) => alive.some((member) => member.id === node))
    if (next === undefined) return false
    await partition.transferLeadership(next.replica)
    return true
  }

  /** A breach stops the rest, and leaves the decision to a person. */
  #assertHealthy({ done }: RollingPlan): void {
    const [canary] = done
    const status = this.#host.gossip.members().find(({ id }) => id === canary)?.status
    if (status !== 'alive') throw new Error(`the canary ${canary} is ${status ?? 'gone'}`)
  }

  async #pause(plan: RollingPlan, reason: string): Promise<void> {
    const current = planOf(this.#host) ?? plan
    const steps = [...current.steps, { node: this.#host.id, step: 'pause', result: reason }]
    await storePlan(this.#host, { ...current, state: 'paused', steps }).catch(() => undefined)
  }
}

async function storePlan(host: Host, plan: RollingPlan): Promise<void> {
  await host.proposals.settle({ kind: 'set', at: Date.now(), key: rollingKey, value: plan })
}

/** Starts a plan, followers first. @throws while another one runs. */
export async function startRolling(
  host: Host,
  given: Pick<RollingPlan, 'kind' | 'reason' | 'version' | 'canaryDurationMs'>,
): Promise<RollingPlan> {
  const current = planOf(host)
  if (current?.state === 'running') {
    throw new CaxtonError('ERR_ROLLING', 409, `a ${current.kind} is under way`, {
      help: 'caxton cluster upgrade status',
    })
  }
  const { leader } = host.partition.status()
  const names = host.gossip
    .members()
    .filter(({ status }) => status === 'alive')
    .map(({ id }) => id)
    .sort()
  await dryRun(host, given.kind, names)
  const plan: RollingPlan = {
    ...given,
    previous: host.machine.nodes.get(host.id)?.version ?? given.version,
    nodes: [...names.filter((name) => name !== leader), ...names.filter((name) => name === leader)],
    done: [],
    startedAt: Date.now(),
    canarySince: null,
    state: 'running',
    isRollback: false,
    steps: [],
  }
  await storePlan(host, plan)
  return plan
}

/** Every node says whether it could, before the first one is touched. */
async function dryRun(host: Host, kind: string, names: readonly string[]): Promise<void> {
  for (const node of names) {
    const hooks = kind === 'upgrade' ? ['upgrade', 'restart'] : ['restart']
    for (const hook of hooks) await host.peers.call(node, 'hook', { hook, dryRun: true })
  }
}

export async function rollBack(host: Host): Promise<RollingPlan> {
  const plan = planOf(host)
  if (plan?.kind !== 'upgrade' || plan.done.length === 0) {
    throw new CaxtonError('ERR_NO_UPGRADE', 409, 'no node was upgraded, so none can go back')
  }
  const back = rollbackOf(plan, Date.now())
  await storePlan(host, back)
  return back
}

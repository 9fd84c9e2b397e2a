import type { Host } from '../host/host.js'
import { brokenMs } from '../state/agents.js'
import { rebalance } from './balance.js'
import { excessErrors } from './canary.js'
import type { ResponseCounts } from './canary.js'
import { hookTimeoutMs } from './hooks.js'
import { planOf, storePlan } from './rolling-orders.js'
import { waitUntil } from './job.js'
import { drain } from './nodes.js'
import { hasOnlyCanary, nextStep } from './rolling.js'
import type { RollingPlan } from './rolling.js'

const everyMs = 250
const restartTimeoutMs = 180_000
const silenceMsMax = 30_000
const stepsKept = 100

/** Carries out the plan of a rolling change while this node leads. A node that becomes the leader goes on where the plan stands. */
export class RollingDriver {
  readonly #host: Host
  readonly #timer: NodeJS.Timeout
  #busy = true

  constructor(host: Host) {
    this.#host = host
    // A node that the plan has just restarted would take the record of its previous start for a restart that is still due.
    host.registered.then(() => (this.#busy = false)).catch(console.error)
    this.#timer = setInterval(() => this.#tick(), everyMs)
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #tick(): void {
    const plan = planOf(this.#host)
    if (this.#busy || !this.#leads() || plan?.state !== 'running') return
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
      await (plan.current === undefined
        ? this.#begin(plan, next.node)
        : this.#change(plan, plan.current))
    } else if (next.kind === 'observe') {
      await this.#observe(plan)
    }
  }

  /** The plan names a node before it is touched, so that a rollback includes it and a new leader does not restart it twice. */
  async #begin(plan: RollingPlan, node: string): Promise<void> {
    const host = this.#host
    if (hasOnlyCanary(plan)) await this.#observe(plan)
    // Taking one more node away could cost the majority.
    for (const { id } of plan.isRollback ? [] : host.nodes()) await this.#reach(id)
    await storePlan(host, { ...plan, current: { node, startedAt: this.#recordOf(node).startedAt } })
  }

  async #change(
    plan: RollingPlan,
    { node, startedAt }: NonNullable<RollingPlan['current']>,
  ): Promise<void> {
    const host = this.#host
    const hasVersion = (): boolean =>
      plan.kind === 'restart' || this.#recordOf(node).version === plan.version
    // The leader before this one may have restarted it just now.
    await this.#reach(node)
    const steps = [...plan.steps]
    if (this.#recordOf(node).startedAt === startedAt || !hasVersion()) {
      if (node === host.id && (await this.#handOver())) return
      if (host.nodes().length > 1) steps.push(await drain(host, node, 'draining'))
      await this.#restart(plan, node)
    }
    const record = this.#recordOf(node)
    if (!hasVersion())
      throw new Error(`${node} came back with ${record.version} instead of ${plan.version}`)
    await this.#readmit(node)
    steps.push({ node, step: plan.kind, result: `runs ${record.version}` })
    const canary =
      plan.done.length === 0 ? { canarySince: Date.now(), canaryStartedAt: record.startedAt } : {}
    await storePlan(host, {
      ...plan,
      ...canary,
      steps: steps.slice(-stepsKept),
      done: [...plan.done, node],
      current: undefined,
    })
  }

  async #restart({ kind, version, revision }: RollingPlan, node: string): Promise<void> {
    let startedAt = 0
    for (const hook of new Set([kind, 'restart'])) {
      if (!this.#leads() || planOf(this.#host)?.revision !== revision)
        throw new Error('the plan has changed')
      // A start that is recorded during the installation is not the awaited one.
      startedAt = this.#recordOf(node).startedAt
      await this.#host.peers.call(node, 'hook', { hook, version }, { timeoutMs: hookTimeoutMs })
    }
    const isBack = await waitUntil(
      () => this.#recordOf(node).startedAt !== startedAt,
      restartTimeoutMs,
    )
    if (!isBack) throw new Error(`${node} has not come back; see its log, and start it by hand`)
  }

  /** A node gets agents again: a canary without work would prove nothing. */
  async #readmit(node: string): Promise<void> {
    const { proposals, gossip, delivery } = this.#host
    await proposals.settle({ kind: 'fence', at: Date.now(), node, fence: 'none' })
    const isAlive = (): boolean =>
      gossip.members().some(({ id, status }) => id === node && status === 'alive')
    const isWell = await waitUntil(
      () => !this.#leads() || (isAlive() && delivery.placement.usable().includes(node)),
      restartTimeoutMs,
    )
    if (!isWell) throw new Error(`${node} has started and takes no work; see its log`)
    await rebalance(this.#host, { dryRun: false })
  }

  async #reach(node: string): Promise<void> {
    const answers = (): Promise<boolean> =>
      this.#host.peers.call(node, 'ping', {}).then(
        () => true,
        () => false,
      )
    if (!(await waitUntil(answers, silenceMsMax))) throw new Error(`${node} does not answer`)
  }

  #recordOf(node: string): { readonly startedAt: number; readonly version: string } {
    const record = this.#host.machine.nodes.get(node)
    if (record === undefined) throw new Error(`${node} is no longer a member; start again`)
    return record
  }

  #leads(): boolean {
    return this.#host.isOpen && this.#host.partition.status().role === 'leader'
  }

  /** The leader is last, and lets another one lead before it goes. */
  async #handOver(): Promise<boolean> {
    const { partition, gossip, id } = this.#host
    const { peers, configuration } = partition.status()
    const alive = gossip.members().filter((member) => member.status === 'alive' && member.id !== id)
    const next = peers.find(
      ({ node, replica }) =>
        configuration.incoming.includes(replica) && alive.some((member) => member.id === node),
    )
    if (next === undefined) return false
    // A hand-over that fails is tried again with the next tick.
    await partition.transferLeadership(next.replica).catch(() => undefined)
    return true
  }

  /** A breach stops the rest, and leaves the decision to a person. */
  async #observe(plan: RollingPlan): Promise<void> {
    const [canary = ''] = plan.done
    const hasAnswered = await waitUntil(async () => {
      this.#assertHealthy(plan)
      const query = { last_ms: String(Date.now() - (plan.canarySince ?? 0)) }
      const { rows, silent } = await this.#host.reports.gather<ResponseCounts>('responses', query)
      // A node of an earlier release has no row.
      const own = rows.find(({ node }) => node === canary)
      const others = rows.filter((row) => row !== own)
      const excess = own === undefined ? null : excessErrors(own, others)
      if (excess !== null) throw new Error(`the canary ${canary} ${excess}`)
      return silent.every(({ node }) => node !== canary)
    }, silenceMsMax)
    if (!hasAnswered)
      throw new Error(`the canary ${canary} has failed to answer for ${silenceMsMax / 1_000} s`)
  }

  #assertHealthy({ done: [canary = ''], canarySince, canaryStartedAt }: RollingPlan): void {
    const { gossip, machine, outcomes } = this.#host
    if (gossip.members().find(({ id }) => id === canary)?.status === 'failed')
      throw new Error(`the canary ${canary} has failed`)
    if (this.#recordOf(canary).startedAt !== canaryStartedAt)
      throw new Error(`the canary ${canary} has restarted`)
    const broken = machine
      .agents()
      .find(
        ({ node, brokenUntil }) => node === canary && brokenUntil - brokenMs > (canarySince ?? 0),
      )
    if (broken !== undefined)
      throw new Error(`${broken.name} keeps failing on the canary ${canary}: ${broken.lastError}`)
    const excess = outcomes.judge(machine, canary, canarySince ?? 0)
    if (excess !== null) throw new Error(`the canary ${canary} ${excess}`)
  }

  /** A plan that has changed meanwhile stays as it is, and what failed with a leadership is left to the next leader. */
  async #pause(plan: RollingPlan, reason: string): Promise<void> {
    if (!this.#leads()) return
    const steps = [...plan.steps, { node: this.#host.id, step: 'pause', result: reason }]
    await storePlan(this.#host, { ...plan, state: 'paused', steps }).catch(() => undefined)
  }
}

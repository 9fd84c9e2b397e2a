/** A change that goes from node to node: a restart, or another version. It is replicated, so that it survives its driver. */
export interface RollingPlan {
  readonly kind: 'restart' | 'upgrade'
  readonly reason: string
  /** Wanted, and what ran before; equal for a restart. */
  readonly version: string
  readonly previous: string
  /** In this order; the first of an upgrade is the canary, the leader is last. */
  readonly nodes: readonly string[]
  readonly done: readonly string[]
  /** The node that is being changed, and the start that it had before. */
  readonly current?: { readonly node: string; readonly startedAt: number } | undefined
  /** Counts the changes of the plan. */
  readonly revision?: number
  readonly canaryStartedAt?: number
  readonly startedAt: number
  /** When the canary was done; null before. */
  readonly canarySince: number | null
  readonly canaryDurationMs: number
  readonly state: 'running' | 'paused' | 'completed' | 'rolled-back'
  readonly isRollback: boolean
  /** The previous version can no longer run. */
  readonly isFinalized?: true
  /** What the last steps did. */
  readonly steps: readonly {
    readonly node: string
    readonly step: string
    readonly result: string
  }[]
}

export type NextStep =
  | { readonly kind: 'node'; readonly node: string }
  | { readonly kind: 'observe'; readonly untilMs: number }
  | { readonly kind: 'complete' }
  | { readonly kind: 'nothing' }

/** Whether an upgrade has changed its canary and no other node. */
export const hasOnlyCanary = ({ kind, isRollback, done }: RollingPlan): boolean =>
  kind === 'upgrade' && !isRollback && done.length === 1

/** What a plan needs next: nothing but its own state and the time decide. */
export function nextStep(plan: RollingPlan, now: number): NextStep {
  if (plan.state !== 'running') return { kind: 'nothing' }
  const node = plan.nodes.find((name) => !plan.done.includes(name))
  if (node === undefined) return { kind: 'complete' }
  const observesUntil = (plan.canarySince ?? 0) + plan.canaryDurationMs
  return hasOnlyCanary(plan) && now < observesUntil
    ? { kind: 'observe', untilMs: observesUntil }
    : { kind: 'node', node }
}

/** Back to the version before: the nodes that were changed, the latest first. */
export function rollbackOf(plan: RollingPlan, now: number): RollingPlan {
  return {
    ...plan,
    version: plan.previous,
    previous: plan.version,
    nodes: [...plan.done, ...(plan.current === undefined ? [] : [plan.current.node])].reverse(),
    current: undefined,
    done: [],
    startedAt: now,
    canarySince: null,
    state: 'running',
    isRollback: true,
  }
}

export interface RollingStatus {
  readonly phase: string
  readonly progress: string
  readonly canary: string
  readonly eta_ms: number | null
  readonly steps: RollingPlan['steps']
  readonly state: RollingPlan['state'] | 'none'
}

const nodeMs = 60_000

export function statusOfPlan(plan: RollingPlan | undefined, now: number): RollingStatus {
  if (plan === undefined) {
    return { phase: 'none', progress: '-', canary: '-', eta_ms: null, steps: [], state: 'none' }
  }
  const left = plan.nodes.length - plan.done.length
  const next = nextStep(plan, now)
  const observesMs = next.kind === 'observe' ? next.untilMs - now : 0
  const verb = plan.kind === 'restart' ? 'restarted' : plan.isRollback ? 'rolled back' : 'upgraded'
  return {
    phase: phaseOf(plan, next),
    progress: `${plan.done.length}/${plan.nodes.length} nodes ${verb}`,
    canary: canaryOf(plan, now),
    eta_ms: plan.state === 'running' ? left * nodeMs + observesMs : null,
    steps: plan.steps,
    state: plan.state,
  }
}

function canaryOf({ kind, isRollback, state, canarySince }: RollingPlan, now: number): string {
  if (kind === 'restart' || isRollback || canarySince === null) return '-'
  if (state === 'running') return `Healthy for ${now - canarySince}`
  return state === 'paused' ? 'Not observed' : 'Passed'
}

function phaseOf({ kind, state, isRollback }: RollingPlan, next: NextStep): string {
  if (state === 'paused') return 'Paused'
  if (state === 'completed') return 'Completed'
  if (state === 'rolled-back') return 'Rolled back'
  if (next.kind === 'observe') return 'Observing the canary'
  if (isRollback) return 'Rolling back'
  return kind === 'restart' ? 'Rolling restart' : 'Rolling upgrade'
}

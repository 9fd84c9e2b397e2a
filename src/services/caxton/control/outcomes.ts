import { openInvocations, statusOf } from '../invocations/report.js'
import type { AppliedEvent, TurnOutcome } from '../state/events.js'
import { nodeOf } from '../state/key-placement.js'
import type { AgentMachine } from '../state/machine.js'
import { RecentResponses, excessErrors } from './canary.js'
import type { ResponseCounts } from './canary.js'

/** How invocations end on each node. They are counted as they end: the records keep failures longer than successes. */
export class InvocationOutcomes {
  /** The committed turns of this node. */
  readonly own: Record<TurnOutcome, number> = { completed: 0, retried: 0, failed: 0, cancelled: 0 }
  readonly #self: string
  readonly #recent = new Map<string, RecentResponses>()

  constructor(self: string) {
    this.#self = self
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const event of events) {
      if (event.kind !== 'turn' || event.outcome === undefined) continue
      const { outcome, turn } = event
      if (turn.node === this.#self) this.own[outcome] += 1
      if (outcome !== 'completed' && outcome !== 'failed') continue
      if (!this.#recent.has(turn.node)) this.#recent.set(turn.node, new RecentResponses())
      this.#recent.get(turn.node)?.record({ at: turn.at, failed: outcome === 'failed' })
    }
  }

  /** A call may be retried for longer than a canary is observed, so an invocation that is retrying counts as failed.
   *  @returns why the canary has done worse than the other nodes since a time, or null. */
  judge(machine: AgentMachine, canary: string, since: number): string | null {
    const now = Date.now()
    const retryingOn = openInvocations(machine)
      .filter((open) => open.waiting.at >= since && statusOf(machine, open) === 'retrying')
      .map(({ instance }) => nodeOf(instance.agent, instance.key))
    const countsOf = (node: string): ResponseCounts => {
      const { total = 0, failed = 0 } = this.#recent.get(node)?.within(now - since, now) ?? {}
      const retrying = retryingOn.filter((each) => each === node).length
      return { total: total + retrying, failed: failed + retrying }
    }
    const others = [...new Set([...machine.nodes.keys(), ...this.#recent.keys()])].filter(
      (node) => node !== canary,
    )
    return excessErrors(
      countsOf(canary),
      others.map(countsOf),
      (share) => `has failed or is retrying ${share} invocations`,
    )
  }
}

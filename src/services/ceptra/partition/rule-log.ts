import type { SystemLog } from '../telemetry/system-log.js'
import type { PartitionView } from './queries.js'

/** A rule that keeps failing, or fails again and again, is logged this often. */
const repeatMs = 10 * 60_000

/** One sentence for each rule that is failing in a partition, by bundle and rule. */
export const failingRulesOf = ({ bundles }: Pick<PartitionView, 'bundles'>): Map<string, string> =>
  new Map(
    bundles.flatMap(({ name: bundle, health }) =>
      health
        .filter(({ isFailing }) => isFailing)
        .map(
          ({ name, lastError }) =>
            [
              `${bundle}/${name}`,
              `rule ${name} of ${bundle} is failing: ${lastError ?? ''}`,
            ] as const,
        ),
    ),
  )

/** Logs the rules of a partition that are failing. */
export class RuleLog {
  readonly #partition: string
  readonly #systemLog: SystemLog
  readonly #loggedAtMs = new Map<string, number>()

  constructor(partition: string, systemLog: SystemLog) {
    this.#partition = partition
    this.#systemLog = systemLog
  }

  /** @param nowMs a monotonic time. */
  note(view: Pick<PartitionView, 'bundles'>, nowMs: number): void {
    for (const [key, atMs] of this.#loggedAtMs)
      if (nowMs - atMs >= repeatMs) this.#loggedAtMs.delete(key)
    for (const [key, message] of failingRulesOf(view)) {
      if (this.#loggedAtMs.has(key)) continue
      this.#loggedAtMs.set(key, nowMs)
      this.#systemLog.tell('rule_failing', message, { partition: this.#partition })
    }
  }
}

/** An event may always be tested against so many unfinished matches for each condition. */
export const testsMin = 100
/** No condition is tested against more for one event. */
export const testsMax = 5_000
/** The tests beyond `testsMin` that a rule can save up: enough to open and complete 1,000 matches that no index tells apart. */
export const reserveMax = 1_500_000
/** What the reserve gains in a millisecond of the leader's time. */
const testsPerMs = 20

/** Limits how many unfinished matches a rule tests its events against, so that it cannot stall the partition. The lanes of a rule
 *  share it. It counts tests and reads the time from the log, so all replicas drop the same matches. */
export class TestAllowance {
  #reserve = reserveMax
  #leaderMs = 0

  /** Adds what the time since the last event has earned. */
  advance(leaderMs: number): void {
    if (leaderMs <= this.#leaderMs) return
    this.#add(testsPerMs * (leaderMs - this.#leaderMs))
    this.#leaderMs = leaderMs
  }

  /** @returns how many of the candidates of one condition may be tested. */
  take(wanted: number): number {
    const granted = Math.min(wanted, testsMax, testsMin + Math.floor(this.#reserve))
    this.#add(testsMin - granted)
    return granted
  }

  save(): unknown {
    return [this.#reserve, this.#leaderMs]
  }

  load(saved: readonly unknown[]): void {
    ;[this.#reserve, this.#leaderMs] = saved as [number, number]
  }

  /** It is saved with the tables of its rule, but has no timers. */
  expireBefore(): void {
    return
  }

  #add(tests: number): void {
    this.#reserve = Math.min(reserveMax, this.#reserve + tests)
  }
}

import type { Random } from '../../src/base/random.js'
import { AcknowledgedIsDurable } from './checkers/acknowledged.js'
import { expect } from './checkers/checker.js'
import type { Checker } from './checkers/checker.js'
import { CommittedLog } from './checkers/committed-log.js'
import { ElectionSafety } from './checkers/election-safety.js'
import { ExactlyOnce } from './checkers/exactly-once.js'
import { FreshReads } from './checkers/fresh-reads.js'
import { LeaderCompleteness } from './checkers/leader-completeness.js'
import { checkLinearizability } from './checkers/linearizability.js'
import { Monotone } from './checkers/monotone.js'
import { NoUnexpectedStop } from './checkers/no-stop.js'
import { OrderOfIndexes } from './checkers/order-of-indexes.js'
import { StateMachineSafety } from './checkers/state-machine-safety.js'
import { SimulatedClient } from './client.js'
import type { Cluster } from './cluster.js'
import type { FaultCounts } from './faults.js'
import type { Trace } from './trace.js'

/** Everything that must hold of a partition after every step. */
export const checkersOf = (committed: CommittedLog): readonly Checker[] => [
  new NoUnexpectedStop(),
  new ElectionSafety(),
  new OrderOfIndexes(),
  new Monotone(),
  committed,
  new LeaderCompleteness(committed),
  new StateMachineSafety(),
  new ExactlyOnce(),
]

/** Five clients of a partition, and the checks of what they and its replicas see. */
export class Workload {
  readonly clients: readonly SimulatedClient[]
  readonly committed: CommittedLog
  readonly #cluster: Cluster
  readonly #checkers: readonly Checker[]
  /** The first violation that a client met, between two steps. */
  #clientError: Error | null = null

  constructor(
    cluster: Cluster,
    split: () => Random,
    { trace, faults }: { readonly trace: Trace; readonly faults: FaultCounts },
  ) {
    const committed = new CommittedLog(cluster)
    this.#cluster = cluster
    this.committed = committed
    this.#checkers = checkersOf(committed)
    const durable = new AcknowledgedIsDurable(committed)
    const fresh = new FreshReads(committed)
    this.clients = ['a', 'b', 'c', 'd', 'e'].map(
      (name, at) =>
        new SimulatedClient({
          name,
          cluster,
          random: split(),
          trace,
          faults,
          withSession: at < 2,
          readsOnly: at === 4,
          acknowledged: (result) => {
            this.#guarded(() => {
              expect(result.result instanceof Uint8Array, 'a write has a result', result)
              durable.acknowledged(result, cluster)
            })
          },
          asked: () => {
            const { floor } = fresh
            return (appliedIndex) => {
              this.#guarded(() => {
                fresh.served(floor, appliedIndex)
              })
            }
          },
        }),
    )
  }

  get isIdle(): boolean {
    return this.clients.every(({ isIdle }) => isIdle)
  }

  /** A step of the clients and of the partition. @throws SafetyViolation */
  async step({ more }: { readonly more: boolean }): Promise<void> {
    for (const client of this.clients) client.act({ more })
    await this.#cluster.step()
    if (this.#clientError !== null) throw this.#clientError
    for (const checker of this.#checkers) checker.check(this.#cluster)
  }

  checkHistory(): void {
    const history = this.clients.flatMap((client) => client.history)
    const verdict = checkLinearizability(history)
    expect(verdict.kind === 'linearizable', 'linearizability', verdict)
  }

  #guarded(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.#clientError ??= error instanceof Error ? error : new Error(String(error))
    }
  }
}

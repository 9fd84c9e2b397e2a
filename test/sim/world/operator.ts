import { setTimeout as sleep } from 'node:timers/promises'

import type { Journal } from '../../campaign/journal.js'
import { Operator } from '../../campaign/operator.js'
import { describeError, Violation } from '../../campaign/violation.js'
import type { WorldNodes } from './nodes.js'
import { applyRemedy, askWhy, reports } from './remedies.js'
import { TypedClient, typedPartition } from './typed-clients.js'

/** How long the cluster gets to heal by itself, and after each remedy. */
const patienceMs = 15_000

/** The campaign's operator, with a typed partition, and with `clustor why` for a cluster that does not heal. */
export class WorldOperator extends Operator {
  declare readonly nodes: WorldNodes
  readonly typed = new TypedClient(() => reports(this.nodes, 'time-ahead'))
  readonly #note: (event: string) => void

  /** @param note records a remedy. */
  constructor(nodes: WorldNodes, journal: Journal, seed: number, note: (event: string) => void) {
    super(nodes, journal, seed)
    this.#note = note
  }

  async createTypedPartition(): Promise<void> {
    await this.administer(`create ${typedPartition}`, (cluster, options) =>
      cluster.createPartition({
        partition: typedPartition,
        machine: typedPartition,
        replicas: 0,
        ...options,
      }),
    )
    this.otherPartitions.set(typedPartition, 'all')
    await this.typed.start(this.nodes.endpoints)
  }

  override async startClients(): Promise<void> {
    await super.startClients()
    if (this.otherPartitions.has(typedPartition)) await this.typed.start(this.nodes.endpoints)
  }

  override async stopClients(): Promise<void> {
    await Promise.all([super.stopClients(), this.typed.stop()])
  }

  /** Whether the cluster converges without a remedy. */
  healsItself(): Promise<boolean> {
    return super.converge(patienceMs).then(
      () => true,
      () => false,
    )
  }

  /** Gives up when `clustor why` repeats a reason whose remedy was applied. */
  override async converge(): Promise<void> {
    const followed = new Set<string>()
    for (;;) {
      const failure = await super.converge(patienceMs).then(() => null, describeError)
      if (failure === null) return
      // The other nodes need a moment to miss one that has exited.
      await sleep(2_000)
      const [first] = await askWhy(this.nodes)
      const key = `${first?.code} ${first?.toldBy}`
      if (followed.has(key)) {
        const told = first === undefined ? 'nothing' : `${first.code} (${first.sentence})`
        throw new Violation(`does not heal: ${failure}; why says ${told}`)
      }
      followed.add(key)
      this.#note(`why: ${first?.code ?? 'nothing'}`)
      if (first !== undefined) await applyRemedy(this.nodes, first)
    }
  }

  override async verify(): Promise<void> {
    await super.verify()
    await this.typed.verify()
  }
}

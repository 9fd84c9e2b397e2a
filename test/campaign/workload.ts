import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween, SeededRandom } from '../../src/base/random.js'
import type { Random } from '../../src/base/random.js'
import type { Client, KeyValueClient } from '../../src/client.js'
import { Recorder, wasNotApplied } from '../history/recorder.js'
import { checkLinearizability } from '../sim/checkers/linearizability.js'
import type { Operation } from '../sim/history.js'
import type { Journal } from './journal.js'
import { Subscriber } from './subscriber.js'
import { codeOf, eventually, expect, Violation } from './violation.js'
import { ledgerPrefix, WriteLedger } from './write-ledger.js'

const timeoutMs = 3_000
const backoffMsMax = 1_000

/** The clients of one partition name. They keep their sessions and subscriptions through every
 *  operation, including a deletion. The last client writes only during checks, so its session
 *  meets each change unprepared. */
export class Workload {
  readonly #ledger = new WriteLedger()
  readonly #subscriber = new Subscriber(this.#ledger)
  readonly #partition: string
  readonly #journal: Journal
  readonly #random: Random
  readonly #pauseMsMax: number
  readonly #startedNs = process.hrtime.bigint()
  readonly #recorders: Recorder[] = []
  /** When each abandoned history ended. */
  readonly #historyEndsNs: number[] = []
  #clients: readonly Client[] = []
  #stores: readonly KeyValueClient[] = []
  #stopping = new AbortController()
  #running: Promise<unknown> = Promise.resolve()

  constructor(
    partition: string,
    journal: Journal,
    { seed, pauseMsMax }: { seed: number; pauseMsMax: number },
  ) {
    this.#pauseMsMax = pauseMsMax
    this.#partition = partition
    this.#journal = journal
    this.#random = new SeededRandom(seed)
  }

  /** The index of the newest acknowledged write. */
  get lastVersion(): number {
    return this.#ledger.lastVersion
  }

  start(clients: readonly Client[]): void {
    this.#stopping = new AbortController()
    const { signal } = this.#stopping
    const note = (text: string): void => this.#journal.write(this.#partition, text)
    this.#clients = clients
    this.#stores = clients.map((client) => client.keyValue(this.#partition))
    this.#running = Promise.all([
      this.#subscriber.run(clients[0]!, this.#partition, { signal, note }),
      ...this.#stores.slice(0, -1).map((store) => this.#work(store, signal)),
    ])
  }

  /** Closing the clients makes this resolve sooner. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
  }

  /** Undoes a `stop` that has left the clients open. It does nothing while the workload runs. */
  resume(): void {
    if (this.#stopping.signal.aborted) this.start(this.#clients)
  }

  /** Gives up the writes after an index, as `WriteLedger.abandon`. Call it while no node serves
   *  the partition. */
  abandon(keptIndex: number, later: 'removed' | 'uncertain'): void {
    this.#journal.write(this.#partition, `writes after entry ${keptIndex} are abandoned`)
    this.#fail(this.#subscriber.problem)
    this.#ledger.abandon(keptIndex, later)
    this.#historyEndsNs.push(Number(process.hrtime.bigint() - this.#startedNs))
  }

  /** Resolves when so many more writes have been acknowledged. */
  async write(count: number): Promise<void> {
    await eventually(`${this.#partition} accepts writes`, () =>
      Promise.all(Array.from({ length: count }, () => this.#put(this.#stores[0]!))),
    )
  }

  /** Checks that every client can write, and that the subscriber receives it. */
  async checkProgress(): Promise<void> {
    for (const store of this.#stores) {
      await eventually(`every client of ${this.#partition} can write`, () => this.#put(store))
    }
    // A subscriber that has to skip compacted entries may miss any one write.
    const keys: string[] = []
    await eventually(`the subscriber of ${this.#partition} receives a new write`, async () => {
      this.#fail(this.#subscriber.problem)
      keys.push(await this.#put(this.#stores[0]!))
      expect(
        keys.some((key) => this.#subscriber.hasReceived(key)),
        'it is still waiting',
      )
    })
  }

  async checkFrozen(): Promise<void> {
    await eventually(`${this.#partition} refuses writes with ERR_FROZEN`, async () => {
      try {
        await this.#put(this.#stores.at(-1)!)
      } catch (error) {
        if (codeOf(error) === 'ERR_FROZEN') return
        throw error
      }
      this.#fail('a write was acknowledged although the partition is frozen')
    })
  }

  /** Checks that the partition holds every acknowledged write that was not abandoned. */
  async checkContents(): Promise<void> {
    const read = async (): Promise<Map<string, number>> => {
      const versions = new Map<string, number>()
      const rows = this.#stores.at(-1)!.scan({ prefix: ledgerPrefix }, { timeoutMs })
      for await (const { key, version } of rows) versions.set(key, version)
      return versions
    }
    this.#fail(await eventually(`${this.#partition} is readable`, () => this.#ledger.check(read)))
  }

  /** Checks what the clients have seen so far. It needs no running node. */
  checkHistory(): void {
    this.#fail(this.#subscriber.problem)
    const operations = this.#recorders.flatMap(({ history }) => history)
    const verdict = checkLinearizability(operations.map((each) => this.#withinHistory(each)))
    if (verdict.kind === 'linearizable') return
    for (const each of operations.filter(({ key }) => key === verdict.key)) {
      this.#journal.write(this.#partition, JSON.stringify(each))
    }
    const result = verdict.kind === 'violation' ? 'not linearizable' : 'too complex to check'
    this.#fail(`the history of key ${verdict.key} is ${result}`)
  }

  /** Each history has its own keys. An answer after its end may come from the next one. */
  #withinHistory(operation: Operation): Operation {
    const endNs = this.#historyEndsNs[Number.parseInt(operation.key)] ?? Infinity
    return operation.returnNs < endNs ? operation : { ...operation, outcome: 'unknown' }
  }

  async #work(store: KeyValueClient, signal: AbortSignal): Promise<void> {
    const random = new SeededRandom(this.#random.nextUint32())
    const name = `c${this.#recorders.length + 1}`
    const recorder = new Recorder(name, { random, startedNs: this.#startedNs })
    this.#recorders.push(recorder)
    for (let turn = 0; !signal.aborted; turn++) {
      const beganMs = performance.now()
      if (turn % 2 === 0) await recorder.operate(store, `${this.#ledger.history}/`)
      // The ledger has recorded the failure, and operations make writes fail.
      else await this.#put(store).catch(() => undefined)
      // Slow answers lengthen the pause, which leaves an overloaded machine time for the step.
      const backoffMs = Math.min(4 * (performance.now() - beganMs), backoffMsMax)
      await sleep(integerBetween(random, 20, this.#pauseMsMax) + backoffMs)
    }
  }

  /** @returns the key. */
  async #put(store: KeyValueClient): Promise<string> {
    const key = this.#ledger.nextKey()
    try {
      const { version } = await store.put(key, 'value', { timeoutMs })
      this.#ledger.acknowledge(key, version)
      return key
    } catch (error) {
      if (wasNotApplied(error)) this.#ledger.refuse(key)
      throw error
    }
  }

  #fail(problem: string | null): void {
    if (problem !== null) throw new Violation(`partition ${this.#partition}: ${problem}`)
  }
}

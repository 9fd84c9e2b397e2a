import { SeededRandom, integerBetween } from '../../src/base/random.js'
import { expect } from './checkers/checker.js'
import { Cluster } from './cluster.js'
import type { CreateDisk } from './disk.js'
import { noFaults } from './faults.js'
import type { FaultCounts } from './faults.js'
import { MemoryDisk } from './memory-disk.js'
import { Nemesis } from './nemesis.js'
import { Operator } from './operator.js'
import { Repairs } from './repairs.js'
import { drawSettings } from './settings.js'
import { Trace } from './trace.js'
import { Workload } from './workload.js'

export interface RunOptions {
  /** Whether the report has the trace, not only its digest. */
  readonly keepsTrace?: boolean
  /** What the nodes' logs are on; in memory by default. */
  readonly createDisk?: CreateDisk
  /** Logs that are sure to rot. */
  readonly rotCount?: number
  /** Instead of one long time of faults so many short ones, each with rot, and healing behind it. */
  readonly rotRounds?: number
}

export interface SeedReport {
  readonly faults: FaultCounts
  readonly steps: number
  readonly operations: number
  /** Of the trace: equal seeds give equal ones. */
  readonly digest: string
  readonly traceText: string
  /** What broke; null for a clean run. */
  readonly failure: string | null
}

export const inMemory: CreateDisk = (random, faults) => new MemoryDisk(random, faults)

const faultSteps = 500
/** Before something rots in a round, and after it. */
const rotRoundSteps = 12
/** Within so many steps after everything healed, all clients have their answers and all nodes are equal. */
export const livenessSteps = 1_500

/** Runs one cluster from one seed: faults under load, then healing, then progress, then the history. */
export async function runSeed(seed: number, options: RunOptions = {}): Promise<SeedReport> {
  const { keepsTrace = false, createDisk = inMemory, rotCount = 0 } = options
  const run = new Run(seed, new Trace(keepsTrace), { createDisk, rotCount })
  let failure: string | null = null
  try {
    await (options.rotRounds === undefined ? run.play() : run.playRot(options.rotRounds))
  } catch (error) {
    failure = error instanceof Error ? error.message : String(error)
    run.trace.add(`failed: ${failure}`)
  }
  await run.cluster.close()
  const { faults, trace, workload } = run
  const operations = workload.clients.reduce((sum, { history }) => sum + history.length, 0)
  const { step: steps, text: traceText } = trace
  return { faults, steps, operations, digest: trace.digest(), traceText, failure }
}

class Run {
  readonly trace: Trace
  readonly faults = noFaults()
  readonly cluster: Cluster
  readonly workload: Workload
  readonly #nemesis: Nemesis
  readonly #operator: Operator
  readonly #repairs: Repairs

  constructor(
    seed: number,
    trace: Trace,
    { createDisk, rotCount }: Required<Pick<RunOptions, 'createDisk' | 'rotCount'>>,
  ) {
    this.trace = trace
    const random = new SeededRandom(seed)
    const split = (): SeededRandom => new SeededRandom(random.nextUint32())
    const options = {
      nodeCount: integerBetween(random, 0, 2) === 0 ? 5 : 3,
      settings: drawSettings(random, { isPatient: seed % 7 === 0 }),
      createDisk,
    }
    this.cluster = new Cluster(split(), options, this)
    this.workload = new Workload(this.cluster, split, this)
    const { cluster, faults } = this
    this.#nemesis = new Nemesis({ cluster, random: split(), faults, trace, rotCount })
    const { configurations } = this.workload.committed
    this.#operator = new Operator({ cluster, configurations, random: split(), trace, faults })
    this.#repairs = new Repairs({ cluster, configurations, trace, faults })
  }

  async play(): Promise<void> {
    await this.cluster.start()
    await this.#suffer(faultSteps)
    await this.#nemesis.heal()
    await this.#requireProgress()
    this.workload.checkHistory()
  }

  async playRot(rounds: number): Promise<void> {
    await this.cluster.start()
    await this.#suffer(8 * rotRoundSteps)
    for (let round = 0; round < rounds && this.faults.rotBeyondRepair === 0; round++) {
      await this.#suffer(rotRoundSteps)
      this.#nemesis.rot()
      await this.#suffer(rotRoundSteps)
      await this.#nemesis.heal()
      await this.#requireProgress()
    }
    this.workload.checkHistory()
  }

  async #suffer(steps: number): Promise<void> {
    for (let step = 0; step < steps; step++) {
      await this.#nemesis.act()
      await this.#operator.act()
      await this.#repairs.act()
      await this.#step({ more: true })
    }
  }

  async #step({ more }: { readonly more: boolean }): Promise<void> {
    this.trace.nextStep()
    await this.workload.step({ more })
  }

  async #requireProgress(): Promise<void> {
    const healedStep = this.trace.step
    const isDone = (): boolean =>
      this.workload.isIdle && this.#repairs.isDone && this.cluster.isSettled()
    do {
      const waited = this.trace.step - healedStep
      const statuses = this.cluster.nodes.map((node) => node.status()?.why)
      expect(waited < livenessSteps, 'liveness', { livenessSteps, statuses })
      if (this.#repairs.isImpossible) {
        // What remains is known to be right, and stands still.
        this.faults.rotBeyondRepair += 1
        for (const client of this.workload.clients) client.leave()
        return
      }
      await this.#repairs.act()
      // A replica that began anew has a machine that the healing has not reached.
      for (const { machine } of this.cluster.nodes) machine.calm()
      this.#repairs.bringBack()
      this.#operator.finish()
      await this.#step({ more: waited < 20 })
    } while (!isDone())
  }
}

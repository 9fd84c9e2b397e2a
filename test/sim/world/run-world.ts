/** Runs one plan in a world of its own. */
import './runtime/install.js'

import { mkdirSync } from 'node:fs'

import { integerBetween, SeededRandom } from '../../../src/base/random.js'
import { createKeyFile } from '../../../src/log.js'
import { Journal } from '../../campaign/journal.js'
import { endpointCount } from '../../campaign/nodes.js'
import { describeStep } from '../../campaign/plan.js'
import { diagnose, endEarlierStates, operations } from '../../campaign/run-seed.js'
import { NotApplicable } from '../../campaign/step-context.js'
import { describeError } from '../../campaign/violation.js'
import { CoordinationRounds } from './coordination.js'
import { FaultContext, LossReported } from './fault-context.js'
import type { SeedState } from './fault-context.js'
import { troubled } from './faults/troubles.js'
import { foundCluster } from './founding.js'
import { worldHost } from './host.js'
import { WorldNodes } from './nodes.js'
import { WorldOperator } from './operator.js'
import { faultRules } from './plan.js'
import type { WorldPlan, WorldStep } from './plan.js'
import { Program } from './program.js'
import { casesReachedIn } from './reached.js'
import { compareWithBackup } from './restored-copy.js'
import type { Directory } from './runtime/inodes.js'
import { World } from './runtime/world.js'
import { keysFile } from './settings.js'
import type { WorldSettings } from './settings.js'
import { typedPartition } from './workload/tally.js'
import { Traffic } from './workload/traffic.js'
import { configureJoin } from './faults/disks.js'

/** A broken guarantee, and what preceded it. */
export interface Failure {
  readonly problem: string
  /** The steps, faults and remedies up to then. */
  readonly events: readonly string[]
  /** Those of them that belong to the last step. */
  readonly stepEvents: readonly string[]
}

export interface WorldResult {
  readonly seed: number
  readonly failures: readonly Failure[]
  readonly events: readonly string[]
  readonly reachedCases: readonly string[]
  readonly simulatedSeconds: number
  /** Equal digests mean equal runs. */
  readonly traceDigest: string
  readonly journal: string
}

export function runWorld(plan: WorldPlan): Promise<WorldResult> {
  return World.run(plan.seed, async (world) => {
    const addresses = Array.from({ length: endpointCount }, () => world.network.nextPort())
    return new Run(
      world,
      plan,
      addresses.map((port) => `127.0.0.1:${port}`),
    ).result()
  })
}

/** These abandon writes, refuse them or delay them for long, which the checks of transactions and watches do not model. */
const kindsWithoutCoordination = [
  'rollback',
  'rollback-at',
  'force',
  'restore',
  'freeze',
  'volume-copy',
  'hasty-moves',
  'liveness',
  'sleep',
]

class Run implements SeedState {
  readonly operator: WorldOperator
  readonly settings: WorldSettings
  readonly events: string[] = []
  readonly volumeCopies = new Map<string, Directory[]>()
  readonly #world: World
  readonly #plan: WorldPlan
  readonly #rounds: CoordinationRounds
  readonly #failures: Failure[] = []
  #journal = ''
  #node = ''
  /** The position of the current step in `events`. */
  #stepStart = 0
  #hasStepFailed = false

  constructor(world: World, plan: WorldPlan, endpoints: readonly string[]) {
    this.#world = world
    this.#plan = plan
    this.settings = plan.settings
    world.network.latencyMsMax = plan.settings.latencyMsMax
    world.syncMsMax = plan.settings.syncMsMax
    const journal = new Journal((text) => this.#record(text))
    journal.write('settings', JSON.stringify(plan.settings))
    const random = new SeededRandom(plan.seed + 2 ** 31)
    const host = worldHost(world, {
      startFlags: plan.settings.startFlags,
      drawStartMs: () => {
        if (integerBetween(random, 0, 99) >= plan.slowStartPercent)
          return integerBetween(random, 100, 500)
        this.note('slow start')
        return integerBetween(random, 1_000, 8_000)
      },
      onCrash: (machine, error) =>
        this.fail(`a process on ${machine} crashed: ${describeError(error)}`),
    })
    mkdirSync('/shared')
    createKeyFile(keysFile)
    const nodes = new WorldNodes(host, journal, '/shared', endpoints)
    const traffic = new Traffic({ endpoints, random, fail: (problem) => this.fail(problem) })
    const program = new Program(world, plan)
    this.operator = new WorldOperator(nodes, journal, {
      seed: plan.seed,
      program,
      traffic,
      note: this.note,
    })
    this.#rounds = new CoordinationRounds(traffic)
  }

  readonly note = (event: string): void => {
    this.events.push(event)
    this.operator.journal.write('event', event)
  }

  async result(): Promise<WorldResult> {
    try {
      const { operator, note } = this
      note(`storage (${this.#plan.storage})`)
      await foundCluster(
        { operator, note, random: new SeededRandom(this.#plan.seed + 2 ** 30) },
        this.#plan,
      )
      for (const step of this.#plan.steps) {
        if (this.#failures.length === 0) await this.#runStep(step)
      }
      if (this.#failures.length === 0) await this.#finish()
    } catch (error) {
      if (error instanceof LossReported) this.note('a loss is reported')
      else for (const problem of await diagnose(this.operator, error)) this.fail(problem)
    }
    return {
      seed: this.#plan.seed,
      failures: this.#failures,
      events: this.events,
      reachedCases: casesReachedIn(this.#world),
      simulatedSeconds: this.#world.scheduler.nowMs / 1_000,
      traceDigest: this.#world.traceDigest,
      journal: this.#journal,
    }
  }

  async #runStep(step: WorldStep): Promise<void> {
    const { operator } = this
    this.#stepStart = this.events.length
    this.#hasStepFailed = false
    const context = new FaultContext(this, step, this.#node, new SeededRandom(step.seed))
    operator.journal.write('STEP', `${describeStep(step)}: ${context.node}`)
    if (this.#plan.steps.some(({ variant }) => variant === 'revert')) this.#copyVolumes()
    const run = async (): Promise<void> => {
      await this.#deployDuring(step, () => this.#perform(step, context))
      await operator.verify()
      await endEarlierStates(operator, step)
    }
    if (step.kind === 'restore') this.#rounds.forgetTokens()
    if (
      kindsWithoutCoordination.includes(step.kind) ||
      step.partition === typedPartition ||
      operator.live.get('default')!.isFrozen
    ) {
      await run()
    } else {
      const problem = await this.#rounds.during(run)
      if (problem !== null) this.fail(problem)
    }
    this.#node = context.node
  }

  async #finish(): Promise<void> {
    const { operator, note } = this
    this.#stepStart = this.events.length
    note('requests are repeated')
    await operator.lateRequests.repeat(operator.nodes)
    await operator.verify()
    note('the backup is restored')
    await compareWithBackup(operator)
  }

  async #deployDuring(step: WorldStep, perform: () => Promise<void>): Promise<void> {
    const { migration, steps } = this.#plan
    if (migration?.step !== steps.indexOf(step)) return perform()
    this.note(`migration (${migration.storage})`)
    this.operator.program.migratesTo = migration.storage
    await perform()
    await this.operator.finishDeployment()
  }

  async #perform({ kind, variant, trouble }: WorldStep, context: FaultContext): Promise<void> {
    const operation = async (): Promise<void> => {
      const name = variant === '' ? kind : `${kind} (${variant})`
      const position = this.events.push(`${name} [${context.partition}]`) - 1
      try {
        await (isFault(kind) ? faultRules[kind].run : operations[kind])(context)
      } catch (error) {
        if (!(error instanceof NotApplicable)) throw error
        this.events.splice(position, 1)
        this.operator.journal.write('STEP', `not applicable: ${error.message}`)
      }
    }
    const mayHidePeers = trouble !== null && trouble.kind !== 'clock jump'
    if (kind === 'lose-disk' && mayHidePeers) configureJoin(context)
    const run = (): Promise<void> => troubled(context, trouble, context.node, operation)
    const mayAbandon = kind === 'force' || kind === 'restore' || variant === 'peers down'
    await (mayAbandon ? this.operator.typed.whileUncertain(run) : run())
    if (mayAbandon) this.operator.lateRequests.forget()
  }

  /** The cluster repairs a replica that differs, which would hide the bug that made it differ. */
  #record(text: string): void {
    this.#journal += text
    // A later crash would hide that an assertion has stopped a replica.
    const [, violation] = /^ *\S+ n\d+ +.*(invariant P\d+ does not hold.*)/m.exec(text) ?? []
    if (violation !== undefined) this.fail(violation)
    const [, report] =
      /^ *\S+ n\d+ +(.*(?:ERR_REPLICAS_DIFFER|its pages differ|logged pages|changes are incomplete).*)/m.exec(
        text,
      ) ?? []
    if (report !== undefined && !this.operator.program.mayDiverge) this.fail(report)
  }

  #copyVolumes(): void {
    for (const name of this.operator.nodes.names) {
      const copy = this.#world.machine(name).disk.root.copy()
      this.volumeCopies.set(name, [...(this.volumeCopies.get(name) ?? []), copy])
    }
  }

  fail(problem: string): void {
    this.operator.journal.write('FAILED', problem)
    // Putting a damaged file back need not heal what it has caused. A loss always counts.
    if (this.#hasStepFailed && problem.startsWith('does not heal')) return
    this.#hasStepFailed = true
    this.#failures.push({
      problem,
      events: [...this.events],
      stepEvents: this.events.slice(this.#stepStart),
    })
  }
}

const isFault = (kind: string): kind is keyof typeof faultRules => Object.hasOwn(faultRules, kind)

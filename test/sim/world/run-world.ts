/** Runs one plan in a world of its own. */
import './runtime/install.js'

import { mkdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween, SeededRandom } from '../../../src/base/random.js'
import type { Random } from '../../../src/base/random.js'
import { createKeyFile } from '../../../src/log.js'
import { Journal } from '../../campaign/journal.js'
import { endpointCount } from '../../campaign/nodes.js'
import { anyOf, describeStep } from '../../campaign/plan.js'
import { diagnose, endEarlierStates } from '../../campaign/run-seed.js'
import { NotApplicable } from '../../campaign/step-context.js'
import { describeError } from '../../campaign/violation.js'
import { CoordinationRounds } from './coordination.js'
import { evictionCountIn } from './evictions.js'
import { FaultContext, LossReported } from './fault-context.js'
import type { SeedState } from './fault-context.js'
import { configureJoin } from './faults/disks.js'
import { volumeOf } from './faults/files.js'
import { duringLastingFault } from './faults/liveness.js'
import { troubled } from './faults/troubles.js'
import { foundCluster } from './founding.js'
import { worldHost } from './host.js'
import { knownFaultOf } from './known-faults.js'
import type { KnownFaultName } from './known-faults.js'
import { WorldNodes } from './nodes.js'
import { WorldOperator } from './operator.js'
import { settingsOf } from './plan.js'
import type { WorldPlan, WorldStep } from './plan.js'
import { Program } from './program.js'
import { casesReachedIn } from './reached.js'
import { compareWithBackup } from './restored-copy.js'
import type { Directory } from './runtime/inodes.js'
import { World } from './runtime/world.js'
import { keysFile } from './settings.js'
import type { Feature, Setting, WorldSettings } from './settings.js'
import { ruleOf } from './step-table.js'
import type { WorldStepKind } from './step-table.js'
import { Applications } from './workload/applications.js'
import { typedPartition } from './workload/tally.js'
import { Traffic } from './workload/traffic.js'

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
  /** The first problem that each known fault has caused. */
  readonly knownFailures: Record<KnownFaultName, Failure>
  readonly events: readonly string[]
  readonly settings: readonly Setting[]
  /** The steps that were applicable and have ended, in their order. */
  readonly ranSteps: readonly WorldStepKind[]
  readonly reachedCases: readonly string[]
  readonly evictionCount: number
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

class Run implements SeedState {
  readonly operator: WorldOperator
  readonly settings: WorldSettings
  readonly events: string[] = []
  readonly volumeCopies = new Map<string, Directory[]>()
  applications: Applications | null = null
  readonly #world: World
  readonly #plan: WorldPlan
  readonly #rounds: CoordinationRounds
  readonly #failures: Failure[] = []
  readonly #knownFailures: WorldResult['knownFailures'] = {}
  readonly #ranSteps: WorldStepKind[] = []
  /** For the tenants and the applications, so that the features do not change the choices of a step. */
  readonly #featureRandom: Random
  #journal = ''
  #node = ''
  /** The position of the current step in `events`. */
  #stepStart = 0
  #hasStepFailed = false

  constructor(world: World, plan: WorldPlan, endpoints: readonly string[]) {
    this.#world = world
    this.#plan = plan
    this.settings = plan.settings
    this.#featureRandom = new SeededRandom(plan.seed + 2 ** 29)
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
    const nodes = new WorldNodes(plan.settings.features, host, journal, '/shared', endpoints)
    const traffic = new Traffic({ endpoints, random, fail: (problem) => this.fail(problem) })
    const program = new Program(world, plan)
    this.operator = new WorldOperator(nodes, journal, {
      seed: plan.seed,
      features: plan.settings.features,
      fail: (problem) => this.fail(problem),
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
      await this.#startFeatures()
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
      knownFailures: this.#knownFailures,
      events: this.events,
      settings: settingsOf(this.#plan),
      ranSteps: this.#ranSteps,
      reachedCases: casesReachedIn(this.#world),
      evictionCount: evictionCountIn(this.#world),
      simulatedSeconds: this.#world.scheduler.nowMs / 1_000,
      traceDigest: this.#world.traceDigest,
      journal: this.#journal,
    }
  }

  #has(feature: Feature): boolean {
    return this.settings.features.includes(feature)
  }

  async #startFeatures(): Promise<void> {
    const { operator, note } = this
    const random = this.#featureRandom
    if (this.#has('tenants')) {
      await operator.tenants.create(operator, random)
      await operator.converge()
      await this.#verifyFeatures()
      if (operator.tenants.isCrowded && !operator.costs.lacksDescriptors())
        this.fail('every node could keep all its tenants open')
    }
    if (!this.#has('standby')) return
    const applications = new Applications(
      { operator, random, note, fail: (problem) => this.fail(problem) },
      {
        partition: typedPartition,
        failoverMs: 4 * this.settings.electionMs,
        staleMs: anyOf(random, [0, 300, 2_500]),
        timeoutMs: 4_000,
      },
    )
    this.applications = applications
    applications.start()
    // Both last as long as the world. A deposed application ends its process, whose next start may meet any fault.
    setInterval(() => applications.start(), 500)
    operator.nodes.manageServices()
  }

  /** @param hasFired whether the tenants must show their timers. */
  async #verifyFeatures(hasFired = false): Promise<void> {
    const { tenants, costs } = this.operator
    await this.applications?.checkHistory()
    if (tenants.all.length === 0 || this.#plan.checksCosts !== true) return
    await using client = await this.operator.traffic.connect()
    await Promise.all(tenants.all.map((tenant) => tenants.verify(client, tenant, hasFired)))
    costs.checkBytes()
  }

  async #runStep(step: WorldStep): Promise<void> {
    const { operator } = this
    this.#stepStart = this.events.length
    this.#hasStepFailed = false
    const context = new FaultContext(this, step, this.#node)
    operator.journal.write('STEP', `${describeStep(step)}: ${context.node}`)
    if (this.#plan.steps.some(({ variant }) => variant === 'revert')) this.#copyVolumes()
    const run = async (): Promise<void> => {
      if (step.isIdle === true) await operator.becomeIdle()
      await this.#deployDuring(step, () => this.#perform(step, context))
      await operator.verify()
      await this.#verifyFeatures()
      await endEarlierStates(operator, step)
    }
    if (step.kind === 'restore') this.#rounds.forgetTokens()
    if (
      ruleOf(step.kind).stopsCoordination === true ||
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
    if (this.#has('backup')) {
      note('the backup is restored')
      await compareWithBackup(operator)
    }
    if (this.#plan.checksCosts === true) await this.#checkCosts()
    if (operator.tenants.isCrowded && evictionCountIn(this.#world) === 0)
      this.fail('no node has evicted a tenant')
  }

  async #checkCosts(): Promise<void> {
    const { operator } = this
    const { costs, tenants, program } = operator
    this.note('costs are checked')
    await operator.stopClients()
    const isTypedIdle =
      this.#has('sleep') && program.storage === 'database' && !this.#has('standby')
    const rest = async (): Promise<void> => {
      await operator.converge()
      await sleep(Math.max(0, tenants.lastDueMs - Date.now()))
      if (this.#has('sleep')) await costs.checkClosing(operator.idlePartitions)
      // An active application keeps timers, so both levels need one.
      await this.applications?.checkHistory()
    }
    await costs.checkLeaks(rest, isTypedIdle ? [typedPartition] : [], this.applications)
    await this.#verifyFeatures(true)
  }

  async #deployDuring(step: WorldStep, perform: () => Promise<void>): Promise<void> {
    const { migration, steps } = this.#plan
    if (migration?.step !== steps.indexOf(step)) return perform()
    this.note(`migration (${migration.storage})`)
    this.operator.program.migratesTo = migration.storage
    await perform()
    await this.operator.finishDeployment()
  }

  async #perform(step: WorldStep, context: FaultContext): Promise<void> {
    const { kind, variant, trouble, hasLastingFault = false } = step
    const operation = async (): Promise<void> => {
      const name = variant === '' ? kind : `${kind} (${variant})`
      const position = this.events.push(`${name} [${context.partition}]`) - 1
      try {
        await ruleOf(kind).run(context)
        this.#ranSteps.push(kind)
      } catch (error) {
        if (!(error instanceof NotApplicable)) throw error
        this.events.splice(position, 1)
        this.operator.journal.write('STEP', `not applicable: ${error.message}`)
      }
    }
    const mayHidePeers = trouble !== null && trouble.kind !== 'clock jump'
    if (kind === 'lose-disk' && mayHidePeers) configureJoin(context)
    const run = (): Promise<void> =>
      hasLastingFault
        ? duringLastingFault(context, operation)
        : troubled(context, trouble, context.node, operation)
    const mayAbandon = kind === 'force' || kind === 'restore' || variant === 'peers down'
    if (mayAbandon) await this.#whileUncertain(run)
    // The step `sleep` makes its own calls, and then checks what happens without any.
    else await Promise.all([run(), kind === 'sleep' || this.#callTenants()])
  }

  async #whileUncertain(run: () => Promise<void>): Promise<void> {
    const { operator, applications } = this
    await operator.typed.whileUncertain(() => applications?.whileUncertain(run) ?? run())
    operator.lateRequests.forget()
  }

  async #callTenants(): Promise<void> {
    if (!this.#has('tenants')) return
    await using client = await this.operator.traffic.connect()
    await this.operator.tenants.callSome(client, this.#featureRandom)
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
      const copy = volumeOf(this.#world.machine(name)).copy()
      this.volumeCopies.set(name, [...(this.volumeCopies.get(name) ?? []), copy])
    }
  }

  fail(problem: string): void {
    const known = knownFaultOf(problem, this.events)
    this.operator.journal.write(known === undefined ? 'FAILED' : 'KNOWN', problem)
    const { events } = this
    const failure = { problem, events: [...events], stepEvents: events.slice(this.#stepStart) }
    if (known !== undefined) {
      this.#knownFailures[known] ??= failure
      return
    }
    // Putting a damaged file back need not heal what it has caused. A loss always counts.
    if (this.#hasStepFailed && problem.startsWith('does not heal')) return
    this.#hasStepFailed = true
    this.#failures.push(failure)
  }
}

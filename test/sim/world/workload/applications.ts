/** An application with `standby` on every node, and the checks of what they write and read. */
import { setTimeout as sleep } from 'node:timers/promises'

import { ClustorError } from '../../../../src/base/errors.js'
import { integerBetween } from '../../../../src/base/random.js'
import type { Random } from '../../../../src/base/random.js'
import type { Node } from '../../../../src/index.js'
import { StorageFault } from '../../../../src/machine/storage/storage.js'
import { applicationsOf } from '../../../../src/node/standby/applications.js'
import { anyOf } from '../../../campaign/plan.js'
import { describeError, eventually, expect } from '../../../campaign/violation.js'
import type { WorldOperator } from '../operator.js'
import { check } from './checks.js'
import { SimulatedApplication } from './standby-application.js'
import type { ApplicationSettings, Post } from './standby-application.js'

interface Surroundings {
  readonly operator: WorldOperator
  readonly random: Random
  readonly note: (event: string) => void
  fail(problem: string): void
}

/** Starts the applications again when they end, and checks what they see. */
export class Applications {
  readonly settings: ApplicationSettings
  /** Whether they call without pauses to speak of, which is expensive to simulate. */
  isBusy = false
  readonly #around: Surroundings
  readonly #supervisors = new Map<string, Promise<void>>()
  readonly #running = new Map<string, { application: SimulatedApplication; node: Node }>()
  readonly #acknowledged: Omit<Post, 'id'>[] = []
  /** By generation, the last post that an application found when it began. */
  readonly #starts = new Map<number, number>()
  #writeCount = 0
  #isStopping = false
  #isPaused = false
  /** Identifies the period in which no write has been abandoned; null while some may be. */
  #period: object | null = {}

  constructor(around: Surroundings, settings: ApplicationSettings) {
    this.#around = around
    this.settings = settings
  }

  /** In the order of their generations. */
  activeNodes(): string[] {
    return [...this.#running]
      .filter(([, { application }]) => application.generation > 0)
      .sort(([, a], [, b]) => a.application.generation - b.application.generation)
      .map(([name]) => name)
  }

  /** Starts one on each node that has none yet. */
  start(): void {
    for (const name of this.#around.operator.nodes.names) {
      if (this.#supervisors.has(name)) continue
      const fail = (error: unknown): void =>
        this.#around.fail(`the application on ${name}: ${describeError(error)}`)
      this.#supervisors.set(name, this.#supervise(name).catch(fail))
    }
  }

  /** Runs a procedure that may abandon writes, and with them the generations. */
  async whileUncertain(procedure: () => Promise<void>): Promise<void> {
    this.#period = null
    this.#acknowledged.length = 0
    this.#starts.clear()
    await procedure()
    this.#period = {}
  }

  /** Runs a procedure while the applications stay active, but begin no call. */
  async whilePaused<Result>(procedure: () => Promise<Result>): Promise<Result> {
    this.#isPaused = true
    try {
      return await procedure()
    } finally {
      this.#isPaused = false
    }
  }

  async end(name: string, how: 'stopped' | 'crashed'): Promise<void> {
    const standby = this.#running.get(name)?.application.standby
    await this.#on(name, async () => standby?.release(how, 1_000)).catch(ignoreFailure)
    this.#kill(name)
  }

  async handOver(to: string): Promise<void> {
    await this.#on(to, (node) => applicationsOf(node).handOver(to, 2_000)).catch(ignoreFailure)
  }

  async checkHistory(): Promise<void> {
    const count = this.#acknowledged.length
    let posts: Post[] = []
    let acknowledged: Omit<Post, 'id'>[] = []
    await eventually('one application is active, and writes', async () => {
      const [name = '', ...others] = this.activeNodes()
      expect(others.length === 0, `${others.join(', ')} and ${name} are active`)
      expect(name !== '' && this.#acknowledged.length > count, 'none has written')
      const { application } = this.#running.get(name)!
      acknowledged = [...this.#acknowledged]
      const read = await this.#on(name, async () => application.read())
      expect(read !== null, `${name} has ended`)
      posts = read
    })
    const texts = new Set(posts.map(({ text }) => text))
    check(texts.size === posts.length, 'a post is stored twice')
    // The last one may not be applied on a follower yet.
    for (const { text } of acknowledged.slice(0, -1)) check(texts.has(text), `${text} is lost`)
    for (const [generation, lastId] of this.#starts) {
      const late = posts.find((post) => post.generation < generation && post.id > lastId)
      check(late === undefined, `${late?.text} was committed after generation ${generation} began`)
    }
    this.#around.note(`takeovers: ${this.#starts.size}`)
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    for (const name of this.#around.operator.nodes.names) this.#kill(name)
    await Promise.all(this.#supervisors.values())
  }

  #kill(name: string): void {
    const { processes } = this.#around.operator.nodes.machine(name)
    for (const process of processes) process.end({ kind: 'killed' })
  }

  async #supervise(name: string): Promise<void> {
    const { nodes, program, journal } = this.#around.operator
    while (!this.#isStopping && nodes.names.includes(name)) {
      if (program.runs(name))
        await this.#on(name, (node) => this.#run(name, node)).catch((error: unknown) => {
          ignoreFailure(error)
          journal.write(name, `the application fails: ${describeError(error)}`)
        })
      const ended = this.#running.get(name)
      this.#running.delete(name)
      if (ended !== undefined) program.kill(ended.node)
      await sleep(100)
    }
  }

  #on<Result>(name: string, use: (node: Node) => Promise<Result>): Promise<Result | null> {
    return this.#around.operator.program.withHandle(name, (_, node) => use(node))
  }

  /** Resolves when the process must end. */
  async #run(name: string, node: Node): Promise<void> {
    const application = new SimulatedApplication(node, this.settings)
    const { standby } = application
    this.#running.set(name, { application, node })
    if (!(await standby.activation)) return
    const isCertain = this.#watchCertainty()
    const found = await application.begin()
    const { generation } = application
    if (this.#starts.has(generation)) this.#around.fail(`generation ${generation} began twice`)
    if (isCertain()) this.#starts.set(generation, found.at(-1)?.id ?? 0)
    const writing = this.#repeat(name, () => this.#write(name, application))
    const reading = this.#repeat(name, () => this.#read(name, application))
    const cause = await Promise.race([application.ended, writing, reading])
    this.#around.operator.journal.write(
      name,
      `the application ends: ${describeError(cause ?? 'its node closes')}`,
    )
    if (cause === 'handover') await standby.release('stopped', 1_000)
    // A process needs a moment to end, in which its connections go on.
    await sleep(200)
  }

  /** @returns whether no write can have been abandoned since this call. */
  #watchCertainty(): () => boolean {
    const period = this.#period
    return () => period !== null && period === this.#period
  }

  /** Ends with its process, or when its node closes. */
  async #repeat(name: string, call: () => Promise<void>): Promise<void> {
    while (this.#around.operator.program.runs(name)) {
      if (!this.#isPaused) await call().catch(ignoreFailure)
      const { random } = this.#around
      await sleep(
        integerBetween(random, 1, anyOf(random, this.isBusy ? [5, 150] : [150, 4_000])),
        undefined,
        { ref: false },
      )
    }
  }

  async #write(name: string, application: SimulatedApplication): Promise<void> {
    const { generation } = application
    const text = `post ${++this.#writeCount} of generation ${generation} on ${name}`
    const isCertain = this.#watchCertainty()
    await application.write(text, () => sleep(anyOf(this.#around.random, [0, 1, 30])))
    if (isCertain()) this.#acknowledged.push({ text, generation })
  }

  async #read(name: string, application: SimulatedApplication): Promise<void> {
    const newer = this.#acknowledged.findLast((post) => post.generation > application.generation)
    await application.read()
    if (newer !== undefined)
      this.#around.fail(`${name} has read after ${newer.text} was acknowledged`)
  }
}

function ignoreFailure(error: unknown): null {
  if (error instanceof StorageFault) return null
  if (error instanceof ClustorError && error.effect !== 'defect') return null
  throw error
}

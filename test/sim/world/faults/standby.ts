/** Every node runs an application with `standby`, through a storm and through faults that aim at the active one. */
import { setTimeout as sleep } from 'node:timers/promises'

import { ClustorError } from '../../../../src/base/errors.js'
import { integerBetween } from '../../../../src/base/random.js'
import type { Node } from '../../../../src/index.js'
import { StorageFault } from '../../../../src/machine/storage/storage.js'
import { Announcements } from '../../../../src/node/standby/announcements.js'
import { applicationsOf } from '../../../../src/node/standby/applications.js'
import { anyOf } from '../../../campaign/plan.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import type { Machine } from '../runtime/machine.js'
import { currentWorld } from '../runtime/world.js'
import { check } from '../workload/checks.js'
import { SimulatedApplication } from '../workload/standby-application.js'
import type { ApplicationSettings, Post } from '../workload/standby-application.js'
import { typedPartition } from '../workload/tally.js'
import { inject, kill, linksBetween, stormFaults, whileCut } from './storm.js'

const faultCount = 12
/** The announcements of these machines are lost, so their applications are deposed while they write. */
const muted = new WeakSet<Machine>()
// eslint-disable-next-line @typescript-eslint/unbound-method -- It is called with its object.
const { send } = Announcements.prototype
Announcements.prototype.send = function (announcement) {
  if (!muted.has(currentWorld()!.current.machine)) send.call(this, announcement)
}

export async function failOver(step: FaultContext): Promise<void> {
  const { random, operator } = step
  const applications = new Applications(step, {
    partition: typedPartition,
    failoverMs: anyOf(random, [1_000, 2_000]),
    staleMs: anyOf(random, [0, 300, 1_000, 2_500]),
    timeoutMs: 4_000,
  })
  const running = step.nodes.names.map((name) => applications.supervise(name))
  const storm = async (): Promise<void> => {
    for (let count = 0; count < faultCount / 2; count++) {
      await sleep(integerBetween(random, 0, 10 * step.settings.electionMs))
      await inject(step, anyOf(random, Object.keys(stormFaults) as (keyof typeof stormFaults)[]))
    }
  }
  await Promise.all([storm(), disturbActive(step, applications)])
  await operator.convergeUnaided()
  await applications.checkHistory()
  await applications.stop(running)
  await operator.convergeUnaided()
}

async function disturbActive(step: FaultContext, applications: Applications): Promise<void> {
  const { random, nodes } = step
  const { failoverMs } = applications.settings
  const hold = (): Promise<void> => sleep(integerBetween(random, failoverMs / 2, 2 * failoverMs))
  for (let count = 0; count < faultCount; count++) {
    await sleep(integerBetween(random, failoverMs / 2, 2 * failoverMs))
    const name = applications.activeNodes().at(-1) ?? anyOf(random, nodes.names)
    const machine = nodes.machine(name)
    const others = nodes.names.filter((each) => each !== name).map((each) => nodes.machine(each))
    const faults = {
      mute: async () => {
        muted.add(machine)
        await sleep(2 * failoverMs)
        muted.delete(machine)
      },
      kill: () => kill(machine),
      pause: () => stormFaults.stall({ step, machine, others, hold, partition: typedPartition }),
      isolation: () => whileCut(linksBetween(machine, others), hold),
      stop: () => applications.end(name, anyOf(random, ['stopped', 'crashed'] as const)),
      handover: () => applications.handOver(anyOf(random, others).name),
    }
    const kinds = Object.keys(faults) as (keyof typeof faults)[]
    const kind = anyOf(random, [...kinds, 'mute', 'mute', 'isolation'] as const)
    step.note(`${kind} of the application: ${name}`)
    await faults[kind]()
  }
}

/** Starts the applications again when they end, and checks what they see. */
class Applications {
  readonly settings: ApplicationSettings
  readonly #step: FaultContext
  readonly #running = new Map<string, { application: SimulatedApplication; node: Node }>()
  readonly #acknowledged: Omit<Post, 'id'>[] = []
  /** By generation, the last post that an application found when it began. */
  readonly #starts = new Map<number, number>()
  #writeCount = 0
  #isStopping = false

  constructor(step: FaultContext, settings: ApplicationSettings) {
    this.#step = step
    this.settings = settings
  }

  /** In the order of their generations. */
  activeNodes(): string[] {
    return [...this.#running]
      .filter(([, { application }]) => application.generation > 0)
      .sort(([, a], [, b]) => a.application.generation - b.application.generation)
      .map(([name]) => name)
  }

  async supervise(name: string): Promise<void> {
    while (!this.#isStopping) {
      await this.#on(name, (node) => this.#run(name, node)).catch(ignoreFailure)
      if (this.#running.delete(name)) kill(this.#step.nodes.machine(name))
      await sleep(100)
    }
  }

  async end(name: string, how: 'stopped' | 'crashed'): Promise<void> {
    const standby = this.#running.get(name)?.application.standby
    await this.#on(name, async () => standby?.release(how, 1_000)).catch(ignoreFailure)
    kill(this.#step.nodes.machine(name))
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
    this.#step.note(`takeovers: ${this.#starts.size}`)
  }

  async stop(supervisors: readonly Promise<void>[]): Promise<void> {
    this.#isStopping = true
    for (const name of this.#step.nodes.names) kill(this.#step.nodes.machine(name))
    await Promise.all(supervisors)
  }

  #on<Result>(name: string, use: (node: Node) => Promise<Result>): Promise<Result | null> {
    return this.#step.operator.program.withHandle(name, (_, node) => use(node))
  }

  /** Resolves when the process must end. */
  async #run(name: string, node: Node): Promise<void> {
    const application = new SimulatedApplication(node, this.settings)
    const { standby } = application
    this.#running.set(name, { application, node })
    if (!(await standby.activation)) return
    const found = await application.begin()
    const { generation } = application
    if (this.#starts.has(generation)) this.#step.fail(`generation ${generation} began twice`)
    this.#starts.set(generation, found.at(-1)?.id ?? 0)
    const writing = this.#repeat(() => this.#write(name, application))
    const reading = this.#repeat(() => this.#read(name, application))
    if ((await Promise.race([application.ended, writing, reading])) === 'handover')
      await standby.release('stopped', 1_000)
    // A process needs a moment to end, in which its connections go on.
    await sleep(200)
  }

  /** Ends with its process. */
  async #repeat(call: () => Promise<void>): Promise<void> {
    for (;;) {
      await call().catch(ignoreFailure)
      await sleep(integerBetween(this.#step.random, 1, anyOf(this.#step.random, [5, 150])))
    }
  }

  async #write(name: string, application: SimulatedApplication): Promise<void> {
    const { generation } = application
    const text = `post ${++this.#writeCount} of generation ${generation} on ${name}`
    await application.write(text, () => sleep(anyOf(this.#step.random, [0, 1, 30])))
    this.#acknowledged.push({ text, generation })
  }

  async #read(name: string, application: SimulatedApplication): Promise<void> {
    const newer = this.#acknowledged.findLast((post) => post.generation > application.generation)
    await application.read()
    if (newer !== undefined)
      this.#step.fail(`${name} has read after ${newer.text} was acknowledged`)
  }
}

function ignoreFailure(error: unknown): null {
  if (error instanceof StorageFault) return null
  if (error instanceof ClustorError && error.effect !== 'defect') return null
  throw error
}

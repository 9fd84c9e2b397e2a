import { createHash } from 'node:crypto'
import path from 'node:path'

import { SeededRandom } from '../../../../src/base/random.js'
import { Disk } from './disk.js'
import type { Directory } from './inodes.js'
import { Machine } from './machine.js'
import { Network } from './network.js'
import { SimulatedProcess } from './process.js'
import { Scheduler } from './scheduler.js'

/** The wall clock when a world begins: 2027-01-15T08:00:00Z. */
const beginningMs = 1_800_000_000_000

let running: World | null = null

/** The world that is running; null between two, when the replaced globals behave as usual. */
export const currentWorld = (): World | null => running

/** Machines, their disks and the network between them, on one virtual clock. A run is a function of its seed. */
export class World {
  readonly seed: number
  readonly random: SeededRandom
  readonly scheduler: Scheduler
  readonly network = new Network(this)
  /** The process of the scenario. Its machine never fails, and its disk is mounted at `/`. */
  readonly main: SimulatedProcess
  syncMsMax = 3
  readonly #mounts: { readonly disk: Disk; readonly names: readonly string[] }[] = []
  readonly #machines = new Map<string, Machine>()
  readonly #trace = createHash('sha256')

  /** Runs a scenario in a new world, and ends every process afterwards. Import `install.js` first.
   *  @throws what the scenario throws, also as an uncaught exception or unhandled rejection. */
  static async run<Result>(
    seed: number,
    scenario: (world: World) => Promise<Result>,
  ): Promise<Result> {
    if (running !== null) throw new Error('only one world can run at a time')
    const world = (running = new World(seed))
    const restoreHandlers = catchErrors((error) => world.current.fail(error))
    const outcome = await world.#drive(scenario)
    restoreHandlers()
    running = null
    if ('error' in outcome) throw outcome.error
    return outcome.result
  }

  private constructor(seed: number) {
    this.seed = seed
    this.random = new SeededRandom(seed)
    this.main = new SimulatedProcess(new Machine(this, 'main'), 0)
    this.scheduler = new Scheduler(this.main)
  }

  /** The process whose code is running. */
  get current(): SimulatedProcess {
    return this.scheduler.current
  }

  /** `Date.now()` of the current process. */
  get wallClockMs(): number {
    return Math.floor(beginningMs + this.scheduler.nowMs + this.current.machine.clockOffsetMs)
  }

  /** A digest of every byte sent and every change of a disk so far, with their times. */
  get traceDigest(): string {
    return this.#trace.copy().digest('hex').slice(0, 16)
  }

  /** The machine whose disk is mounted at `/machines/NAME`; it is created on first use. */
  machine(name: string): Machine {
    const machine = this.#machines.get(name) ?? new Machine(this, name)
    this.#machines.set(name, machine)
    return machine
  }

  /** The disk that holds a path, and the names that lead to it from the root of that disk. */
  locate(file: string): { readonly disk: Disk; readonly names: readonly string[] } {
    const names = path.resolve('/', file).split('/').filter(Boolean)
    for (const mounted of this.#mounts) {
      if (mounted.names.every((name, at) => name === names[at]))
        return { disk: mounted.disk, names: names.slice(mounted.names.length) }
    }
    const machine = names[0] === 'machines' ? this.#machines.get(names[1] ?? '') : undefined
    if (machine === undefined) return { disk: this.main.machine.disk, names }
    if (machine.logDisk !== null && names[2] === 'wal')
      return { disk: machine.logDisk, names: names.slice(3) }
    return { disk: machine.disk, names: names.slice(2) }
  }

  /** Gives a directory a disk of its own, with a copy of an image. */
  mount(directory: string, image: Directory): Disk {
    const disk = new Disk(this)
    disk.restore(image)
    this.#mounts.push({ disk, names: directory.split('/').filter(Boolean) })
    return disk
  }

  unmountAll(): void {
    this.#mounts.length = 0
  }

  /** A uniform number from `min` up to `max`. */
  between(min: number, max: number): number {
    return min + (this.random.nextUint32() / 2 ** 32) * (max - min)
  }

  /** The bytes repeat after 512: more are only used as ballast. */
  randomBytes(count: number): Buffer {
    const length = Math.min(count, 512)
    return Buffer.alloc(
      count,
      Uint8Array.from({ length }, () => this.random.nextUint32()),
    )
  }

  record(event: string | Uint8Array): void {
    this.#trace.update(String(this.scheduler.nowMs)).update(event)
  }

  #drive<Result>(
    scenario: (world: World) => Promise<Result>,
  ): Promise<{ result: Result } | { error: unknown }> {
    return new Promise((resolve) => {
      let outcome: { result: Result } | { error: unknown } | undefined
      const finish = (first: NonNullable<typeof outcome>): void => {
        outcome ??= first
        for (const { processes } of [this.main.machine, ...this.#machines.values()]) {
          for (const process of processes) process.end({ kind: 'killed' })
        }
      }
      this.main.onExit(() => {
        if (this.main.exit?.kind === 'crashed') finish({ error: this.main.exit.error })
      })
      this.scheduler.after(0, this.main, () => {
        scenario(this).then(
          (result) => finish({ result }),
          (error: unknown) => finish({ error }),
        )
      })
      // Ended processes schedule nothing, so the queue runs empty soon after the scenario.
      this.scheduler.start(() => {
        if (outcome === undefined) {
          finish({ error: new Error('the scenario waits for an event that cannot happen') })
          return
        }
        this.scheduler.stop()
        resolve(outcome)
      })
    })
  }
}

/** Takes over uncaught exceptions and unhandled rejections from the test runner. @returns what gives them back. */
function catchErrors(onError: (error: unknown) => void): () => void {
  const emitter: NodeJS.EventEmitter = process
  const restorers = ['uncaughtException', 'unhandledRejection'].map((event) => {
    const listeners = emitter.listeners(event) as (() => void)[]
    emitter.removeAllListeners(event).on(event, onError)
    return (): void => {
      emitter.off(event, onError)
      for (const listener of listeners) emitter.on(event, listener)
    }
  })
  return () => {
    for (const restore of restorers) restore()
  }
}

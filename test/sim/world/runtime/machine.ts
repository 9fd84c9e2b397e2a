import { Disk } from './disk.js'
import { lastTimer } from './exit.js'
import { SimulatedProcess } from './process.js'
import type { World } from './world.js'

/** A computer with one or two disks and a wall clock. */
export class Machine {
  readonly world: World
  readonly name: string
  readonly disk: Disk
  /** A second disk, which is mounted at `wal` on the first. */
  logDisk: Disk | null = null
  readonly processes = new Set<SimulatedProcess>()
  /** How far its wall clock is ahead. */
  clockOffsetMs = 0
  /** How long a turn of its event loops takes; with 0, code takes no time. */
  turnMs = 0
  /** How much longer than usual a background call on a file takes. */
  extraCallMs: ((call: string, file: string) => number) | null = null
  /** Background calls on the files below `prefix` do not begin until they are taken from `waiting`. */
  hungDirectory: { readonly prefix: string; readonly waiting: (() => void)[] } | null = null
  /** Whether its processes can open another file. */
  hasDescriptors = true
  /** Whether they can open or accept another connection. */
  hasSockets = true
  /** The share of its packets, in both directions, that the network loses. */
  lossShare = 0
  /** The network drops larger packets that it sends, and so everything behind them. */
  packetBytesMax = Infinity
  /** How many descriptors a process can have before it cannot open another file. */
  descriptorsMax = Infinity
  /** How much of its JavaScript heap each process seems to use. */
  heapShare = 0
  /** False from a power failure until the next process starts. */
  isOn = true
  /** What its processes have written to sockets. */
  sent = { packets: 0, bytes: 0 }

  constructor(world: World, name: string) {
    this.world = world
    this.name = name
    this.disk = new Disk(world)
  }

  get disks(): readonly Disk[] {
    return this.logDisk === null ? [this.disk] : [this.disk, this.logDisk]
  }

  /** Starts a process, which exits with the code that `main` returns once its last timer has ended.
   *  @param delayMs how long the program takes to load. */
  spawn(main: () => Promise<number>, delayMs = 0): SimulatedProcess {
    const { scheduler } = this.world
    const process = new SimulatedProcess(this, scheduler.nowMs)
    this.isOn = true
    scheduler.after(delayMs, process, () => {
      main()
        .then((code) => lastTimer(process).then(() => process.end({ kind: 'exited', code })))
        .catch((error: unknown) => process.fail(error))
    })
    return process
  }

  /** Ends every process. What the disks had not synced may be lost or torn. */
  powerOff(): void {
    this.isOn = false
    for (const process of this.processes) process.end({ kind: 'power-failure' })
    for (const disk of this.disks) disk.crash()
  }
}

import { ClustorError } from '../../src/base/errors.js'
import type { LogIndex, ReplicaId } from '../../src/base/ids.js'
import { SeededRandom } from '../../src/base/random.js'
import { restoreNewest } from '../../src/node/replicas/restore-state.js'
import type { PartitionStorage } from '../../src/node/replicas/partition-storage.js'
import { Replica } from '../../src/replica/replica.js'
import type { PartitionStatus } from '../../src/replica/status/partition-status.js'
import type { ReplicaSettings } from '../../src/replica/settings.js'
import type { PieceSource } from '../../src/transport/peer/pull-frames.js'
import type { PeerMessage } from '../../src/transport/wire/message-codec.js'
import { copied, lendingTo } from '../support/lent-frames.js'
import { SimulatedClock, stepMs } from './clock.js'
import type { Disk } from './disk.js'
import { WatchedMachine } from './watched-machine.js'
import type { InnerMachine } from './watched-machine.js'

export interface NodeParts {
  readonly id: ReplicaId
  readonly voters: readonly ReplicaId[]
  /** Undefined for the key-value machine. */
  readonly machine: () => InnerMachine | undefined
  readonly disk: Disk
  readonly random: SeededRandom
  readonly settings: ReplicaSettings
  /** Most steps that the state machine takes for a batch; null: it answers without a promise. */
  readonly applyStepsMax: number | null
  send(message: PeerMessage): void
  /** Opens the snapshot of another node. */
  pull(from: ReplicaId, contentHash: string | null): Promise<PieceSource>
  readonly nowMs: () => number
  /** A snapshot took the place of its log. */
  installed(): void
}

/** One node: a disk that stays, and processes that come and go on it. */
export class SimulatedNode {
  readonly id: ReplicaId
  /** Whether it was switched off for good. */
  isGone = false
  /** Whether its keeper has closed it: it does not start. */
  isClosed = false
  disk: Disk
  /** How many disks it had, this one included: peers know each other's. */
  incarnation = 1
  /** Set when its log was lost to rot: the entry before which it votes for nobody. */
  votesFrom: LogIndex | undefined
  termMin = 0
  /** How many processes there were. */
  life = 0
  /** Of the process, or of none: another one in each life. */
  processName: string
  replica: Replica<WatchedMachine> | null = null
  machine = new WatchedMachine(null)
  clock = new SimulatedClock()
  /** Steps during which the process stands still: it receives nothing and has no ticks. */
  stalledSteps = 0
  /** The process dies at this many sends from now on, in the middle of a turn; 0 for not. */
  sendsUntilCrash = 0
  /** Why the process ended by itself. */
  stopCode: string | null = null
  /** As last seen: the newest snapshot, and the first entry of the log. */
  snapshotIndex = 0
  firstIndex = 1
  readonly #parts: NodeParts
  #receive: (message: PeerMessage) => void = () => undefined
  /** What came while the process stood still. */
  #held: PeerMessage[] = []
  #heldRequests: (() => void)[] = []
  #status: PartitionStatus | null = null

  constructor(parts: NodeParts) {
    this.#parts = parts
    this.id = parts.id
    this.processName = `n${parts.id}/0`
    this.disk = parts.disk
  }

  get isUp(): boolean {
    return this.replica !== null
  }

  /** What the replica said when it was last looked at; null while it is down. */
  status(): PartitionStatus | null {
    return this.#status
  }

  /** Takes a new status: making one costs as much as a step. */
  look(): void {
    this.#status = this.replica?.status() ?? null
  }

  /** A process opens the disk and runs on it; on a full disk it may not come up. */
  async start(): Promise<void> {
    if (this.isClosed) return
    const machine = this.#newMachine()
    const stored = await this.#openDisk(machine)
    if (stored === null) return
    this.#beginLife()
    const { life } = this
    const { id, voters, random } = this.#parts
    const rate = this.clock.rate
    this.clock = new SimulatedClock()
    this.clock.rate = rate
    const { clock } = this
    this.stopCode = null
    this.machine = machine
    this.replica = new Replica({
      name: 'simulated',
      id,
      voters,
      ...stored,
      abstainBefore: this.votesFrom,
      termMin: this.termMin,
      machine,
      pullSnapshot: (from, contentHash) => this.#parts.pull(from, contentHash),
      membershipRestored: () => this.#parts.installed(),
      random: new SeededRandom(random.nextUint32()),
      settings: this.#parts.settings,
      ticks: {
        nowMs: () => clock.nowMs,
        start: (onTick) => {
          clock.onTick = onTick
          return () => (clock.onTick = () => undefined)
        },
      },
      connect: (receive) => {
        this.#receive = lendingTo(receive)
        return {
          send: (message) => {
            if (life === this.life) this.#send(copied(message))
          },
          detach: () => {
            if (life === this.life) this.#receive = () => undefined
          },
        }
      },
      addressOf: (peer) => (peer === 0 ? null : { node: `n${peer}`, clientAddress: `n${peer}` }),
      onStopped: (error) => {
        if (life === this.life) this.#stopped(error)
      },
    })
  }

  /** The process dies here and now, whatever it is in the middle of. */
  kill(): void {
    const dead = this.replica
    this.replica = null
    this.#status = null
    this.#beginLife()
    this.stalledSteps = 0
    this.sendsUntilCrash = 0
    this.#held = []
    this.#heldRequests = []
    this.#receive = () => undefined
    this.disk.crash()
    // What the dead process would still do reaches nobody: its log and its links are not those of the node any more.
    queueMicrotask(() => {
      dead?.close().catch(() => undefined)
    })
  }

  /** Its log is lost to rot, and begins anew on another disk.
   *  @param votesFrom behind everything that it had acknowledged. */
  replaceDisk(disk: Disk, votesFrom: LogIndex, termMin: number): void {
    this.disk = disk
    this.stopCode = null
    // What waits was sent to the lost log, over a channel that has ended.
    this.#held = []
    this.incarnation += 1
    this.votesFrom = votesFrom
    this.termMin = termMin
  }

  /** Its process ends and none comes after it. */
  leave(): void {
    if (this.isUp) this.kill()
    this.isGone = true
  }

  receive(message: PeerMessage): void {
    if (this.stalledSteps > 0) this.#held.push(message)
    else this.#receive(message)
  }

  /** A client asks something of the process: now or, when that stands still, as soon as it goes on. */
  request(ask: () => void): void {
    if (this.stalledSteps > 0) this.#heldRequests.push(ask)
    else ask()
  }

  /** A step of time passes. A process that stood still has its late tick before it reads what came meanwhile, and hears of its
   *  clients before it hears of its peers. */
  advance(): void {
    if (!this.isUp) return
    if (this.stalledSteps > 0) {
      this.stalledSteps -= 1
      this.clock.jump(stepMs * this.clock.rate)
      return
    }
    this.clock.advance()
    this.machine.step()
    const requests = this.#heldRequests.splice(0)
    for (const ask of requests) ask()
    if (requests.length > 0) return
    for (const message of this.#held.splice(0)) this.#receive(message)
  }

  #newMachine(): WatchedMachine {
    const { applyStepsMax, random, machine } = this.#parts
    if (applyStepsMax === null) return new WatchedMachine(null, machine())
    const delay = { stepsMax: applyStepsMax, random: new SeededRandom(random.nextUint32()) }
    return new WatchedMachine(delay, machine())
  }

  /** Null when the disk is too full for it, or its snapshot has rotted. */
  async #openDisk(machine: WatchedMachine) {
    let storage: PartitionStorage | undefined
    try {
      storage = await this.disk.openStorage(this.#parts.nowMs)
      return { ...storage, restored: await restoreNewest(machine, storage) }
    } catch (error) {
      if (!(error instanceof ClustorError)) throw error
      if (error.code === 'ERR_SNAPSHOT_CORRUPT') this.#stopped(error)
      else if (error.code !== 'ERR_DISK_FULL') throw error
      // What it began is on the disk, or not.
      this.disk.crash()
      // An open log would keep its whole run in memory.
      storage?.log.close().catch(() => undefined)
      return null
    }
  }

  #stopped({ code }: ClustorError): void {
    this.stopCode = code
    if (code === 'ERR_SNAPSHOT_CORRUPT') this.disk.isRotten = true
  }

  #beginLife(): void {
    this.life += 1
    this.processName = `n${this.id}/${this.life}`
  }

  #send(message: PeerMessage): void {
    this.#parts.send(message)
    if (this.sendsUntilCrash === 0) return
    this.sendsUntilCrash -= 1
    if (this.sendsUntilCrash === 0) this.kill()
  }
}

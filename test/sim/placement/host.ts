import type { ControlChange } from '../../../src/control-plane/control-command.js'
import { emptyControlState } from '../../../src/control-plane/control-state.js'
import type { ControlState } from '../../../src/control-plane/control-state.js'
import { ownGates } from '../../../src/control-plane/gates.js'
import { KeyValueMachine } from '../../../src/key-value/machine.js'
import { ControlMachine } from '../../../src/node/control/control-machine.js'
import { isHeldBy, PlacementSource } from '../../../src/node/control/placement-source.js'
import { Keeper } from '../../../src/node/control/keeper.js'
import { MembershipSteward } from '../../../src/node/members/membership-steward.js'
import type { HeldPartitions } from '../../../src/node/members/node-file.js'
import { ManualTimers } from '../../support/manual-timers.js'
import { expect } from '../checkers/checker.js'
import { stepMs } from '../clock.js'
import type { SimulatedNode } from '../node.js'
import type { EventCounts } from './events.js'

export interface HostParts {
  /** Its replicas of `_control` and of the partition. */
  readonly control: SimulatedNode
  readonly data: SimulatedNode
  readonly decide: (change: ControlChange) => Promise<unknown>
  readonly events: EventCounts
}

/** What ends with a process. */
interface HostProcess {
  readonly timers: ManualTimers
  readonly keeper: Keeper
  readonly source: PlacementSource
  readonly steward: MembershipSteward
  /** What it has asked of its disk, and what is done in the next steps, one in each. */
  readonly tasks: (() => Promise<void>)[]
}

const tendMs = 200

/** A node with the keeper, the steward and the machine of `_control` that real ones run; `node.json` and the trash are in memory. */
export class Host {
  readonly #parts: HostParts
  #process: HostProcess | null = null
  #machine: ControlMachine | null = null
  /** What `node.json` holds. */
  #followed: ControlState = emptyControlState
  #held: HeldPartitions = {}
  #isInTrash = false

  constructor(parts: HostParts) {
    this.#parts = parts
    parts.data.isClosed = true
  }

  get isUp(): boolean {
    return this.#process !== null
  }

  get isKeeping(): boolean {
    return (this.#process?.tasks.length ?? 0) > 0
  }

  /** Its copy of `_control`; null while that replays what the node has seen before. */
  get state(): ControlState | null {
    const { state } = this.#machine ?? { state: emptyControlState }
    return state.version >= Math.max(1, this.#followed.version) ? state : null
  }

  newMachine(): ControlMachine {
    return (this.#machine = new ControlMachine(() => undefined, ownGates))
  }

  async start(): Promise<void> {
    const { control, data, decide } = this.#parts
    const [timers, tasks] = [new ManualTimers(), []]
    const source = new PlacementSource({
      state: () => this.state,
      partition: () => data.replica ?? undefined,
      decide,
    })
    const steward = new MembershipSteward({
      ...{ timers, source: () => source, isConnected: () => true, onProblem: () => undefined },
      partitions: () => (data.replica === null ? [] : [data.replica]),
    })
    this.#process = { timers, tasks, source, steward, keeper: this.#newKeeper(tasks) }
    this.#follow(this.#followed)
    control.isClosed = false
    if (!control.disk.isRotten) await control.start()
  }

  crash(): void {
    const { control, data, events } = this.#parts
    events.hostCrashed += 1
    if (this.isKeeping) events.keeperInterrupted += 1
    this.#process = this.#machine = null
    for (const node of [control, data]) close(node)
  }

  async step(): Promise<void> {
    if (this.#process === null || this.#parts.data.stalledSteps > 0) return
    const { timers, tasks, source } = this.#process
    await tasks.shift()?.()
    const { state } = this
    if (state !== null && state.version > this.#followed.version) this.#follow(state)
    timers.advance(stepMs)
    if (timers.now() % tendMs === 0) source.tellHolders()
  }

  #follow(state: ControlState): void {
    const { id: replica } = this.#parts.data
    const self = { node: `n${replica}`, replica }
    this.#followed = state
    this.#process?.keeper.want(state.partitions.filter((each) => isHeldBy(each, self)))
  }

  #newKeeper(tasks: HostProcess['tasks']): Keeper {
    const { data, events } = this.#parts
    const later = (task: () => unknown): Promise<void> =>
      new Promise((resolve) => {
        tasks.push(async () => {
          await task()
          resolve()
        })
      })
    const moveFiles = (event: 'copyDropped' | 'copyRestored'): void => {
      if (this.#isInTrash === (event === 'copyDropped')) return
      this.#isInTrash = !this.#isInTrash
      events[event] += 1
    }
    return new Keeper({
      machines: { 'key-value': () => new KeyValueMachine() },
      trash: {
        put: () => later(() => moveFiles('copyDropped')),
        restore: () => later(() => moveFiles('copyRestored')),
        empty: () => Promise.resolve(),
      },
      held: () => this.#held,
      hold: (held) => later(() => (this.#held = held)),
      isOpen: () => !data.isClosed,
      open: () => later(() => this.#open()),
      close: () => later(() => close(data)),
      onProblem: () => undefined,
    })
  }

  async #open(): Promise<void> {
    const { data } = this.#parts
    expect(!this.#isInTrash, 'a replica opens with the files that it had', { node: data.id })
    data.isClosed = false
    if (!data.disk.isRotten) await data.start()
  }
}

function close(node: SimulatedNode): void {
  node.isClosed = true
  if (node.isUp) node.kill()
}

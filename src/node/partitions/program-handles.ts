/** The `Partition` objects that a program holds. Each belongs to one replica, and fails once that has ended: programs take that as the
 *  signal to get the new one. A program that keeps calling the old one serves nobody, so its node is not ready. */
import type { Partition } from '../../replica/replica.js'
import { Replica } from '../../replica/replica.js'
import type { DeadHandleFacts } from '../../telemetry/facts.js'
import { runningOf } from './transitions.js'
import type { PartitionState } from './transitions.js'

/** How a replica has ended, and whether the program has been given its handle since. */
interface Ending {
  readonly cause: string
  isRefetched: boolean
}

/** The calls with which a program does its work. With the others, it finds out that a replica has stopped. */
const workingCalls: ReadonlySet<string> = new Set<keyof Partition>([
  'propose',
  'openSession',
  'closeSession',
  'read',
  'readAt',
  'readLocal',
  'subscribe',
  'changeMembership',
  'changeFence',
  'transferLeadership',
  'snapshot',
  'compact',
])

/** Stands for a replica, so that the program's calls can be told from the node's own. */
class ReplicaHandle {
  readonly #replica: Replica
  readonly #onLateCall: () => void

  constructor(replica: Replica, onLateCall: () => void) {
    this.#replica = replica
    this.#onLateCall = onLateCall
    Object.assign(this, replica)
  }

  static {
    Object.setPrototypeOf(this.prototype, Replica.prototype)
    const members = Object.getOwnPropertyDescriptors(Replica.prototype) as PropertyDescriptorMap
    for (const [name, member] of Object.entries(members)) {
      if (name === 'constructor') continue
      const isWork = workingCalls.has(name)
      const target = Reflect.get(member, 'get' in member ? 'get' : 'value') as () => unknown
      const forward = function (this: ReplicaHandle, ...given: unknown[]): unknown {
        if (isWork && this.#replica.isStopped) this.#onLateCall()
        return Reflect.apply(target, this.#replica, given)
      }
      const forwarded = 'get' in member ? { get: forward } : { value: forward }
      Object.defineProperty(this.prototype, name, { ...member, ...forwarded })
    }
  }
}

export class ProgramHandles {
  readonly #stateOf: (name: string) => PartitionState | undefined
  readonly #handles = new WeakMap<Replica, Partition>()
  readonly #endings = new WeakMap<Replica, Ending>()
  /** By partition, what has ended the replica whose handle the program has called. */
  readonly #dead = new Map<string, string>()

  constructor(stateOf: (name: string) => PartitionState | undefined) {
    this.#stateOf = stateOf
  }

  /** The program asks for the handle of a replica. */
  fetch(replica: Replica): Partition {
    const ending = this.#endings.get(replica)
    if (ending !== undefined) ending.isRefetched = true
    this.forget(replica.name)
    const handle =
      this.#handles.get(replica) ?? new ReplicaHandle(replica, () => this.#noteLateCall(replica))
    // The class has every member of a replica.
    this.#handles.set(replica, handle as Partition)
    return handle as Partition
  }

  /** A replica has ended without the program's wish, and not by falling asleep. */
  noteEnded(replica: Replica, cause: string): void {
    if (!this.#endings.has(replica)) this.#endings.set(replica, { cause, isRefetched: false })
  }

  /** The program has asked for the partition's handle, has used one that follows its replica, or has closed the partition. */
  forget(name: string): void {
    if (this.#dead.size > 0) this.#dead.delete(name)
  }

  /** Until the replica is back, other reasons describe the partition. */
  facts(): DeadHandleFacts[] {
    const facts = Array.from(this.#dead, ([partition, cause]) => ({ partition, cause }))
    return facts.filter(({ partition }) => {
      const kind = this.#stateOf(partition)?.kind
      return kind === 'running' || kind === 'asleep'
    })
  }

  /** A program that has asked for the newest handle does nothing wrong. Until the replica is reopened, that is the stopped one. */
  #noteLateCall(replica: Replica): void {
    const [ending, state] = [this.#endings.get(replica), this.#stateOf(replica.name)]
    if (ending === undefined || state === undefined) return
    const newest = runningOf(state)?.replica ?? replica
    const hasNewest = newest === replica ? ending.isRefetched : this.#handles.has(newest)
    if (!hasNewest) this.#dead.set(replica.name, ending.cause)
  }
}

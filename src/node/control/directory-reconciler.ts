import type { MachineFactory } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { lockMachine } from '../../client/cluster-lock.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { differenceOf } from '../../control-plane/partition-index.js'
import { KeyValueMachine } from '../../key-value/machine.js'
import type { HeldPartitions } from '../members/node-file.js'
import type { OpenSlots } from '../partitions/open-slots.js'
import type { Creation, Trash } from '../replicas/copies.js'
import { Reopening } from '../replicas/reopening.js'
import { mayPass } from '../replicas/stop-causes.js'

/** The machines that a node can run, by kind. */
export type Machines = Readonly<Record<string, MachineFactory>>

/** What a directory reconciler needs from its node. */
export interface DirectoryReconcilerPorts {
  readonly trash: Pick<Trash, 'put' | 'restore'>
  readonly machines: Machines
  /** Which creation of each partition the directories here belong to, durably. */
  readonly held: () => HeldPartitions
  /** Null forgets the directory. */
  readonly hold: (name: string, created: number | null) => Promise<void>
  /** Whether the supervisor needs no request for the partition: it is open or asleep, or a timer will open it. */
  readonly isOpen: (name: string) => boolean
  /** Limits the partitions that are opened at the same time. */
  readonly openSlots: Pick<OpenSlots, 'run'>
  /** Hands a partition to the supervisor, and resolves after its first attempt. The supervisor reports a failure, and retries. */
  readonly open: (partition: ControlPartition, machine: MachineFactory) => Promise<unknown>
  readonly close: (name: string) => Promise<void>
  readonly onProblem: (error: ClustorError) => void
}

/** Of a step on the directory. */
interface Failure {
  readonly error: ClustorError
  readonly reopening: Reopening
}

const builtInMachines: Machines = { [lockMachine]: () => new KeyValueMachine() }

/** Creates and removes the directories of a node's partitions as its copy of `_control` wants it, and asks for their opening.
 *
 *  A directory is noted before it appears and forgotten after it is gone. So whenever the process dies, the next one knows which
 *  creation each directory belongs to, and never gives the files of a deleted partition to a new one of its name. */
export class DirectoryReconciler {
  readonly #ports: DirectoryReconcilerPorts
  readonly #wanted = new Map<string, ControlPartition>()
  /** The last wish; null before the first. */
  #list: readonly ControlPartition[] | null = null
  /** Of each partition that is being opened or closed. None waits for another. */
  readonly #work = new Map<string, Promise<void>>()
  readonly #failures = new Map<string, Failure>()
  #isClosed = false

  constructor(ports: DirectoryReconcilerPorts) {
    this.#ports = ports
  }

  /** What is wanted from now on. The newest wish counts, and what is done already stays. */
  want(partitions: readonly ControlPartition[]): void {
    const { held, isOpen } = this.#ports
    const { removed, added } = differenceOf(this.#list ?? [], partitions)
    const found = this.#list === null ? Object.keys(held()) : []
    this.#list = partitions
    for (const { name } of removed) this.#wanted.delete(name)
    for (const each of added) this.#wanted.set(each.name, each)
    const due = [...removed, ...added, ...partitions.filter(({ name }) => !isOpen(name))]
    for (const name of [...found, ...due.map((each) => each.name), ...this.#failures.keys()])
      this.#begin(name)
  }

  wishOf(name: string): ControlPartition | undefined {
    return this.#wanted.get(name)
  }

  /** Why the last step on a partition's directory has failed. */
  failureOf(name: string): ClustorError | undefined {
    return this.#failures.get(name)?.error
  }

  /** Resolves when one partition is as wanted, or else all are. @throws why a directory is not. */
  async settled(partition?: string): Promise<void> {
    await (partition === undefined ? Promise.all(this.#work.values()) : this.#work.get(partition))
    for (const [name, { error }] of this.#failures) if (name === (partition ?? name)) throw error
  }

  /** Resolves when nothing is being opened or closed any more. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const { reopening } of this.#failures.values()) reopening.cancel()
    await Promise.all(this.#work.values())
  }

  #begin(name: string): void {
    if (this.#work.has(name) || this.#isClosed) return
    if (this.#nextStep(name) === null) this.#forgetFailure(name)
    else this.#work.set(name, this.#keep(name))
  }

  /** Follows the wish for one partition, which may change meanwhile, until that is met or a step fails. */
  async #keep(name: string): Promise<void> {
    // `#begin` records this work first.
    await Promise.resolve()
    for (let step = this.#nextStep(name); step !== null; step = this.#nextStep(name)) {
      const wish = this.#wanted.get(name)
      try {
        await step()
        this.#forgetFailure(name)
      } catch (cause) {
        this.#fail(name, cause instanceof ClustorError ? cause : failed(`partition ${name}`, cause))
      }
      const isOutdated = this.#wanted.get(name)?.created !== wish?.created
      if (!isOutdated && (this.#failures.has(name) || this.#isHeld(wish))) break
    }
    this.#work.delete(name)
  }

  #isHeld(wish: ControlPartition | undefined): boolean {
    return wish !== undefined && this.#ports.held()[wish.name] === wish.created
  }

  /** The files of an earlier creation go first, because they are in the way. */
  #nextStep(name: string): (() => Promise<void>) | null {
    const { held, isOpen } = this.#ports
    const wish = this.#wanted.get(name)
    const created = Object.hasOwn(held(), name) ? held()[name] : undefined
    if (this.#isClosed) return null
    if (created !== undefined && created !== wish?.created)
      return () => this.#drop({ name, created })
    return wish === undefined || isOpen(name) ? null : () => this.#open(wish)
  }

  async #open(partition: ControlPartition): Promise<void> {
    const { machines, trash, isOpen, openSlots, open } = this.#ports
    const machine = machines[partition.machine] ?? builtInMachines[partition.machine]
    if (machine === undefined) throw unknownMachine(partition, machines)
    await this.#ports.hold(partition.name, partition.created)
    await openSlots.run('always', async () => {
      if (this.#isClosed) return
      await trash.restore(partition)
      if (!isOpen(partition.name)) await open(partition, machine)
    })
  }

  async #drop(creation: Creation): Promise<void> {
    const { trash, close } = this.#ports
    await close(creation.name)
    await trash.put(creation)
    await this.#ports.hold(creation.name, null)
  }

  #fail(name: string, error: ClustorError): void {
    if (this.#isClosed) return
    const { error: last, reopening = new Reopening() } = this.#failures.get(name) ?? {}
    this.#failures.set(name, { error, reopening })
    if (mayPass(error)) reopening.schedule(error, () => this.#begin(name))
    if (last?.message !== error.message) this.#ports.onProblem(error)
  }

  #forgetFailure(name: string): void {
    this.#failures.get(name)?.reopening.cancel()
    this.#failures.delete(name)
  }
}

function failed(what: string, cause: unknown): ClustorError {
  const reason = messageOf(cause)
  return new ClustorError('ERR_IO', `${what}: ${reason}`, { cause })
}

function unknownMachine({ name, machine }: ControlPartition, machines: Machines): ClustorError {
  const known = Object.keys(machines).join(', ')
  // `clustor start` has the machine of this name only if it finds a driver.
  const advice =
    machine === 'sql' ? '. For clustor start, use Node.js 26, or install better-sqlite3' : ''
  const message = `partition ${name} needs the state machine ${machine}; this node has ${known}${advice}`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: name, machine } })
}

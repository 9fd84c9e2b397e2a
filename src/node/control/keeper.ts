import type { MachineFactory } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { lockMachine } from '../../client/cluster-lock.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { KeyValueMachine } from '../../key-value/machine.js'
import type { HeldPartitions } from '../members/node-file.js'
import type { Creation, Trash } from '../replicas/copies.js'

/** The machines that a node can run, by kind. */
export type Machines = Readonly<Record<string, MachineFactory>>

/** What a keeper needs from its node. */
export interface KeeperPorts {
  readonly trash: Pick<Trash, 'put' | 'restore'>
  readonly machines: Machines
  /** Which creation of each partition the directories here belong to, durably. */
  readonly held: () => HeldPartitions
  readonly hold: (held: HeldPartitions) => Promise<void>
  readonly isOpen: (name: string) => boolean
  readonly open: (partition: ControlPartition, machine: MachineFactory) => Promise<unknown>
  readonly close: (name: string) => Promise<void>
  readonly onProblem: (error: ClustorError) => void
}

/** Partitions that are opened at the same time: each waits for the disk most of the time. */
const openingMax = 16

const builtInMachines: Machines = { [lockMachine]: () => new KeyValueMachine() }

/** Opens and closes the partitions of a node as its copy of `_control` wants it.
 *
 *  A directory is noted before it appears and forgotten after it is gone. So whenever the process dies, the next one knows which
 *  creation each directory belongs to, and never gives the files of a deleted partition to a new one of its name. */
export class Keeper {
  readonly #ports: KeeperPorts
  #wanted: readonly ControlPartition[] = []
  #work: Promise<void> = Promise.resolve()
  readonly #failures = new Map<string, ClustorError>()
  /** Whether the work that comes next has not begun: it does what is wanted then. */
  #isWaiting = false
  #isClosed = false

  constructor(ports: KeeperPorts) {
    this.#ports = ports
  }

  /** What is wanted from now on. The newest wish counts, and what is done already stays. */
  want(partitions: readonly ControlPartition[]): void {
    this.#wanted = partitions
    if (this.#isWaiting) return
    this.#isWaiting = true
    this.#work = this.#work.then(() => this.#keep())
  }

  /** To be called now and then: tries again what the disk has refused. */
  retry(): void {
    const codes = [...this.#failures.values()].map(({ code }) => code)
    if (codes.includes('ERR_IO') || codes.includes('ERR_DISK_FULL')) this.want(this.#wanted)
  }

  /** Resolves when everything is as wanted. @throws why a partition could not be opened. */
  async settled(): Promise<void> {
    await this.#work
    // A rollback may have opened the partition since.
    const [, failure] =
      [...this.#failures].find(
        ([name, { code }]) => code !== 'ERR_APPLY_FAULT' || !this.#ports.isOpen(name),
      ) ?? []
    if (failure !== undefined) throw failure
  }

  /** Resolves when nothing is being opened or closed any more. */
  close(): Promise<void> {
    this.#isClosed = true
    return this.#work
  }

  async #keep(): Promise<void> {
    this.#isWaiting = false
    const wanted = new Map(this.#wanted.map((each) => [each.name, each]))
    const { held, isOpen } = this.#ports
    for (const name of this.#failures.keys()) {
      // A replica retries its repair by itself.
      const isOver = wanted.has(name) ? isOpen(name) : !Object.hasOwn(held(), name)
      if (isOver) this.#failures.delete(name)
    }
    for (const [name, created] of Object.entries(held())) {
      if (wanted.get(name)?.created === created) continue
      await this.#try(name, () => this.#drop({ name, created }))
      // The files of the earlier one are still in the way.
      if (this.#failures.has(name)) wanted.delete(name)
    }
    const missing = [...wanted.values()].filter(({ name }) => !isOpen(name))
    let noted: Promise<void> | undefined
    const note = (): Promise<void> => (noted ??= this.#hold([...wanted.values()]))
    const openNext = async (): Promise<void> => {
      for (let next = missing.shift(); next !== undefined; next = missing.shift()) {
        const partition = next
        await this.#try(partition.name, () => this.#open(partition, note))
      }
    }
    await Promise.all(Array.from({ length: openingMax }, openNext))
  }

  /** One write for all: it is as long as there are partitions. */
  #hold(creations: readonly Creation[]): Promise<void> {
    const { held, hold } = this.#ports
    const rows = creations.map(({ name, created }) => [name, created] as const)
    return hold({ ...held(), ...Object.fromEntries(rows) })
  }

  async #open(partition: ControlPartition, note: () => Promise<void>): Promise<void> {
    const { machines, trash, isOpen, open } = this.#ports
    const machine = machines[partition.machine] ?? builtInMachines[partition.machine]
    if (machine === undefined) throw unknownMachine(partition, machines)
    await note()
    await trash.restore(partition)
    if (!isOpen(partition.name)) await open(partition, machine)
  }

  async #drop(creation: Creation): Promise<void> {
    const { trash, held, hold, close } = this.#ports
    await close(creation.name)
    await trash.put(creation)
    const rest = Object.entries(held()).filter(([name]) => name !== creation.name)
    await hold(Object.fromEntries(rest))
  }

  async #try(name: string, act: () => Promise<void>): Promise<void> {
    if (this.#isClosed) return
    try {
      await act()
      this.#failures.delete(name)
    } catch (cause) {
      this.#fail(name, cause instanceof ClustorError ? cause : failed(`partition ${name}`, cause))
    }
  }

  #fail(name: string, failure: ClustorError): void {
    const isNews = this.#failures.get(name)?.message !== failure.message
    this.#failures.set(name, failure)
    if (isNews && !this.#isClosed) this.#ports.onProblem(failure)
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
    machine === 'sql'
      ? '. For clustor start, use Node.js 22.16 or later, or install better-sqlite3'
      : ''
  const message = `partition ${name} needs the state machine ${machine}; this node has ${known}${advice}`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: name, machine } })
}

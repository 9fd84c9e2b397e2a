import { existsSync } from 'node:fs'
import { mkdir, readdir, rename } from 'node:fs/promises'
import path from 'node:path'

import type { MachineFactory } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { deletedMs } from '../../control-plane/apply-partition.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import type { HeldPartitions } from '../members/node-file.js'
import { removeWithVolumes } from '../partitions/volumes.js'

/** The machines that a node can run, by kind. */
export type Machines = Readonly<Record<string, MachineFactory>>

/** What a keeper needs from its node. */
export interface KeeperPorts {
  readonly dataDir: string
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

/** How long the files of a deleted partition are kept: a little longer than it can be brought back. */
const trashMs = deletedMs + 60 * 60 * 1000

/** Opens and closes the partitions of a node as its copy of `_control` wants it. */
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

  /** Resolves when everything is as wanted. @throws why a partition could not be opened. */
  async settled(): Promise<void> {
    await this.#work
    const [failure] = this.#failures.values()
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
    for (const [name, created] of Object.entries(this.#ports.held())) {
      if (wanted.get(name)?.created !== created) await this.#try(name, () => this.#drop(name))
    }
    const missing = [...wanted.values()].filter(({ name }) => !this.#ports.isOpen(name))
    const openNext = async (): Promise<void> => {
      for (let next = missing.shift(); next !== undefined; next = missing.shift()) {
        const partition = next
        await this.#try(partition.name, () => this.#open(partition))
      }
    }
    await Promise.all(Array.from({ length: openingMax }, openNext))
  }

  async #open(partition: ControlPartition): Promise<void> {
    const { machines, held, hold, open } = this.#ports
    const machine = machines[partition.machine]
    if (machine === undefined) throw unknownMachine(partition, machines)
    await restoreFromTrash(this.#ports.dataDir, partition)
    await hold({ ...held(), [partition.name]: partition.created })
    await open(partition, machine)
  }

  /** The files first, then the note: after a crash they are looked for again. */
  async #drop(name: string): Promise<void> {
    const { dataDir, held, hold, close } = this.#ports
    await close(name)
    await moveToTrash(dataDir, { name, created: held()[name] ?? 0 })
    const rest = Object.entries(held()).filter(([each]) => each !== name)
    await hold(Object.fromEntries(rest))
  }

  async #try(name: string, act: () => Promise<void>): Promise<void> {
    if (this.#isClosed) return
    try {
      this.#failures.delete(name)
      await act()
    } catch (cause) {
      this.#note(name, cause instanceof ClustorError ? cause : failed(name, cause))
    }
  }

  #note(name: string, failure: ClustorError): void {
    this.#failures.set(name, failure)
    if (!this.#isClosed) this.#ports.onProblem(failure)
  }
}

function failed(name: string, cause: unknown): ClustorError {
  const reason = cause instanceof Error ? cause.message : String(cause)
  return new ClustorError('ERR_IO', `partition ${name}: ${reason}`, { cause })
}

const trashIn = (dataDir: string): string => path.join(dataDir, 'trash')

type Creation = Pick<ControlPartition, 'name' | 'created'>

async function moveToTrash(dataDir: string, { name, created }: Creation): Promise<void> {
  const trash = trashIn(dataDir)
  await mkdir(trash, { recursive: true })
  const place = path.join(trash, `${Date.now()}-${created}-${name}`)
  await rename(path.join(dataDir, name), place).catch(ignoreMissing)
}

/** A partition that was deleted by mistake, or that is back on this node, goes on with the files that it had. */
async function restoreFromTrash(dataDir: string, { name, created }: Creation): Promise<void> {
  const names = await readdir(trashIn(dataDir)).catch(() => [])
  const own = names.filter((each) => each.replace(/^\d+-/, '') === `${created}-${name}`)
  const newest = own.sort().at(-1)
  const place = path.join(dataDir, name)
  if (newest === undefined || existsSync(place)) return
  await rename(path.join(trashIn(dataDir), newest), place)
}

/** Removes what was deleted more than a day ago. */
export async function emptyTrash(dataDir: string): Promise<void> {
  const names = await readdir(trashIn(dataDir)).catch(() => [])
  const old = names.filter((name) => Number(name.split('-')[0]) < Date.now() - trashMs)
  for (const name of old) await removeWithVolumes(path.join(trashIn(dataDir), name))
}

function ignoreMissing(error: unknown): void {
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
}

function unknownMachine({ name, machine }: ControlPartition, machines: Machines): ClustorError {
  const known = Object.keys(machines).join(', ')
  const message = `partition ${name} wants machine ${machine}; this node has ${known}`
  return new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: name, machine } })
}

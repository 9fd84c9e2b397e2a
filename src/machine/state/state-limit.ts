import type { StateRoom } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { asIndex, asTerm } from '../../base/ids.js'
import { decodeEntry } from '../entries/entries.js'
import { StateMeter } from '../memory/state-meter.js'
import type { MachineVersion } from '../metadata/machine-code.js'
import { EntryContext } from './command-context.js'
import type { MachineState } from './machine-state.js'

const ignore = (): void => undefined
const noEffects = { schedule: ignore, cancel: ignore, emit: ignore }

interface TriedCommand {
  readonly name: string
  readonly context: EntryContext
  readonly run: (view: unknown) => void
}

/** Keeps a state in memory within `stateBytesMax`. Only the leader decides, before a command enters the log, so replicas need not
 *  agree on sizes and a replay refuses nothing. */
export class StateLimit {
  readonly #state: MachineState
  readonly #meter: StateMeter
  #appliedIndex = 0

  constructor(state: MachineState) {
    this.#state = state
    this.#meter = new StateMeter(state.memory, () => state.metadata.activation.storage === 'memory')
  }

  get bytes(): number {
    return this.#meter.bytes
  }

  /** Entries were applied, or the state was replaced. */
  changed(appliedIndex: number): void {
    this.#appliedIndex = appliedIndex
    this.#meter.changed()
  }

  /** While there is no room, a command is tried and taken back, to see what it does. @throws ERR_STATE_FULL if it adds data. */
  admit(payload: Uint8Array, { bytesLeft }: StateRoom, running: MachineVersion | null): void {
    if (bytesLeft > 0 || this.#state.isOnDisk) return
    const command = this.#commandOf(payload, running)
    if (command === null) return
    this.#meter.hurry()
    const growthBytes = this.#growthInMemory(command)
    if (growthBytes > 0) throw this.#full(command.name, bytesLeft)
    this.#meter.release(-growthBytes)
  }

  /** Tries a command and takes it back. A state without a storage cannot do that, and grows by the payload. */
  growthOf(payload: Uint8Array, running: MachineVersion | null): number {
    const { isOnDisk, metadata } = this.#state
    if (!isOnDisk && metadata.activation.storage !== 'memory') return payload.length
    try {
      const command = this.#commandOf(payload, running)
      if (command === null) return 0
      if (isOnDisk) return this.#growthOnDisk(command)
      this.#meter.hurry()
      return this.#growthInMemory(command)
    } catch {
      // It is rejected in the log, or its file has no room for it.
      return payload.length
    }
  }

  close(): void {
    this.#meter.close()
  }

  /** Null for an entry that runs no handler. */
  #commandOf(payload: Uint8Array, running: MachineVersion | null): TriedCommand | null {
    const { metadata } = this.#state
    const entry = decodeEntry(payload, metadata.activation)
    if (entry.kind !== 'command') return null
    const { name, input, key } = entry
    const handler = running?.commands.get(name)
    if (handler === undefined || (key !== null && metadata.keys.table.get(key) !== undefined))
      return null
    const next = { index: asIndex(this.#appliedIndex + 1), term: asTerm(0), payload }
    const context = new EntryContext(next, Math.max(metadata.nowMs, Date.now()), noEffects)
    const run = (view: unknown): void => {
      const result = handler(view, input, context)
      // The rejection of an async command must not end the process.
      if (result instanceof Promise) result.catch(ignore)
    }
    return { name, context, run }
  }

  #growthOnDisk({ run, context }: TriedCommand): number {
    const { disk, metadata } = this.#state
    try {
      disk.begin()
      const bytes = disk.size().bytes
      disk.write(run, { context, rules: metadata.rules })
      return disk.size().bytes - bytes
    } finally {
      disk.rollback()
    }
  }

  #growthInMemory({ run }: TriedCommand): number {
    try {
      return this.#state.memory.growthOf(run)
    } catch {
      // The command gets its rejection from the log, as it would with room to spare.
      return 0
    }
  }

  #full(name: string, bytesLeft: number): ClustorError {
    const stateBytes = this.bytes
    return new ClustorError(
      'ERR_STATE_FULL',
      `the command ${name} adds data, and the states of this node have reached their memory limit (this one takes about ${stateBytes} bytes); run a command that deletes data, or raise stateBytesMax`,
      { fields: { name, stateBytes, bytesLeft } },
    )
  }
}

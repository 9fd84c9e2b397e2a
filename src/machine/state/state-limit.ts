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
    const { metadata } = this.#state
    const entry = decodeEntry(payload, metadata.activation)
    if (entry.kind !== 'command') return
    const { name, input, key } = entry
    const handler = running?.commands.get(name)
    if (handler === undefined || (key !== null && metadata.keys.table.get(key) !== undefined))
      return
    this.#meter.hurry()
    const next = { index: asIndex(this.#appliedIndex + 1), term: asTerm(0), payload }
    const context = new EntryContext(next, Math.max(metadata.nowMs, Date.now()), noEffects)
    const growthBytes = this.#growthOf((view) => handler(view, input, context))
    if (growthBytes > 0) throw this.#full(name, bytesLeft)
    this.#meter.release(-growthBytes)
  }

  close(): void {
    this.#meter.close()
  }

  #growthOf(command: (view: unknown) => unknown): number {
    try {
      return this.#state.memory.growthOf((view) => {
        const result = command(view)
        // The rejection of an async command must not end the process.
        if (result instanceof Promise) result.catch(ignore)
      })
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

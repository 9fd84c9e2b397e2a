import { timeCall } from '../../apply/call-table.js'
import type { CommittedEntry } from '../../apply/state-machine.js'
import { invariant } from '../../base/invariant.js'
import { encodeFailure, encodeResult } from '../codec/replies.js'
import { decodeOrInvalid } from '../entries/decode-any.js'
import type { AnyEntry } from '../entries/decode-any.js'
import { callBytes, decodeEntry } from '../entries/entries.js'
import type { CommandCall, CommandEntry } from '../entries/entries.js'
import { keyReused } from '../metadata/idempotency-keys.js'
import type { Activation, MachineVersion } from '../metadata/machine-code.js'
import type { TimerId } from '../metadata/timers.js'
import type { CallApplier, CallEntry } from '../state/call-applier.js'
import type { MachineParts } from '../state/machine-parts.js'
import { fenceRefusal, runCommand } from '../state/run-handler.js'

/** Runs the commands and timers of one activation of a state machine. Every replica runs the user's code. */
export class CommandApplier implements CallApplier {
  readonly #machine: MachineParts
  readonly #commandNames: ReadonlySet<string>
  readonly #running: MachineVersion | null

  constructor(machine: MachineParts, activation: Activation, running: MachineVersion | null) {
    this.#machine = machine
    this.#commandNames = new Set(activation.commands)
    this.#running = running
  }

  decode(payload: Uint8Array): AnyEntry {
    return decodeOrInvalid(payload, this.#machine.activation, decodeEntry)
  }

  apply(entry: CallEntry, committed: CommittedEntry, rejection: Error | undefined): Uint8Array {
    if (entry.kind === 'command') {
      return this.#machine.checks.unlessDisputed(this.#call(entry, committed, rejection))
    }
    // The entries of a database are decoded only while one is active.
    invariant(entry.kind === 'timer', 'B2', { kind: entry.kind })
    return this.#fire(entry.timer, committed, rejection)
  }

  unknownCallReply(what: 'command' | 'query', name: string): Uint8Array {
    const { version } = this.#machine.activation
    const message = `the partition runs version ${version} of its state machine without the ${what} ${name}; a new ${what} is available once every replica is running and has it`
    return encodeFailure('ERR_COMMAND_UNKNOWN', message)
  }

  #call(entry: CommandEntry, committed: CommittedEntry, rejection?: Error): Uint8Array {
    const { key, tokens } = entry
    if (key === null)
      return this.#refusal(entry, committed) ?? this.#run('command', entry, committed, rejection)
    const keyed = { key, call: callBytes(tokens), keysMax: this.#machine.activation.keysMax }
    const reply = this.#machine.metadata.keys.once(keyed, () => {
      const refusal = this.#refusal(entry, committed)
      return {
        reply: refusal ?? this.#run('command', entry, committed, rejection),
        hasRun: refusal === null,
      }
    })
    return reply ?? keyReused(entry.name)
  }

  #fire(timer: TimerId, committed: CommittedEntry, rejection?: Error): Uint8Array {
    const { timers, nowMs } = this.#machine.metadata
    const call = timers.take(timer, nowMs)
    if (call === null) return encodeResult(null)
    return (
      this.#refusal({ ...call, fence: 0 }, committed) ??
      this.#run('timer', call, committed, rejection)
    )
  }

  #refusal(call: Pick<CommandCall, 'name' | 'fence'>, entry: CommittedEntry): Uint8Array | null {
    return this.#commandNames.has(call.name)
      ? fenceRefusal(call, entry)
      : this.unknownCallReply('command', call.name)
  }

  #run(
    kind: 'command' | 'timer',
    { name, input }: Pick<CommandCall, 'name' | 'input'>,
    entry: CommittedEntry,
    rejection?: Error,
  ): Uint8Array {
    const machine = this.#machine
    machine.checks.noteRun(name)
    machine.noteChange()
    const handler =
      rejection === undefined ? this.#running?.commands.get(name) : throwing(rejection)
    if (handler !== undefined) {
      const call = { name, handler, input }
      return timeCall(machine, kind, name, () => runCommand(machine.state, call, entry))
    }
    throw new Error(
      `the log holds the command ${name}, which this node's definition of version ${machine.activation.version} lacks; deploy a definition that has it`,
    )
  }
}

const throwing = (error: Error) => (): never => {
  throw error
}

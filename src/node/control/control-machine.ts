import { reopenable } from '../../apply/state-machine.js'
import type { CommittedBatch, StateMachine } from '../../apply/state-machine.js'
import { applyControl } from '../../control-plane/apply-control.js'
import { readControlCommand } from '../../control-plane/control-command.js'
import type { ControlCommand } from '../../control-plane/control-command.js'
import { assertGatesKnown } from '../../control-plane/gates.js'
import { emptyControlState } from '../../control-plane/control-state.js'
import type { ControlResult, ControlState } from '../../control-plane/control-state.js'
import { readStoredState, storedState } from '../../control-plane/stored-state.js'

/** The state machine of `_control`: commands and snapshots are JSON. */
export class ControlMachine implements StateMachine {
  readonly kind = 'control'
  readonly [reopenable] = true
  readonly #changed: () => void
  readonly #knownGates: readonly string[]
  #state: ControlState = emptyControlState

  /** @param changed runs after each batch that was applied, and after a restore.
   *  @param knownGates a state that uses others stops the replica: it would be misread. */
  constructor(changed: () => void, knownGates: readonly string[]) {
    this.#changed = changed
    this.#knownGates = knownGates
  }

  get state(): ControlState {
    return this.#state
  }

  apply(batch: CommittedBatch): readonly ControlResult[] {
    const commands = batch.map(({ payload }) => decodeControlCommand(payload))
    const results = commands.map((command) => this.#applyOne(command))
    // Proofs may come with every read, and nothing follows from them.
    if (commands.some((command) => command?.change.kind !== 'note-proofs')) this.#changed()
    return results
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    // One chunk, taken before the next batch.
    yield await Promise.resolve(Buffer.from(JSON.stringify(storedState(this.#state))))
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const parts: Uint8Array[] = []
    for await (const chunk of chunks) parts.push(Buffer.from(chunk))
    const state = readStoredState(JSON.parse(Buffer.concat(parts).toString()))
    assertGatesKnown(state.gates, this.#knownGates)
    this.#state = state
    this.#changed()
  }

  #applyOne(command: ControlCommand | null): ControlResult {
    if (command === null) {
      return { ok: false, code: 'ERR_INVALID_ARGUMENT', message: 'the entry holds no command' }
    }
    const { state, result } = applyControl(this.#state, command)
    if (state.gates !== this.#state.gates) assertGatesKnown(state.gates, this.#knownGates)
    this.#state = state
    return result
  }
}

export const encodeControlCommand = (command: ControlCommand): Uint8Array =>
  Buffer.from(JSON.stringify(command))

/** Null for bytes that are no command, alike on every node. */
function decodeControlCommand(payload: Uint8Array): ControlCommand | null {
  try {
    return readControlCommand(JSON.parse(Buffer.from(payload).toString()))
  } catch {
    return null
  }
}

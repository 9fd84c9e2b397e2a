import { isThenable } from '../apply/machine-output.js'
import { stampProposal } from '../apply/state-machine.js'
import type {
  CommittedBatch,
  CommittedEntry,
  SnapshotMoment,
  StateMachine,
} from '../apply/state-machine.js'
import { ClustorError, isError, messageOf } from '../base/errors.js'
import { describeValue } from '../base/values.js'
import { EntryContext } from './command-context.js'
import {
  callBytes,
  decodeEntry,
  decodeQuery,
  looksLikeCommand,
  stampEntry,
  timeOf,
  typedKind,
} from './entries.js'
import type { ActivationChange, CommandCall, Entry } from './entries.js'
import { IdempotencyKeys } from './idempotency-keys.js'
import { inactive, isSameActivation } from './machine-code.js'
import type { Activation, MachineCode, MachineVersion } from './machine-code.js'
import { copyingSmallValues, objectStamps } from './object-numbers.js'
import type { ObjectNumbers } from './object-numbers.js'
import { encodeFailure, encodeRejection, encodeResult } from './replies.js'
import { decodeContents, encodeContents } from './state-snapshot.js'
import { readValue } from './value-reader.js'
import { writeValue } from './value-writer.js'

/** Runs a definition as a `StateMachine`.
 *
 *  Which version runs and which commands exist is decided by entries of the log, never by the code that a node happens to have. A
 *  replica that lacks what an entry needs stops; it does not skip the entry. */
export class TypedMachine implements StateMachine {
  readonly kind = typedKind
  readonly code: MachineCode
  readonly #newNumbering = objectStamps()
  #encoding = Promise.resolve()
  #activation = inactive
  #commandNames = new Set<string>()
  /** The functions of the active version; null before the first activation. */
  #running: MachineVersion | null = null
  #state: unknown = null
  #nowMs = 0
  #keys = new IdempotencyKeys()

  constructor(code: MachineCode) {
    this.code = code
  }

  get activation(): Activation {
    return this.#activation
  }

  /** The live state, for checks that do not change it. */
  get state(): unknown {
    return this.#state
  }

  admit(payload: Uint8Array): void {
    if (looksLikeCommand(payload)) return
    const entry = decodeEntry(payload)
    if (entry.kind !== 'activation') return
    const { version, commands } = entry.to
    const own = this.code.versions.find((each) => each.version === version)
    if (own !== undefined && commands.every((name) => own.commands.has(name))) return
    const message = `the leader does not have version ${version} of the state machine with all of its commands`
    throw new ClustorError('ERR_COMMAND_UNKNOWN', message)
  }

  [stampProposal](payload: Uint8Array): void {
    stampEntry(payload, Date.now())
  }

  apply(batch: CommittedBatch): readonly Uint8Array[] {
    return batch.map((committed) => this.#applyEntry(committed))
  }

  query(request: Uint8Array): Uint8Array {
    const { name, input } = decodeQuery(request)
    if (name === null) return encodeResult(this.#activation)
    const query = this.#running?.queries.get(name)
    if (query === undefined) return this.#unknown('query', name)
    let result: unknown
    try {
      result = query(this.#state, input)
    } catch (error) {
      return encodeRejection(error)
    }
    try {
      return encodeResult(synchronous(result))
    } catch (error) {
      const code = error instanceof RangeError ? 'ERR_TOO_LARGE' : 'ERR_INVALID_RETURN_VALUE'
      return encodeFailure(code, `query ${name}: ${messageOf(error)}`)
    }
  }

  /** Commands wait until the first chunk is yielded, so the whole state is encoded before. */
  async *snapshot({ signal }: SnapshotMoment): AsyncGenerator<Uint8Array, void> {
    const chunks = (await this.encode(signal)).reverse()
    for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) yield chunk
  }

  async *stateDigest({ signal }: SnapshotMoment): AsyncGenerator<Uint8Array, void> {
    yield* await this.encode(signal, copyingSmallValues)
  }

  /** The chunks of a snapshot. No entry may be applied until they are there. */
  encode(
    signal?: AbortSignal,
    adapt = (numbers: ObjectNumbers): ObjectNumbers => numbers,
  ): Promise<Uint8Array[]> {
    const contents = {
      activation: this.#activation,
      nowMs: this.#nowMs,
      keys: this.#keys.records,
      state: this.#state,
    }
    const run = (): Promise<Uint8Array[]> =>
      encodeContents(contents, adapt(this.#newNumbering()), signal)
    // One at a time: the numbers are stored on the objects.
    const encoded = this.#encoding.then(run)
    this.#encoding = encoded.then(noop, noop)
    return encoded
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { activation, nowMs, keys, state } = await decodeContents(chunks)
    this.#use(activation)
    this.#nowMs = nowMs
    this.#keys = new IdempotencyKeys(keys)
    this.#state = state
  }

  #applyEntry(committed: CommittedEntry): Uint8Array {
    let entry: Entry
    try {
      entry = decodeEntry(committed.payload)
    } catch (error) {
      return encodeFailure('ERR_COMMAND_INVALID', messageOf(error))
    }
    this.#nowMs = Math.max(this.#nowMs, timeOf(committed.payload))
    if (entry.kind === 'activation') return this.#activate(entry)
    const { key, tokens } = entry
    if (key === null) return this.#refusal(entry, committed) ?? this.#run(entry, committed)
    const keyed = { key, call: callBytes(tokens), keysMax: this.#activation.keysMax }
    const reply = this.#keys.once(keyed, () => {
      const refusal = this.#refusal(entry, committed)
      return { reply: refusal ?? this.#run(entry, committed), hasRun: refusal === null }
    })
    if (reply !== null) return reply
    const message = `the idempotency key of this call of ${entry.name} was used with a different command or input; use a new key`
    return encodeFailure('ERR_IDEMPOTENCY_KEY_REUSED', message)
  }

  #refusal({ name, fence }: CommandCall, { term }: CommittedEntry): Uint8Array | null {
    if (!this.#commandNames.has(name)) return this.#unknown('command', name)
    if (fence === 0 || fence === term) return null
    const message = `${name} was fenced to term ${fence}, and reached the log in term ${term}; it was not applied`
    return encodeFailure('ERR_FENCED', message)
  }

  #run({ name, input }: CommandCall, committed: CommittedEntry): Uint8Array {
    const command = this.#running?.commands.get(name)
    if (command === undefined) {
      const { version } = this.#activation
      throw new Error(
        `the log holds the command ${name}, which this node's definition of version ${version} lacks; deploy a definition that has it`,
      )
    }
    let result: unknown
    try {
      result = command(this.#state, input, new EntryContext(committed, this.#nowMs))
    } catch (error) {
      // Another replica may have more stack or memory, and would go on where this one has stopped.
      if (isExhaustion(error)) throw error
      return encodeRejection(error)
    }
    try {
      return encodeResult(synchronous(result))
    } catch (error) {
      return encodeFailure('ERR_RESULT_GONE', `${name} was applied, but ${messageOf(error)}`)
    }
  }

  #activate({ from, to }: ActivationChange): Uint8Array {
    const before = this.#activation.version
    if (isSameActivation(from, this.#activation) && to.version >= Math.max(1, before)) {
      this.#use(to)
      if (before === 0) this.#state = initialState(this.#running)
      else this.#migrate(before, to.version)
    }
    return encodeResult(this.#activation)
  }

  #migrate(from: number, to: number): void {
    for (const { version, migrate } of this.code.versions) {
      if (version <= from || version > to) continue
      this.#state = checkedState(migrate(this.#state), `migrate of version ${version}`)
    }
  }

  /** @throws ERR_APPLY_FAULT when this node lacks the version. */
  #use(activation: Activation): void {
    const { version } = activation
    const running = this.code.versions.find((each) => each.version === version) ?? null
    if (running === null && version > 0) {
      const known = this.code.versions.map((each) => each.version).join(', ')
      const remedy =
        version > this.code.newest.version
          ? 'deploy the version that the other nodes run'
          : `add the definition of version ${version} as previous`
      const message = `the partition's data needs version ${version} of its state machine, and this node has ${known}; ${remedy}`
      throw new ClustorError('ERR_APPLY_FAULT', message, { fields: { version } })
    }
    this.#running = running
    this.#activation = activation
    this.#commandNames = new Set(activation.commands)
  }

  #unknown(what: 'command' | 'query', name: string): Uint8Array {
    const { version } = this.#activation
    const message = `the partition runs version ${version} of its state machine without the ${what} ${name}; a new ${what} is available once every replica is running and has it`
    return encodeFailure('ERR_COMMAND_UNKNOWN', message)
  }
}

const noop = (): void => undefined

function synchronous(result: unknown): unknown {
  if (!isThenable(result)) return result
  // Its rejection must not end the process.
  result.then(undefined, noop)
  throw new TypeError('it returned a promise; commands and queries must be synchronous')
}

function checkedState(state: unknown, source: string): unknown {
  if (typeof state === 'object' && state !== null && !isThenable(state)) return state
  throw new TypeError(`${source} returned ${describeValue(state)}; return the state as an object`)
}

/** Partitions must not share a constant that `initial` returns. */
const initialState = (version: MachineVersion | null): unknown =>
  readValue(writeValue([], checkedState(version?.initial(), 'initial'), 'state'), 0, Infinity)

/** In the log, an `initial` that fails stops every replica. @throws ERR_INVALID_ARGUMENT */
export function assertInitialState({ newest }: MachineCode): void {
  try {
    initialState(newest)
  } catch (cause) {
    const message = `the definition's initial state is invalid: ${messageOf(cause)}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { cause })
  }
}

const isExhaustion = (error: unknown): boolean =>
  isError(error) &&
  error.name === 'RangeError' &&
  /^(Maximum call stack size exceeded|Array buffer allocation failed|Out of memory)/.test(
    error.message,
  )

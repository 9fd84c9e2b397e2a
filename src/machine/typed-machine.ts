import type { PackedEntries, PackedResults } from '../apply/packed-batch.js'
import { applyAsPacked, definePackedMethods } from '../apply/packed-methods.js'
import { stampProposal, syncState } from '../apply/state-machine.js'
import type {
  CommittedBatch,
  CommittedEntry,
  MachineContext,
  SnapshotMoment,
  StateMachine,
} from '../apply/state-machine.js'
import { ClustorError, messageOf } from '../base/errors.js'
import { asIndex } from '../base/ids.js'
import type { LogIndex } from '../base/ids.js'
import { ChangeWaiters } from './change-waiters.js'
import { EntryContext } from './command-context.js'
import {
  appendCheck,
  callBytes,
  checkOf,
  decodeEntry,
  decodeQuery,
  looksLikeCommand,
  stampEntry,
  timeOf,
  typedKind,
} from './entries.js'
import type { ActivationChange, CommandCall, CommandEntry, EngineQuery, Entry } from './entries.js'
import { Fingerprint } from './fingerprint.js'
import type { Ledger } from './ledger.js'
import { isSameActivation, versionFor } from './machine-code.js'
import type { Activation, MachineCode, MachineVersion } from './machine-code.js'
import { MachineState } from './machine-state.js'
import { encodeFailure, encodeResult } from './replies.js'
import { runCommand, runQuery } from './run-handler.js'
import type { TimerId } from './timers.js'

/** Runs a definition as a `StateMachine`.
 *
 *  Which version runs and which commands exist is decided by entries of the log, never by the code that a node happens to have. A
 *  replica that lacks what an entry needs stops; it does not skip the entry. */
export class TypedMachine implements StateMachine {
  readonly kind = typedKind
  readonly code: MachineCode
  readonly context: MachineContext | undefined
  readonly state: MachineState
  /** Only of a definition on disk: a replica applies entries earlier to a machine without it. */
  declare readonly durableIndex?: () => LogIndex
  readonly #waiters = { state: new ChangeWaiters(), events: new ChangeWaiters() }
  #commandNames = new Set<string>()
  /** The functions of the active version; null before the first activation. */
  #running: MachineVersion | null = null
  /** The count of the newest check that was applied. */
  #checkedCount = 0

  static {
    definePackedMethods(this.prototype, {
      apply: (machine, entries, results) => machine.#applyPacked(entries, results),
      admit: looksLikeCommand,
    })
  }

  /** @throws ERR_APPLY_FAULT when the data on disk needs another version; as `MachineState`. */
  constructor(code: MachineCode, context?: MachineContext) {
    this.code = code
    this.context = context
    this.state = new MachineState(code, context)
    if (code.newest.openDisk !== null) this.durableIndex = () => asIndex(this.state.savedIndex)
    try {
      this.#resume(this.state.savedIndex)
    } catch (error) {
      this.close()
      throw error
    }
  }

  get ledger(): Ledger {
    return this.state.ledger
  }

  get activation(): Activation {
    return this.ledger.activation
  }

  /** Whether commands have run whose results no entry has recorded. */
  get hasUncheckedResults(): boolean {
    return this.#isChecking && this.#checkedCount !== this.ledger.results.newest.count
  }

  get #isChecking(): boolean {
    return this.activation.storage !== undefined && this.code.checksResults
  }

  admit(payload: Uint8Array): void {
    if (looksLikeCommand(payload)) return
    const entry = decodeEntry(payload, this.activation)
    if (entry.kind !== 'activation') return
    const { version, commands, storage } = entry.to
    const own = this.code.versions.find((each) => each.version === version)
    const isKnown = own !== undefined && own.storage === storage
    if (isKnown && commands.every((name) => own.commands.has(name))) return
    const message = `the leader does not have version ${version} of the state machine with all of its commands`
    throw new ClustorError('ERR_COMMAND_UNKNOWN', message)
  }

  [stampProposal](bytes: Buffer, start: number, end: number, endMax: number): number {
    stampEntry(bytes, Date.now(), start, end)
    if (!this.#isChecking) return end
    return appendCheck(bytes, start, end, endMax, this.ledger.results.newest)
  }

  apply(batch: CommittedBatch): readonly Uint8Array[] {
    return applyAsPacked(batch, (entries, results) => this.#applyPacked(entries, results))
  }

  query(request: Uint8Array): Uint8Array | Promise<Uint8Array> {
    const { name, input } = decodeQuery(request)
    if (name === null) return this.#answerEngine(input as EngineQuery | null)
    const handler = this.#running?.queries.get(name)
    if (handler === undefined) return this.#unknown('query', name)
    return runQuery(this.state, { name, handler, input })
  }

  snapshot({ index, signal }: SnapshotMoment): AsyncIterable<Uint8Array> {
    return this.state.snapshot(index, signal)
  }

  [syncState]({ index }: SnapshotMoment): boolean {
    this.state.sync(index)
    return this.state.isOnDisk
  }

  stateDigest({ signal }: SnapshotMoment): AsyncIterable<Uint8Array> {
    return this.state.digest(signal)
  }

  async restore(chunks: AsyncIterable<Uint8Array>, at?: { readonly index: number }): Promise<void> {
    await this.state.restore(chunks)
    this.#resume(at?.index ?? 0)
  }

  /** Runs the migrations to a version, as part of an entry that is being applied or rehearsed. */
  migrate(to: number, committed: CommittedEntry): void {
    const context = new EntryContext(committed, this.ledger.nowMs, null)
    const scope = { context, fingerprint: new Fingerprint() }
    const from = this.activation.version
    let previous = this.#running
    for (const next of this.code.versions) {
      if (from === 0 ? next.version !== to : next.version <= from || next.version > to) continue
      this.state.enter(next, previous, scope)
      previous = next
    }
  }

  close(): void {
    this.#waiters.state.releaseAll()
    this.#waiters.events.releaseAll()
    this.state.close()
  }

  #resume(index: number): void {
    this.#use(this.activation)
    this.#announce(index)
  }

  #announce(index: number): void {
    this.#waiters.state.set(index)
    this.#waiters.events.set(this.ledger.events.lastIndex)
  }

  #applyPacked(entries: PackedEntries, results: PackedResults): void {
    const lastIndex = entries.indexAt(entries.count - 1) ?? 0
    this.state.batch(lastIndex, () => {
      for (let at = 0; at < entries.count; at++) results.add(this.#applyEntry(entries.at(at)))
    })
    this.#announce(lastIndex)
  }

  #applyEntry(committed: CommittedEntry): Uint8Array {
    let entry: Entry
    try {
      entry = decodeEntry(committed.payload, this.activation)
    } catch (error) {
      return encodeFailure('ERR_COMMAND_INVALID', messageOf(error))
    }
    if (this.#isChecking) this.#check(committed)
    this.ledger.nowMs = Math.max(this.ledger.nowMs, timeOf(committed.payload))
    switch (entry.kind) {
      case 'command':
        return this.#call(entry, committed)
      case 'timer':
        return this.#fire(entry.timer, committed)
      case 'activation':
        return this.#activate(entry, committed)
      case 'check':
        return encodeResult(null)
    }
  }

  #check({ index, payload }: CommittedEntry): void {
    const check = checkOf(payload)
    if (check === null) return
    this.#checkedCount = check.count
    if (!this.ledger.results.contradicts(check)) return
    throw new Error(
      `a command before entry ${index} gave other results on this replica than on the leader that ran it. Either version ${this.activation.version} of the state machine was edited, or it is not deterministic; deploy its original code again, and make the change in a new version`,
    )
  }

  #call(entry: CommandEntry, committed: CommittedEntry): Uint8Array {
    const { key, tokens } = entry
    if (key === null) return this.#refusal(entry, committed) ?? this.#run(entry, committed)
    const keyed = { key, call: callBytes(tokens), keysMax: this.activation.keysMax }
    const reply = this.ledger.keys.once(keyed, () => {
      const refusal = this.#refusal(entry, committed)
      return { reply: refusal ?? this.#run(entry, committed), hasRun: refusal === null }
    })
    if (reply !== null) return reply
    const message = `the idempotency key of this call of ${entry.name} was used with a different command or input; use a new key`
    return encodeFailure('ERR_IDEMPOTENCY_KEY_REUSED', message)
  }

  #fire(timer: TimerId, committed: CommittedEntry): Uint8Array {
    const call = this.ledger.timers.take(timer, this.ledger.nowMs)
    if (call === null) return encodeResult(null)
    return this.#refusal({ ...call, fence: 0 }, committed) ?? this.#run(call, committed)
  }

  #refusal(
    { name, fence }: Pick<CommandCall, 'name' | 'fence'>,
    { term }: CommittedEntry,
  ): Uint8Array | null {
    if (!this.#commandNames.has(name)) return this.#unknown('command', name)
    if (fence === 0 || fence === term) return null
    const message = `${name} was fenced to term ${fence}, and reached the log in term ${term}; it was not applied`
    return encodeFailure('ERR_FENCED', message)
  }

  #run({ name, input }: Pick<CommandCall, 'name' | 'input'>, entry: CommittedEntry): Uint8Array {
    const handler = this.#running?.commands.get(name)
    if (handler !== undefined) return runCommand(this.state, { name, handler, input }, entry)
    throw new Error(
      `the log holds the command ${name}, which this node's definition of version ${this.activation.version} lacks; deploy a definition that has it`,
    )
  }

  #activate({ from, to }: ActivationChange, committed: CommittedEntry): Uint8Array {
    const before = this.activation.version
    if (isSameActivation(from, this.activation) && to.version >= Math.max(1, before)) {
      versionFor(this.code, to)
      if (to.version > before) {
        this.migrate(to.version, committed)
        this.ledger.results.restart()
        this.#checkedCount = this.ledger.results.newest.count
      }
      this.#use(to)
    }
    return encodeResult(this.activation)
  }

  #use(activation: Activation): void {
    this.#running = versionFor(this.code, activation)
    this.#commandNames = new Set(activation.commands)
    this.ledger.activation = activation
  }

  #answerEngine(query: EngineQuery | null): Uint8Array | Promise<Uint8Array> {
    if (query?.kind === 'events') return encodeResult(this.ledger.events.page(query.after))
    if (query?.kind !== 'wait') return encodeResult(this.activation)
    const waiters = query.of === 'events' ? this.#waiters.events : this.#waiters.state
    return waiters.next(query.seen).then(encodeResult)
  }

  #unknown(what: 'command' | 'query', name: string): Uint8Array {
    const { version } = this.activation
    const message = `the partition runs version ${version} of its state machine without the ${what} ${name}; a new ${what} is available once every replica is running and has it`
    return encodeFailure('ERR_COMMAND_UNKNOWN', message)
  }
}

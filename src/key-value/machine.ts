import type { PackedEntries, PackedResults } from '../apply/packed-batch.js'
import { applyAsPacked, defineChunkMethods, definePackedMethods } from '../apply/packed-methods.js'
import { growthOf, reopenable } from '../apply/state-machine.js'
import type {
  CommittedBatch,
  CommittedEntry,
  SnapshotMoment,
  StateMachine,
  StateRoom,
} from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import { assertNever } from '../base/invariant.js'
import { decodeCommand, decodeQuery, encodeAnswer, encodeResult, isPlainPut } from './codec.js'
import type {
  KeyRange,
  KeyValueAnswer,
  KeyValueQuery,
  KeyValueResult,
  KeyValueRow,
} from './codec.js'
import { decodeExtendedCommand, encodeOutcome, isExtended } from './extended-commands.js'
import { decodeExtendedQuery, encodeLeaseInfo, encodePage } from './extended-queries.js'
import type { ExtendedQuery } from './extended-queries.js'
import { detachedHost, trimChanges, usageOf } from './host.js'
import type { KeyValueHost } from './host.js'
import { LeaseExpiry } from './lease-expiry.js'
import { putFits, rowBytes } from './rows.js'
import type { Rows } from './rows.js'
import { readSnapshot, writeSnapshot } from './snapshot.js'
import { Store } from './store.js'
import { growthBytes, runExtended } from './store-commands.js'
import { Views } from './views.js'
import { Watchers } from './watchers.js'

/** The built-in state machine: UTF-8 keys, byte values, and for each value the index of the entry that wrote it last.
 *  Commands and queries are the bytes of codec.ts, extended-commands.ts and extended-queries.ts. Bytes that are no command are refused
 *  before they are proposed; if they stand in the log nevertheless, their outcome is `refused`, on every replica. */
export class KeyValueMachine implements StateMachine {
  /** The name shown as `machine` in the partition's status. */
  readonly kind = 'key-value'
  readonly #store = new Store()
  readonly #views = new Views()
  #host = detachedHost
  readonly #watchers = new Watchers(this.#store, () => this.#host)
  readonly #expiry = new LeaseExpiry(this.#store, () => this.#host)

  static {
    definePackedMethods(this.prototype, {
      apply: (machine, entries, results) => machine.#applyPacked(entries, results),
      admit: (bytes, start, end, { bytesLeft }) =>
        putFits(end - start, bytesLeft) && isPlainPut(bytes, start, end),
    })
    defineChunkMethods(this.prototype, ['snapshot', 'restore'])
  }

  /** True, except for a subclass, which is the program's own machine. */
  get [reopenable](): boolean {
    return this.constructor === KeyValueMachine
  }

  /** How many keys there are. */
  get keyCount(): number {
    return this.#store.rows.count
  }

  /** The estimated memory used by keys, values and leases. */
  get stateBytes(): number {
    return this.#store.rows.bytes + this.#store.leases.bytes
  }

  /** @internal */
  [usageOf](): {
    readonly watchCount: number
    readonly leaseBytes: number
    readonly changeBytes: number
    readonly isWatched: boolean
  } {
    return {
      watchCount: this.#watchers.count,
      leaseBytes: this.#store.leases.bytes,
      changeBytes: this.#store.changes.bytes,
      isWatched: this.#watchers.hasServed,
    }
  }

  /** @internal */
  [trimChanges](): void {
    this.#store.changes.trim(this.#host.changeBytesMax())
  }

  /** Called by the node when the partition starts. Without it, transactions and leases are refused. */
  attach(host: KeyValueHost): void {
    this.#host = host
    this.#expiry.schedule()
  }

  /** @throws ERR_COMMAND_INVALID for what is no command; ERR_STATE_FULL for a write that needs more memory than is left;
   *  ERR_GATE_CLOSED for a transaction or lease that some node could not apply. */
  admit(payload: Uint8Array, { bytesLeft }: StateRoom): void {
    if (isExtended(payload)) {
      this.#admitExtended(payload, bytesLeft)
      return
    }
    const { rows } = this.#store
    const command = decodeCommand(payload)
    if (command === null) throw notACommand(payload)
    if (command.kind === 'delete' || command.value === null) return
    const neededBytes = rowBytes(command.key, command.value)
    // Only what grows the state is refused, so that a value can be replaced by a smaller one.
    if (neededBytes <= bytesLeft) return
    const heldBytes = rowBytes(command.key, rows.find(command.key))
    if (neededBytes > heldBytes) throw stateFull(rows, bytesLeft)
  }

  /** @internal Whatever deletes is below zero, also if it finds nothing. */
  [growthOf](payload: Uint8Array): number {
    const store = this.#store
    if (isExtended(payload)) {
      const command = decodeExtendedCommand(payload)
      if (command === null) return 0
      return command.kind === 'revoke' || command.kind === 'expire'
        ? -1
        : growthBytes(store, command)
    }
    const command = decodeCommand(payload)
    if (command === null) return 0
    const heldBytes = rowBytes(command.key, store.rows.find(command.key))
    if (command.kind === 'delete' || command.value === null) return -Math.max(1, heldBytes)
    return rowBytes(command.key, command.value) - heldBytes
  }

  /** Runs committed commands in order, and returns one encoded result for each. */
  apply(batch: CommittedBatch): readonly Uint8Array[] {
    return applyAsPacked(batch, (entries, results) => this.#applyPacked(entries, results))
  }

  /** Answers an encoded query; bytes that are not a query get an encoded refusal. */
  query(request: Uint8Array): Uint8Array | Promise<Uint8Array> {
    const query = decodeQuery(request)
    if (query !== null) return encodeAnswer(this.answer(query))
    const extended = decodeExtendedQuery(request)
    if (extended !== null) return this.#queryExtended(extended)
    return encodeAnswer({ kind: 'refused', reason: 'invalid key-value query' })
  }

  /** Answers a decoded query from the applied state, without yielding to the event loop. */
  answer(query: KeyValueQuery): KeyValueAnswer {
    switch (query.kind) {
      case 'get':
        return { kind: 'get', row: this.get(query.key) }
      case 'scan':
        return { kind: 'scan', ...this.scan(query.range, query.limit) }
      case 'count':
        return { kind: 'count', count: this.count(query.range) }
      default:
        return assertNever(query)
    }
  }

  /** One key, or null. */
  get(key: string): KeyValueRow | null {
    return this.#store.rows.get(key)
  }

  /** Keys of a range in ascending order, at most `limit` and scanRowsMax rows and scanBytesMax bytes, but at least one. */
  scan(range: KeyRange, limit: number): { rows: readonly KeyValueRow[]; more: boolean } {
    return this.#store.rows.page(range, limit)
  }

  /** How many keys a range holds. It takes logarithmic time. */
  count(range: KeyRange): number {
    return this.#store.rows.countRange(range)
  }

  /** Streams the state as of this call; later writes do not affect the stream. */
  snapshot({ signal }: SnapshotMoment): AsyncIterable<Uint8Array> {
    const store = this.#store
    const mayExtend = store.isExtended || this.#host.gateRefusal() === null
    return writeSnapshot(store.rows.copy(), signal, mayExtend ? store.records() : null)
  }

  /** Without the recent changes: how many of those a replica keeps depends on its options and its last restart. */
  stateDigest({ signal }: SnapshotMoment): AsyncIterable<Uint8Array> {
    return writeSnapshot(this.#store.rows.copy(), signal, this.#store.leaseRecords())
  }

  /** Discards the current state, then loads the snapshot. */
  async restore(chunks: AsyncIterable<Uint8Array>, at?: { readonly index: number }): Promise<void> {
    // The old rows go first: both together may be more than memory holds.
    this.#views.clear()
    this.#watchers.releaseAll()
    const store = this.#store
    store.reset(at?.index)
    await readSnapshot(chunks, store.rows, (record) => store.addRecord(record))
    store.isRestoring = false
    store.rows.tidy()
    this.#expiry.schedule()
  }

  /** Stops the timers, and answers the watches that wait. */
  close(): void {
    this.#expiry.close()
    this.#watchers.releaseAll()
    this.#views.clear()
  }

  #admitExtended(payload: Uint8Array, bytesLeft: number): void {
    const command = decodeExtendedCommand(payload)
    if (command === null) throw notACommand(payload)
    // Only the leader's own clock may end a lease.
    if (command.kind === 'expire' || command.kind === 'checkpoint') {
      if (!this.#expiry.hasProposed(payload)) throw notACommand(payload)
    }
    const refusal = this.#store.isExtended ? null : this.#host.gateRefusal()
    if (refusal !== null) throw refusal
    const neededBytes = growthBytes(this.#store, command)
    if (neededBytes > 0 && neededBytes > bytesLeft) throw stateFull(this.#store.rows, bytesLeft)
  }

  #applyPacked(entries: PackedEntries, results: PackedResults): void {
    const store = this.#store
    const before = store.version
    const firstIndex = entries.indexAt(0)
    if (store.isStartUnknown && firstIndex !== null) {
      this.#watchers.releaseAll()
      store.startAt(firstIndex)
    }
    this[trimChanges]()
    while (results.count < entries.count) {
      store.runPlain(entries, results)
      if (results.count < entries.count) results.add(this.#applyEntry(entries.at(results.count)))
    }
    store.rows.tidy()
    this.#watchers.changed(before)
    this.#expiry.schedule()
  }

  #applyEntry({ index, term, payload }: CommittedEntry): Uint8Array {
    this.#store.version = index
    if (isExtended(payload)) return this.#applyExtended(payload, term)
    const command = decodeCommand(payload)
    return encodeResult(command === null ? refused : this.#store.run(command))
  }

  #applyExtended(payload: Uint8Array, term: number): Uint8Array {
    const command = decodeExtendedCommand(payload)
    if (command === null) return encodeResult(refused)
    this.#store.isExtended = true
    return encodeOutcome(runExtended(this.#store, command, term))
  }

  #queryExtended(query: ExtendedQuery): Uint8Array | Promise<Uint8Array> {
    const store = this.#store
    if (store.isRestoring) throw new ClustorError('ERR_BUSY', 'the store is loading a snapshot')
    // Entries that the machine never sees count too: another replica may know this moment by their index.
    const version = Math.max(store.version, this.#host.appliedIndex())
    switch (query.kind) {
      case 'watch':
        return this.#watchers.poll(query, version)
      case 'page':
        return encodePage(this.#views.page(query, store.rows, version))
      case 'lease':
        return encodeLeaseInfo(this.#expiry.describe(query.name))
      default:
        return assertNever(query)
    }
  }
}

const refused: KeyValueResult = { outcome: 'refused', previousVersion: 0, version: 0 }

const notACommand = (payload: Uint8Array): ClustorError =>
  new ClustorError(
    'ERR_COMMAND_INVALID',
    'invalid payload: this partition runs the key-value store and accepts only its commands',
    { fields: { payloadBytes: payload.length } },
  )

const stateFull = (rows: Rows, bytesLeft: number): ClustorError =>
  new ClustorError(
    'ERR_STATE_FULL',
    `the state takes as much memory as it may: ${rows.count} keys with ${rows.bytes} bytes here; delete some, or raise stateBytesMax`,
    { fields: { keys: rows.count, stateBytes: rows.bytes, bytesLeft } },
  )

import type { MachineContext } from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import { emptyLedger, Ledger } from './ledger.js'
import type { LedgerContents, LedgerHeader } from './ledger.js'
import type { MachineCode, MachineVersion } from './machine-code.js'
import { MemoryStore } from './memory/store.js'
import { checkedState, copyOfState } from './new-state.js'
import { copyingSmallValues, objectStamps } from './object-numbers.js'
import type { ObjectNumbers } from './object-numbers.js'
import { tableNames } from './records.js'
import type { RecordChange } from './records.js'
import { decodeContents, diskFormat, encodeContents, splitFormat } from './state-snapshot.js'
import type { DiskStore, Store, WriteScope } from './storage.js'
import { packTokens, unpackTokens } from './tokens.js'
import { readValue } from './value-reader.js'
import { writeValue } from './value-writer.js'

/** The user's state and the ledger of one replica, in memory or on disk as the active version says. */
export class MachineState {
  readonly memory = new MemoryStore()
  /** Open from the start if any version needs it, and empty until that version is active. */
  readonly #disk: DiskStore | null
  readonly #newNumbering = objectStamps()
  #encoding = Promise.resolve()
  #ledger = this.#ledgerOf(emptyLedger)
  #savedIndex = 0

  /** @throws ERR_SNAPSHOT_CORRUPT for a damaged database; what the driver throws. */
  constructor({ newest }: MachineCode, context: MachineContext | undefined) {
    if (newest.openDisk !== null && context === undefined) {
      const message = 'a machine on SQLite needs a directory; call its definition with the context'
      throw new ClustorError('ERR_INVALID_ARGUMENT', message)
    }
    this.#disk = newest.openDisk?.(context?.directory ?? '') ?? null
    try {
      this.#load()
    } catch (error) {
      this.close()
      throw error
    }
  }

  get ledger(): Ledger {
    return this.#ledger
  }

  get store(): Store {
    return this.#activeDisk ?? this.memory
  }

  get isOnDisk(): boolean {
    return this.#activeDisk !== null
  }

  /** The last entry that the disk has. */
  get savedIndex(): number {
    return this.#savedIndex
  }

  get #activeDisk(): DiskStore | null {
    return this.#ledger.activation.storage === 'sqlite' ? this.#disk : null
  }

  /** Applies entries as one transaction of the disk. After a throw the ledger is ahead of the disk, and must not be used. */
  batch(lastIndex: number, apply: () => void): void {
    try {
      this.#activeDisk?.begin()
      apply()
      this.#activeDisk?.commit(this.#headerAt(lastIndex))
      if (this.isOnDisk) this.#savedIndex = lastIndex
    } catch (error) {
      this.#disk?.rollback()
      throw error
    }
  }

  /** Makes the state of a version: from `previous`, or without one from nothing. Within `batch`. */
  enter(next: MachineVersion, previous: MachineVersion | null, scope: WriteScope): void {
    if (next.storage === 'sqlite') {
      this.#enterDisk(next, previous, scope)
    } else if (previous === null) {
      this.memory.state = copyOfState(next.initial(), 'initial')
    } else {
      const state = next.migrate(this.memory.state)
      const check = next.storage === undefined ? checkedState : copyOfState
      this.memory.state = check(state, `migrate of version ${next.version}`)
    }
  }

  /** Runs migrations of a state on disk, and takes them back. */
  tentatively(migrate: () => void): void {
    this.#disk?.begin()
    try {
      migrate()
    } finally {
      this.#disk?.rollback()
    }
  }

  /** Makes a state on disk durable as of an entry, which may be later than the last command. */
  sync(index: number): void {
    this.#activeDisk?.sync(this.#headerAt(index))
    if (this.isOnDisk) this.#savedIndex = index
  }

  /** No entry may be applied until the first chunk is there. */
  async *snapshot(index: number, signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const disk = this.#activeDisk
    if (disk === null) {
      const chunks = (await this.encode(signal)).reverse()
      for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) yield chunk
      return
    }
    this.sync(index)
    let isFirst = true
    for await (const chunk of disk.copy(signal)) {
      yield isFirst ? Uint8Array.of(diskFormat) : chunk
      isFirst = false
    }
  }

  /** No entry may be applied until the first chunk is there. */
  async *digest(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const inMemory = await this.encode(signal, copyingSmallValues)
    if (this.#activeDisk !== null) yield* this.#activeDisk.digest(signal)
    yield* inMemory
  }

  /** The ledger and the state in memory, as chunks. No entry may be applied until they are there. */
  encode(
    signal?: AbortSignal,
    adapt = (numbers: ObjectNumbers): ObjectNumbers => numbers,
  ): Promise<Uint8Array[]> {
    const contents = { ...this.#ledger.contents, state: this.memory.state }
    const run = (): Promise<Uint8Array[]> =>
      encodeContents(contents, adapt(this.#newNumbering()), signal)
    // One at a time: the numbers are stored on the objects.
    const encoded = this.#encoding.then(run)
    this.#encoding = encoded.then(noop, noop)
    return encoded
  }

  /** Without any bytes, the state becomes that of a new partition. */
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { format, rest } = await splitFormat(chunks)
    if (format !== null && format !== diskFormat) {
      const { state, ...contents } = await decodeContents(format, rest)
      if (this.isOnDisk) await this.#disk?.replace([])
      this.#ledger = this.#ledgerOf(contents)
      this.memory.state = state
      this.#savedIndex = 0
    } else if (this.#disk === null) {
      const message =
        "the partition's data is in SQLite, and this node's state machine has no such storage; deploy the version that the other nodes run"
      throw new ClustorError('ERR_APPLY_FAULT', message)
    } else {
      await this.#disk.replace(rest)
      this.#load()
    }
  }

  close(): void {
    this.#disk?.close()
  }

  #enterDisk(next: MachineVersion, previous: MachineVersion | null, scope: WriteScope): void {
    const disk = this.#disk
    if (disk === null) throw new TypeError(`version ${next.version} has no database`)
    if (previous?.storage === 'sqlite') {
      disk.write((database) => next.migrate(database, database), scope)
      return
    }
    disk.begin()
    disk.write((database) => next.initial(database), scope)
    if (previous !== null)
      disk.write((database) => next.migrate(this.memory.state, database), scope)
    this.memory.state = null
    const { contents } = this.#ledger
    for (const table of tableNames) {
      for (const [key, record] of contents[table] ?? []) disk.save({ table, key, record })
    }
  }

  #load(): void {
    const saved = this.#disk?.load() ?? null
    const { index, ...header } =
      saved === null
        ? { ...emptyLedger, index: 0 }
        : (readValue(unpackTokens(saved.header), 0, Infinity) as LedgerHeader & { index: number })
    const table = (): Map<string, string> => new Map()
    const tables = { keys: table(), timers: table(), events: table() }
    for (const { table, key, record } of saved?.records ?? []) tables[table].set(key, record ?? '')
    this.#ledger = this.#ledgerOf({ ...header, ...tables })
    this.memory.state = null
    this.#savedIndex = index
  }

  #ledgerOf(contents: LedgerContents): Ledger {
    return new Ledger(contents, (change: RecordChange) => this.#activeDisk?.save(change))
  }

  #headerAt(index: number): Uint8Array {
    return packTokens(writeValue([], { ...this.#ledger.header, index }, 'header'))
  }
}

const noop = (): void => undefined

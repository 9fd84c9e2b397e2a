/** Replays runs of recorded calls with one native call each (native/sqlite/replayer.h). Entries with a statement that JavaScript has
 *  not replayed yet are left to `replayCall`, which checks that statement. */
import type { PackedEntries, PackedResults } from '../../apply/packed-batch.js'
import { viewOf } from '../../base/bytes.js'
import { cursorFields as at, replayedFields } from '../../native/sqlite.js'
import { decodeEffects } from './recorded-entry.js'
import type { RecordedCall } from './recorded-entry.js'
import type { StatementTable } from './statement-table.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { StorageFault } from '../../machine/storage/storage.js'
import { applyEffects } from './replay.js'
import { StatementContext } from './write-recorder.js'

/** Bounds the memory for statements that only JavaScript replays. */
const excludedCountMax = 1_000

export class NativeReplay {
  /** How many calls it has replayed. */
  callCount = 0
  readonly #machine: MachineParts
  readonly #cursor = new Float64Array(Object.keys(at).length)
  #replayed = new Uint32Array(0)
  /** What the numbers of the learned statements refer to. */
  #numbering: { readonly table: StatementTable; readonly resetCount: number } | null = null
  /** The texts of statements that have had another outcome natively. */
  readonly #excluded = new Set<string>()
  /** The last entry whose native replay has failed. */
  #failedIndex = 0

  constructor(machine: MachineParts) {
    this.#machine = machine
  }

  /** Call it when JavaScript has replayed a call. */
  learn({ writes }: RecordedCall): void {
    const { disk, metadata } = this.#machine.state
    if (!this.#keepNumbering()) return
    for (const { statement, isPortable } of writes) {
      if (typeof statement !== 'number' || !isPortable) continue
      const sql = metadata.statements.decode(statement)
      if (!this.#excluded.has(sql)) disk.replayer?.learn(statement, sql)
    }
  }

  /** Applies as many of the next entries as it can, within the caller's batch. @throws StorageFault, after which to repeat that. */
  apply(entries: PackedEntries, results: PackedResults): void {
    const { disk, metadata } = this.#machine.state
    const { replayer } = disk
    const start = results.count
    const mayRun = replayer !== null && (entries.indexAt(start) ?? 0) > this.#failedIndex
    if (!mayRun || this.#machine.checks.isDisputed || !this.#keepNumbering()) return
    const cursor = this.#cursor
    cursor[at.position] = start
    cursor[at.lastIndex] = metadata.database.lastIndex
    cursor[at.nowMs] = metadata.nowMs
    if (this.#replayed.length < replayedFields * entries.count)
      this.#replayed = new Uint32Array(2 * replayedFields * entries.count)
    const scope = { context: new CursorContext(entries, cursor), rules: metadata.rules }
    if (!replayer.run({ entries, cursor, replayed: this.#replayed }, scope)) this.#fail(entries)
    const end = cursor[at.position] ?? start
    if (end === start) return
    metadata.database.lastIndex = cursor[at.lastIndex] ?? 0
    metadata.nowMs = cursor[at.nowMs] ?? 0
    for (let position = start; position < end; position++) this.#finish(entries, position, results)
    this.callCount += end - start
    this.#machine.noteChange()
  }

  /** Does what `SqlApplier` does besides the writes. */
  #finish(entries: PackedEntries, position: number, results: PackedResults): void {
    const { state, checks } = this.#machine
    const replayed = this.#replayed
    const first = replayedFields * position
    const reply = viewOf(entries.bytes, replayed[first] ?? 0, replayed[first + 1] ?? 0)
    const effectsStart = replayed[first + 2] ?? 0
    const effectsEnd = replayed[first + 3] ?? 0
    const hasWrites = replayed[first + 4] !== 0
    if (effectsEnd > effectsStart)
      applyEffects(state, decodeEffects(viewOf(entries.bytes, effectsStart, effectsEnd)), reply)
    state.metadata.database.isUsed ||= hasWrites || effectsEnd > effectsStart
    if (hasWrites) checks.noteReplay(entries.indexAt(position) ?? 0)
    results.add(reply)
  }

  #fail(entries: PackedEntries): never {
    const { disk, metadata } = this.#machine.state
    if (this.#excluded.size >= excludedCountMax) this.#excluded.clear()
    this.#excluded.add(metadata.statements.decode(this.#cursor[at.statement] ?? 0))
    this.#failedIndex = entries.indexAt(entries.count - 1) ?? 0
    disk.replayer?.forget()
    throw new StorageFault('needs-javascript', 'a write had another outcome in the native replay')
  }

  /** Forgets the learned statements if their numbers may have other texts by now. @returns false if it has. */
  #keepNumbering(): boolean {
    const { disk, metadata } = this.#machine.state
    const table = metadata.statements
    if (this.#numbering?.table === table && this.#numbering.resetCount === table.resetCount)
      return true
    this.#numbering = { table, resetCount: table.resetCount }
    disk.replayer?.forget()
    return false
  }
}

/** The time and the random values of the write at which the cursor is. */
class CursorContext {
  readonly #entries: PackedEntries
  readonly #cursor: Float64Array
  #source: { readonly statement: number; readonly context: StatementContext } | null = null

  constructor(entries: PackedEntries, cursor: Float64Array) {
    this.#entries = entries
    this.#cursor = cursor
  }

  get now(): number {
    return this.#cursor[at.nowMs] ?? 0
  }

  get statement(): number {
    return this.#cursor[at.writeCount] ?? 0
  }

  random(): number {
    const { statement } = this
    if (this.#source?.statement !== statement) {
      const { payload } = this.#entries.at(this.#cursor[at.position] ?? 0)
      this.#source = { statement, context: new StatementContext(payload, this.now) }
      this.#source.context.select(this.#cursor[at.write] ?? 0)
    }
    return this.#source.context.random()
  }
}

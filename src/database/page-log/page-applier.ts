import type { PackedEntries, PackedResults } from '../../apply/packed-batch.js'
import { ApplyPaused } from '../../apply/packed-methods.js'
import { messageOf } from '../../base/errors.js'
import { encodeResult } from '../../machine/codec/replies.js'
import { callFormat } from '../../machine/entries/entries.js'
import type { MachineMetadata } from '../../machine/metadata/machine-metadata.js'
import type { MachineParts } from '../../machine/state/machine-parts.js'
import { diskFormat } from '../../machine/state/state-snapshot.js'
import type { LogPosition } from '../../machine/storage/storage.js'
import type { IncomingDatabase } from '../../sqlite/page-log/incoming-database.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import { changeFlags } from '../../sqlite/page-log/page-writer.js'
import { sqliteStoreOf } from '../../sqlite/store.js'
import { staleBaseReply } from '../statements/calls.js'
import { callHeadBytes, decodePart, replyEndOf } from './entries.js'
import type { Part } from './entries.js'
import { StoredEvents, StoredTimers } from './stored-feeds.js'

interface StoredFeeds {
  readonly metadata: MachineMetadata
  readonly timers: StoredTimers
  readonly events: StoredEvents
}

const noReply = encodeResult(null)
/** `PackedResults` keeps a longer reply without copying it. */
const copiedBytesMax = 1024

/** Applies the groups of a log that carries pages (src/apply/groups.ts). No SQL runs here. */
export class PageApplier {
  readonly #machine: MachineParts
  readonly #onWrite: (id: number, hasTakenEffect: boolean) => void
  #stored: StoredFeeds | null = null
  #incoming: IncomingDatabase | null = null

  constructor(machine: MachineParts, onWrite: (id: number, hasTakenEffect: boolean) => void) {
    this.#machine = machine
    this.#onWrite = onWrite
  }

  /** Null while the log carries statements. */
  get stored(): StoredFeeds | null {
    const { metadata, state } = this.#machine
    if (metadata.database.logsPages !== true) return null
    if (this.#stored?.metadata === metadata) return this.#stored
    const store = sqliteStoreOf(state)
    this.#stored = { metadata, timers: new StoredTimers(store), events: new StoredEvents(store) }
    return this.#stored
  }

  /** See DatabasePart.applyPages. It takes a group's calls with its last parts, or one earlier part. */
  apply(entries: PackedEntries, results: PackedResults): boolean {
    const first = results.count
    let end = first
    while (end < entries.count && entries.bytes[entries.ranges[2 * end] ?? 0] === callFormat) end++
    const callCount = end - first
    const parts = partsAt(entries, end, { toLast: callCount > 0 })
    if (parts.length === 0) return this.#refuseOther(results)
    this.#machine.state.refresh()
    const index = entries.indexAt(end + parts.length - 1) ?? 0
    const hasTakenEffect = this.#applyParts(parts, callCount, index)
    for (let at = first; at < end; at++)
      results.add(hasTakenEffect ? replyAt(entries, at) : staleBaseReply())
    parts.forEach(() => results.add(noReply))
    return true
  }

  close(): void {
    this.#incoming?.close()
    this.#incoming = null
  }

  /** Any other entry was appended by a leader that has not run it. */
  #refuseOther(results: PackedResults): boolean {
    const { state } = this.#machine
    if (!sqliteStoreOf(state).file.logsPages) return false
    results.add(staleBaseReply())
    return true
  }

  /** @returns whether they have completed a write. */
  #applyParts(parts: readonly Part[], callCount: number, index: number): boolean {
    const { metadata, state } = this.#machine
    const last = parts.at(-1) as Part
    const isDue =
      last.base === metadata.database.lastIndex &&
      (last.switchesTo === 'pages') !== (metadata.database.logsPages === true) &&
      // Sessions have skipped a call against the leader's forecast.
      (!last.isLast || last.callCount === callCount)
    if (!isDue) {
      sqliteStoreOf(state).file.pageLog?.report('write-abandoned')
      this.#onWrite(last.id, false)
      return false
    }
    try {
      const log = this.#logFor(parts[0] as Part)
      if (last.hasPages)
        for (const { id, piece, isFirst } of parts) log.receive(id, piece, { isFirst, index })
      if (!last.isLast) return false
      this.#commit(log, last, { index, base: index, nowMs: Math.max(metadata.nowMs, last.nowMs) })
    } catch (error) {
      sqliteStoreOf(state).callerError(error)
      sqliteStoreOf(state).freeSpace()
      throw error
    }
    this.#onWrite(last.id, true)
    return true
  }

  #logFor({ switchesTo, isFirst, pageBytes }: Part): PageLog {
    const { file } = sqliteStoreOf(this.#machine.state)
    if (isFirst) this.close()
    if (isFirst && switchesTo === 'pages' && file.pageLog?.pageBytes !== pageBytes)
      this.#incoming = file.openIncoming()
    return this.#incoming?.log ?? file.openPageLog
  }

  #commit(log: PageLog, part: Part, position: LogPosition): void {
    const { state } = this.#machine
    const store = sqliteStoreOf(state)
    const has = (flag: number): boolean => (part.flags & flag) !== 0
    if (part.switchesTo !== undefined) state.openTrial?.abort()
    if (has(changeFlags.schema) && !log.isOwn(part.id)) log.forgetSchema()
    log.commit(part, part.switchesTo === 'statements' ? null : position)
    if (log === this.#incoming?.log) throw new ApplyPaused(this.#install(this.#incoming))
    store.notePages({ hasChangedSchema: has(changeFlags.schema) })
    if (part.switchesTo !== undefined) reconnect(store.file)
    state.notePages(position, { hasChangedHeader: has(changeFlags.header) })
    if (has(changeFlags.timers)) this.#stored?.timers.invalidate()
    if (has(changeFlags.events)) this.#stored?.events.invalidate()
    if (part.hasPages) this.#machine.noteChange()
    // A replica that needs statements can only be filled from a later state.
    if (part.switchesTo === 'statements') this.#machine.checks.unrepeatableIndex = position.index
  }

  /** The last part is applied again afterwards, and then has no effect. */
  async #install(incoming: IncomingDatabase): Promise<void> {
    async function* snapshot(): AsyncGenerator<Uint8Array, void> {
      yield Uint8Array.of(diskFormat)
      yield* incoming.chunks()
    }
    try {
      await this.#machine.state.restore(snapshot())
      this.#machine.noteChange()
    } finally {
      this.close()
    }
  }
}

/** The write cannot be repeated, so a failure stops the replica. */
function reconnect(file: { reconnect(): void }): void {
  try {
    file.reconnect()
  } catch (cause) {
    throw new Error(
      `its database could not be opened again after its log was switched: ${messageOf(cause)}`,
      { cause },
    )
  }
}

function partsAt(
  entries: PackedEntries,
  start: number,
  { toLast }: { readonly toLast: boolean },
): Part[] {
  const parts: Part[] = []
  for (let at = start; at < entries.count; at++) {
    const part = decodePart(entries.at(at).payload)
    if (part !== null) parts.push(part)
    if (part === null || part.isLast || !toLast) break
  }
  return parts
}

function replyAt({ bytes, ranges }: PackedEntries, position: number): Uint8Array {
  const start = ranges[2 * position] ?? 0
  const reply = bytes.subarray(start + callHeadBytes, replyEndOf(bytes, start))
  return reply.length > copiedBytesMax ? Buffer.from(reply) : reply
}

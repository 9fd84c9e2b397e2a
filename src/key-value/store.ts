import type { PackedEntries, PackedResults } from '../apply/packed-batch.js'
import { isPosition } from '../base/values.js'
import { ChangeLog } from './change-log.js'
import { isKey } from './codec.js'
import type { KeyValueCommand, KeyValueResult } from './codec.js'
import { decodeList, isLeaseName } from './extended-commands.js'
import type { LeaseName } from './extended-commands.js'
import { decodeChange } from './extended-queries.js'
import { Leases } from './leases.js'
import { Rows } from './rows.js'
import type { RowInfo } from './rows.js'

/** How much of the recent changes a snapshot holds, so that a watch can go on at a replica that starts from it. */
const snapshotChangeBytesMax = 1024 * 1024
/** Items of one snapshot record: about a millisecond of work. */
const recordItemsMax = 2_000

const recordTags = { head: 0, leases: 1, owners: 2, changes: 3 } as const

/** The replicated state of a key-value machine. Every write goes through `put`, `delete` or `runPlain`, which keep its parts in step. */
export class Store {
  readonly rows = new Rows()
  leases = new Leases()
  changes = new ChangeLog(0)
  /** The index of the entry that is being applied, or was applied last. */
  version = 0
  /** Whether the log has held a command behind the gate, which shows that every replica knows them. */
  isExtended = false
  /** From `reset` until a snapshot has been read whole. */
  isRestoring = false
  /** After a snapshot that came without its index and without changes: only the next entry tells what `changes` lacks. */
  isStartUnknown = false

  /** Runs the entries that have no result yet in the addon, up to the first that it leaves to `run` or `runExtended`. */
  runPlain(entries: PackedEntries, results: PackedResults): void {
    while (this.rows.applyPlain(entries, results, this.changes.openChunk)) this.changes.beginChunk()
    this.version = entries.indexAt(results.count - 1) ?? this.version
  }

  run(command: KeyValueCommand): KeyValueResult {
    const previous = this.rows.find(command.key)
    const previousVersion = previous?.version ?? 0
    if (command.kind === 'compare-and-set' && command.expectedVersion !== previousVersion) {
      return { outcome: 'version-differs', previousVersion, version: previousVersion }
    }
    if (command.kind === 'delete' || command.value === null) {
      this.delete(command.key, previous)
      return { outcome: 'done', previousVersion, version: 0 }
    }
    this.put(command.key, command.value, previous)
    return { outcome: 'done', previousVersion, version: this.version }
  }

  /** Sets a key, which loses its TTL or lease. @param previous what `rows.find` says of the key. */
  put(key: string, value: Uint8Array, previous: RowInfo | undefined): void {
    const { version } = this
    if (previous !== undefined && this.leases.records.size > 0) this.leases.detach(key)
    this.rows.set(key, value, version)
    this.changes.add(key, version, value)
  }

  /** @param previous what `rows.find` says of the key. */
  delete(key: string, previous: RowInfo | undefined): void {
    if (previous === undefined) return
    if (this.leases.records.size > 0) this.leases.detach(key)
    this.rows.delete(key)
    this.changes.add(key, this.version, null)
  }

  /** Grants or renews a lease, or the TTL of a key that exists. */
  setLease(name: LeaseName, ttlMs: number, renewed: number, checkpoints?: number): void {
    this.leases.set(name, ttlMs, renewed, checkpoints)
    if (typeof name === 'string') this.rows.markLeased(name)
  }

  /** Makes a key that exists end with a shared lease. */
  attach(key: string, id: number): void {
    this.leases.attach(key, id)
    this.rows.markLeased(key)
  }

  /** Empties the store for the snapshot at an index. */
  reset(knownIndex: number | undefined): void {
    const index = knownIndex ?? 0
    this.isStartUnknown = knownIndex === undefined
    this.rows.clear()
    this.leases = new Leases()
    this.changes = new ChangeLog(index)
    this.version = index
    this.isExtended = false
    this.isRestoring = true
  }

  /** Declares the changes before this entry compacted, so that a watch fails instead of missing them. */
  startAt(index: number): void {
    this.changes = new ChangeLog(index - 1)
    this.isStartUnknown = false
  }

  /** Everything but the rows, as it is at the time of the call. */
  records(): Iterable<readonly unknown[]> {
    const { compactedVersion, changes } = this.changes.newest(snapshotChangeBytesMax)
    const head = [recordTags.head, this.isExtended, this.leases.checkpoints, compactedVersion]
    const leases = this.leaseRecords()
    return (function* () {
      yield head
      yield* leases
      yield* recordsOf(recordTags.changes, changes, (change) => change)
    })()
  }

  /** The leases and their keys, as they are at the time of the call. */
  leaseRecords(): Iterable<readonly unknown[]> {
    const leases = [...this.leases.records.values()]
    const [keys, ids] = [[...this.leases.owners.keys()], [...this.leases.owners.values()]]
    return (function* () {
      yield* recordsOf(recordTags.leases, leases, (lease) => [
        lease.name,
        lease.ttlMs,
        lease.renewed,
        lease.checkpoints,
      ])
      yield* recordsOf(recordTags.owners, keys, (key, at) => [key, ids[at]])
    })()
  }

  /** Takes back one of `records`. @returns false when it is none. */
  addRecord([tag, first, checkpoints, compactedVersion]: readonly unknown[]): boolean {
    switch (tag) {
      case recordTags.head:
        if (!isPosition(checkpoints) || !isPosition(compactedVersion)) return false
        this.isExtended = first === true
        this.isStartUnknown = false
        this.leases.noteCheckpoints(checkpoints)
        this.changes = new ChangeLog(compactedVersion)
        return true
      case recordTags.leases:
        return decodeList(first, (fields) => this.#addLease(fields)) !== null
      case recordTags.owners:
        return decodeList(first, (fields) => this.#addOwner(fields)) !== null
      case recordTags.changes: {
        const changes = decodeList(first, decodeChange)
        for (const [key, version, value] of changes ?? []) {
          this.changes.add(key, version, value)
        }
        return changes !== null
      }
      default:
        return false
    }
  }

  #addLease([name, ttlMs, renewed, checkpoints]: readonly unknown[]): true | null {
    if (!isLeaseName(name) || !isPosition(ttlMs)) return null
    if (!isPosition(renewed) || !isPosition(checkpoints)) return null
    this.setLease(name, ttlMs, renewed, checkpoints)
    return true
  }

  #addOwner([key, id]: readonly unknown[]): true | null {
    if (!isKey(key) || !isPosition(id) || !this.leases.records.has(id)) return null
    this.attach(key, id)
    return true
  }
}

function* recordsOf<Item>(
  tag: number,
  items: readonly Item[],
  fieldsOf: (item: Item, at: number) => readonly unknown[],
): Generator<readonly unknown[], void> {
  for (let start = 0; start < items.length; start += recordItemsMax) {
    const part = items.slice(start, start + recordItemsMax)
    yield [tag, part.map((item, at) => fieldsOf(item, start + at))]
  }
}

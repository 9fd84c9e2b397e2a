/** The committed timers and events of a database whose log carries pages. */
import { ClustorError, messageOf } from '../../base/errors.js'
import { pageOfEvents } from '../../machine/metadata/event-log.js'
import type { EventFeed, EventPage } from '../../machine/metadata/event-log.js'
import type { TimerId, TimerSchedule } from '../../machine/metadata/timers.js'
import type { DriverStatement } from '../../sqlite/driver/compiled-statement.js'
import type { SqliteStore } from '../../sqlite/store.js'
import { selectTimerTotals, timerTotalsIn } from './engine-tables.js'

type Row = Record<string, unknown>

/** Names its index, so that the user's statistics cannot choose another plan. */
const timersInOrder = '_clustor_timers INDEXED BY _clustor_timers_due ORDER BY due, serial'

/** Reads one number again after it may have changed. While the database cannot be read, the last one stands. */
class StoredNumber {
  readonly #read: () => unknown
  #value: number
  #isStale = true

  constructor(initial: number, read: () => unknown) {
    this.#value = initial
    this.#read = read
  }

  get value(): number {
    if (!this.#isStale) return this.#value
    try {
      this.#value = Number(this.#read())
      this.#isStale = false
    } catch {
      // A failed read keeps the previous value. The SQLite store has recorded the storage fault,
      // and reports it at its next inspection or call.
    }
    return this.#value
  }

  invalidate(): void {
    this.#isStale = true
  }
}

export class StoredTimers implements TimerSchedule {
  readonly #store: SqliteStore
  readonly #nextDueMs: StoredNumber
  readonly #count: StoredNumber

  constructor(store: SqliteStore) {
    const firstDue = `SELECT due FROM ${timersInOrder} LIMIT 1`
    this.#store = store
    this.#nextDueMs = new StoredNumber(Infinity, () => rowOf(store, firstDue)?.['due'] ?? Infinity)
    this.#count = new StoredNumber(0, () => timerTotalsIn(rowOf(store, selectTimerTotals)).count)
  }

  get count(): number {
    return this.#count.value
  }

  get nextDueMs(): number {
    return this.#nextDueMs.value
  }

  due(nowMs: number, countMax: number, commands?: ReadonlyMap<string, unknown>): TimerId[] {
    const sql = `SELECT key, due, serial, command FROM ${timersInOrder}`
    return read(this.#store, sql, (statement) => {
      const due: TimerId[] = []
      for (const row of statement.iterate() as Iterable<Row>) {
        if (due.length === countMax || Number(row['due']) > nowMs) break
        const command = textOf(row['command'])
        if (commands?.has(command) !== false)
          due.push({ key: textOf(row['key']), serial: Number(row['serial']), command })
      }
      return due
    })
  }

  dueMsOf({ key }: TimerId): number {
    const sql = 'SELECT due FROM _clustor_timers WHERE key = ?'
    return Number(rowOf(this.#store, sql, Buffer.from(key))?.['due'])
  }

  invalidate(): void {
    this.#nextDueMs.invalidate()
    this.#count.invalidate()
  }
}

export class StoredEvents implements EventFeed {
  readonly #store: SqliteStore
  readonly #lastIndex: StoredNumber

  constructor(store: SqliteStore) {
    const last = 'SELECT max(id) AS id FROM _clustor_events'
    this.#store = store
    this.#lastIndex = new StoredNumber(0, () => rowOf(store, last)?.['id'] ?? 0)
  }

  get lastIndex(): number {
    return this.#lastIndex.value
  }

  page(wanted: number | null): EventPage {
    const store = this.#store
    const range =
      'SELECT (SELECT min(id) FROM _clustor_events) AS first, (SELECT max(id) FROM _clustor_events) AS last'
    const { first, last } = rowOf(store, range) ?? {}
    const retained = { droppedIndex: Number(first ?? 1) - 1, lastIndex: Number(last ?? 0) }
    return pageOfEvents(wanted, retained, (id) => {
      const row = rowOf(store, 'SELECT value FROM _clustor_events WHERE id = ?', id)
      return row && Buffer.from(row['value'] as Uint8Array)
    })
  }

  invalidate(): void {
    this.#lastIndex.invalidate()
  }
}

const textOf = (bytes: unknown): string => Buffer.from(bytes as Uint8Array).toString()

const rowOf = (store: SqliteStore, sql: string, ...values: unknown[]): Row | undefined =>
  read(store, sql, (statement) => statement.get(...values) as Row | undefined)

/** @throws ERR_UNAVAILABLE */
function read<Value>(
  store: SqliteStore,
  sql: string,
  use: (statement: DriverStatement) => Value,
): Value {
  try {
    return store.readOwn(sql, use)
  } catch (cause) {
    const message = `this replica cannot read its timers and events: ${messageOf(cause)}`
    throw new ClustorError('ERR_UNAVAILABLE', message, { cause })
  }
}

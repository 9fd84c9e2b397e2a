import { setImmediate as nextTurn } from 'node:timers/promises'

import type {
  CommittedBatch,
  SnapshotMoment,
  StateMachine,
  StateRoom,
} from '../apply/state-machine.js'
import { ClustorError } from '../base/errors.js'
import { assertNever } from '../base/invariant.js'
import {
  decodeCommand,
  decodeQuery,
  encodeAnswer,
  encodeResult,
  isPlainPut,
  scanBytesMax,
  scanRowsMax,
} from './codec.js'
import type {
  KeyRange,
  KeyValueAnswer,
  KeyValueCommand,
  KeyValueQuery,
  KeyValueResult,
  KeyValueRow,
} from './codec.js'
import { Rows, rowBytes } from './rows.js'
import { readSnapshot, writeSnapshot } from './snapshot.js'

/** Rows that are counted in one turn of the event loop: about a millisecond. */
const countedRowsMax = 20_000

/** The built-in state machine: UTF-8 keys, byte values, and for each value the index of the entry that wrote it last.
 *  Commands and queries are the bytes of codec.ts. Bytes that are no command are refused before they are proposed; if they
 *  stand in the log nevertheless, their outcome is `refused`, on every replica. */
export class KeyValueMachine implements StateMachine {
  readonly kind = 'key-value'
  #rows = new Rows()

  /** How many keys there are. */
  get keyCount(): number {
    return this.#rows.count
  }

  get stateBytes(): number {
    return this.#rows.bytes
  }

  /** @throws ERR_COMMAND_INVALID for what is no command; ERR_STATE_FULL for a write that needs more memory than is left. */
  admit(payload: Uint8Array, { bytesLeft }: StateRoom): void {
    if (rowBytes('', payload) <= bytesLeft && isPlainPut(payload)) return
    const command = decodeCommand(payload)
    if (command === null) throw notACommand(payload)
    if (command.kind === 'delete' || command.value === null) return
    const neededBytes = rowBytes(command.key, command.value)
    // Only what grows the state is refused, so that a value can be replaced by a smaller one.
    if (neededBytes <= bytesLeft) return
    const heldBytes = rowBytes(command.key, this.#rows.find(command.key)?.value)
    if (neededBytes > heldBytes) throw stateFull(this.#rows, bytesLeft)
  }

  apply(batch: CommittedBatch): readonly Uint8Array[] {
    return batch.map(({ index, payload }) => {
      const command = decodeCommand(payload)
      return encodeResult(command === null ? refused : this.#run(command, index))
    })
  }

  query(request: Uint8Array): Uint8Array | Promise<Uint8Array> {
    const query = decodeQuery(request)
    if (query === null) {
      return encodeAnswer({ kind: 'refused', reason: 'the bytes are no key-value query' })
    }
    if (query.kind === 'count') return countInPages(this.#rows, query.range)
    return encodeAnswer(this.answer(query))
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
    return this.#rows.get(key)
  }

  /** Keys of a range in ascending order, at most `limit` and scanRowsMax rows and scanBytesMax bytes, but at least one. */
  scan(range: KeyRange, limit: number): { rows: readonly KeyValueRow[]; more: boolean } {
    const rows: KeyValueRow[] = []
    const rowsMax = Math.min(limit, scanRowsMax)
    let bytes = 0
    let more = false
    this.#rows.visit(range, (row) => {
      bytes += row.key.length + row.value.length
      more = rows.length >= rowsMax || (rows.length > 0 && bytes > scanBytesMax)
      if (!more) rows.push(row)
      return !more
    })
    return { rows, more }
  }

  /** How many keys a range holds. Takes a twentieth of a second for a million of them; `query` lets others in between. */
  count(range: KeyRange): number {
    return this.#rows.countPage(range, Infinity).count
  }

  snapshot({ signal }: SnapshotMoment): AsyncIterable<Uint8Array> {
    return writeSnapshot(this.#rows.copy(), signal)
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    // The old rows go first: both together may be more than memory holds.
    this.#rows = new Rows()
    await readSnapshot(chunks, this.#rows)
  }

  #run(command: KeyValueCommand, index: number): KeyValueResult {
    const previous = this.#rows.find(command.key)
    const previousVersion = previous?.version ?? 0
    if (command.kind === 'compare-and-set' && command.expectedVersion !== previousVersion) {
      return { outcome: 'version-differs', previousVersion, version: previousVersion }
    }
    if (command.kind === 'delete' || command.value === null) {
      if (previous !== undefined) this.#rows.delete(command.key, previous)
      return { outcome: 'done', previousVersion, version: 0 }
    }
    this.#rows.set(command.key, { value: command.value, version: index }, previous)
    return { outcome: 'done', previousVersion, version: index }
  }
}

/** Counts the rows as they are now, a page in each turn of the event loop. */
async function countInPages(rows: Rows, range: KeyRange): Promise<Uint8Array> {
  let page = rows.countPage(range, countedRowsMax)
  let { count } = page
  const counted = page.next === null ? rows : rows.copy()
  while (page.next !== null) {
    await nextTurn()
    page = counted.countPage({ ...range, from: page.next }, countedRowsMax)
    count += page.count
  }
  return encodeAnswer({ kind: 'count', count })
}

const refused: KeyValueResult = { outcome: 'refused', previousVersion: 0, version: 0 }

const notACommand = (payload: Uint8Array): ClustorError =>
  new ClustorError(
    'ERR_COMMAND_INVALID',
    'the payload is no command of the key-value machine, which this partition runs',
    { fields: { payloadBytes: payload.length } },
  )

const stateFull = (rows: Rows, bytesLeft: number): ClustorError =>
  new ClustorError(
    'ERR_STATE_FULL',
    `the state takes as much memory as it may: ${rows.count} keys with ${rows.bytes} bytes here; delete some, or raise stateBytesMax`,
    { fields: { keys: rows.count, stateBytes: rows.bytes, bytesLeft } },
  )

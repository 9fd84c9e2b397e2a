import { randomUUID } from 'node:crypto'
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { StringDecoder } from 'node:string_decoder'
import type { TextRecord } from 'clustor/service'
import { diskTmpdir } from 'clustor/service'
import { readEvent } from '../engine/event.js'
import { Heap } from '../engine/heap.js'
import { messageOf } from '../errors.js'

type Row = readonly [timeMs: number, position: number, lineNumber: number, text: string]

interface Cursor {
  row: Row
  readonly rest: Iterator<Row>
  position: number
}

const rowOverheadBytes = 128
const readBytes = 16 * 1024
const rowsPerWrite = 1_000

const compare = (a: Row, b: Row): number => a[0] - b[0] || a[1] - b[1]

/** Sorts the events of a file by time, with an external merge sort. Events with the same time keep their order. */
export class TimeSorter {
  readonly #runBytesMax: number
  /** Where each sorted run ends in the temporary file. */
  readonly #runEnds: number[] = []
  #file: number | undefined
  #rows: Row[] = []
  #bytes = 0
  #newestMs = 0

  /** @param runBytesMax how much is sorted in memory at a time. */
  constructor(runBytesMax = 32 * 1024 * 1024) {
    this.#runBytesMax = runBytesMax
  }

  /** An event without a time follows the newest one before it. @returns why the line is not an event; null if it was added. */
  add({ text, position, lineNumber }: TextRecord): string | null {
    const event = readEvent(text, { index: 0, offset: 0, leaderMs: this.#newestMs })
    if (typeof event === 'string') return `the event ${event}`
    this.#newestMs = Math.max(this.#newestMs, event.time)
    this.#rows.push([event.time, position, lineNumber, text])
    this.#bytes += rowOverheadBytes + text.length
    if (this.#bytes >= this.#runBytesMax) this.#spill()
    return null
  }

  /** Call it once, after the last `add`. */
  *sorted(): Generator<TextRecord> {
    const file = this.#file
    const ends = this.#runEnds
    const runs =
      file === undefined ? [] : ends.map((end, at) => readRun(file, ends[at - 1] ?? 0, end))
    try {
      for (const [, position, lineNumber, text] of merge([
        ...runs,
        this.#rows.sort(compare).values(),
      ])) {
        yield { position, lineNumber, text }
      }
    } finally {
      if (file !== undefined) closeSync(file)
    }
  }

  #spill(): void {
    const rows = this.#rows.sort(compare)
    let end = this.#runEnds.at(-1) ?? 0
    try {
      this.#file ??= openUnnamedFile()
      for (let start = 0; start < rows.length; start += rowsPerWrite) {
        const lines = rows
          .slice(start, start + rowsPerWrite)
          .map((row) => `${JSON.stringify(row)}\n`)
        const bytes = Buffer.from(lines.join(''))
        writeFileSync(this.#file, bytes)
        end += bytes.length
      }
    } catch (cause) {
      const message = `cannot sort the events in ${diskTmpdir()} (${messageOf(cause)}); set TMPDIR to a directory with room for them, or pass --no-sort`
      throw new Error(message, { cause })
    }
    this.#runEnds.push(end)
    this.#rows = []
    this.#bytes = 0
  }
}

/** The file loses its name at once, so that no copy of the events remains however the process ends. */
function openUnnamedFile(): number {
  const name = path.join(diskTmpdir(), `ceptra-sort-${randomUUID()}`)
  const file = openSync(name, 'wx+', 0o600)
  unlinkSync(name)
  return file
}

function* readRun(file: number, start: number, end: number): Generator<Row> {
  const buffer = Buffer.allocUnsafe(readBytes)
  const decoder = new StringDecoder()
  let partial = ''
  for (let offset = start; offset < end;) {
    const count = readSync(file, buffer, 0, Math.min(readBytes, end - offset), offset)
    if (count === 0) throw new Error('the temporary file of the sort was truncated')
    offset += count
    const [first = '', ...others] = decoder.write(buffer.subarray(0, count)).split('\n')
    const lines = [partial + first, ...others]
    partial = lines.pop() ?? ''
    for (const line of lines) yield JSON.parse(line) as Row
  }
}

function* merge(runs: readonly Iterator<Row>[]): Generator<Row> {
  const cursors = new Heap<Cursor>((a, b) => compare(a.row, b.row) < 0)
  for (const rest of runs) {
    const next = rest.next()
    if (next.done !== true) cursors.place({ row: next.value, rest, position: -1 })
  }
  for (let cursor = cursors.first; cursor !== undefined; cursor = cursors.first) {
    yield cursor.row
    const next = cursor.rest.next()
    if (next.done === true) cursors.remove(cursor)
    else {
      cursor.row = next.value
      cursors.place(cursor)
    }
  }
}

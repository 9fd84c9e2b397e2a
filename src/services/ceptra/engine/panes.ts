import type { RangeFunction } from '../language/promql.js'

/** Most panes that a window is made of. */
const panesPerWindow = 240
const paneStepMs = 250

/** A window as a number of panes. A pane is the grain of time: what came within one is a single row. */
export interface PaneWindow {
  readonly paneMs: number
  /** Panes in the window. */
  readonly count: number
}

/** The panes of a window: a 240th of it, rounded up to 250 ms. */
export function paneWindow(windowMs: number): PaneWindow {
  const paneMs = Math.ceil(windowMs / panesPerWindow / paneStepMs) * paneStepMs
  return { paneMs, count: Math.ceil(windowMs / paneMs) }
}

/** The number of the pane that a moment falls into. */
export const paneOf = (timeMs: number, paneMs: number): number => Math.floor(timeMs / paneMs)

/** The last millisecond of a pane: where Prometheus, asked at that moment, gives the same value. */
export const paneEnd = (pane: number, paneMs: number): number => (pane + 1) * paneMs - 1

/** The samples of one series, by pane. */
export interface Series {
  /** The newest pane with a sample. */
  readonly newestPane: number
  add(pane: number, timeMs: number, value: number): void
  /** The value of the window that ends with a pane; NaN when it has none.
   *  @param fn a series of numbers serves several functions; the others have one. */
  value(endPane: number, fn: RangeFunction): number
  /** Forgets the panes up to this one. */
  expire(pane: number): void
  save(): unknown
  load(state: never): void
}

/** A row begins with its pane; these are the places of the other numbers. */
const column = { count: 1, sum: 2, min: 3, max: 4, lastTime: 5, last: 6 } as const
const width = 7
const emptyRow = [Number.NaN, 0, 0, Infinity, -Infinity, 0, 0]

/** Samples of a function that needs no more than a row of numbers for a pane. Panes stand in rising order without the empty ones.
 *  Rows are always folded from the oldest to the newest, so that sums of doubles are the same bits on every replica. */
export class NumberSeries implements Series {
  readonly #paneCount: number
  /** All rows, one behind the other. Those before `#first` are forgotten. */
  #rows: number[] = []
  #first = 0
  /** The fold below is of the window that ends with this pane, without the pane itself; NaN when there is none. */
  #foldedEnd = Number.NaN
  /** Where the row of that pane is, or will be. */
  #endRow = 0
  #count = 0
  #sum = Number.NaN
  #min = Infinity
  #max = -Infinity

  constructor({ count }: PaneWindow) {
    this.#paneCount = count
  }

  get newestPane(): number {
    const rows = this.#rows
    return rows.length > this.#first ? read(rows, rows.length - width) : -Infinity
  }

  get rowCount(): number {
    return (this.#rows.length - this.#first) / width
  }

  /** The first pane after this one that has a sample; Infinity for none. */
  paneAfter(pane: number): number {
    const rows = this.#rows
    let row = this.#first
    while (row < rows.length && read(rows, row) <= pane) row += width
    return rows[row] ?? Infinity
  }

  add(pane: number, timeMs: number, value: number): void {
    if (pane < this.#foldedEnd) this.#foldedEnd = Number.NaN
    const rows = this.#rows
    const row = this.#rowFrom(pane)
    if (row === rows.length) rows.push(pane, 1, value, value, value, timeMs, value)
    else if (rows[row] !== pane) rows.splice(row, 0, pane, 1, value, value, value, timeMs, value)
    else addToRow(rows, row, timeMs, value)
  }

  value(endPane: number, fn: RangeFunction): number {
    if (this.#foldedEnd !== endPane) this.#fold(endPane)
    const count = this.#count + this.#ofEnd(column.count, 0)
    if (count === 0) return Number.NaN
    switch (fn) {
      case 'count_over_time':
        return count
      case 'sum_over_time':
        return this.#sum + this.#ofEnd(column.sum, 0)
      case 'avg_over_time':
        return (this.#sum + this.#ofEnd(column.sum, 0)) / count
      case 'min_over_time':
        return Math.min(this.#min, this.#ofEnd(column.min, Infinity))
      case 'max_over_time':
        return Math.max(this.#max, this.#ofEnd(column.max, -Infinity))
      default:
        return read(this.#rows, this.#rowFrom(endPane + 1) - width + column.last)
    }
  }

  /** The time of the last sample up to the end of a pane; -Infinity for none. */
  lastTimeUntil(endPane: number): number {
    const row = this.#rowFrom(endPane + 1) - width
    return row < this.#first ? -Infinity : read(this.#rows, row + column.lastTime)
  }

  /** As `value`, with another row in place of the window's last pane. A row of another pane counts as empty. */
  protected valueWith(endPane: number, fn: RangeFunction, row: readonly number[]): number {
    if (this.#foldedEnd !== endPane) this.#fold(endPane)
    const end = row[0] === endPane ? row : emptyRow
    const count = this.#count + read(end, column.count)
    if (count === 0) return Number.NaN
    switch (fn) {
      case 'count_over_time':
        return count
      case 'sum_over_time':
        return this.#sum + read(end, column.sum)
      case 'avg_over_time':
        return (this.#sum + read(end, column.sum)) / count
      case 'min_over_time':
        return Math.min(this.#min, read(end, column.min))
      case 'max_over_time':
        return Math.max(this.#max, read(end, column.max))
      default:
        return end === row
          ? read(row, column.last)
          : read(this.#rows, this.#endRow - width + column.last)
    }
  }

  expire(pane: number): void {
    const rows = this.#rows
    if (this.#first === rows.length || read(rows, this.#first) > pane) return
    while (this.#first < rows.length && read(rows, this.#first) <= pane) this.#first += width
    if (pane > this.#foldedEnd - this.#paneCount) this.#foldedEnd = Number.NaN
    // Rows move when half of them are forgotten, so each moves once on average.
    if (2 * this.#first < rows.length) return
    rows.splice(0, this.#first)
    this.#endRow -= this.#first
    this.#first = 0
  }

  save(): readonly number[] {
    return this.#rows.slice(this.#first)
  }

  load(state: readonly number[]): void {
    this.#rows = [...state]
    this.#first = 0
    this.#foldedEnd = Number.NaN
  }

  /** A number of the pane with which the folded window ends. */
  #ofEnd(place: number, otherwise: number): number {
    const rows = this.#rows
    const row = this.#endRow
    return row < rows.length && rows[row] === this.#foldedEnd ? read(rows, row + place) : otherwise
  }

  /** The first row of that pane or a later one. Most events are of the newest, so the search begins there. */
  #rowFrom(pane: number): number {
    const rows = this.#rows
    let row = rows.length
    while (row > this.#first && read(rows, row - width) >= pane) row -= width
    return row
  }

  #fold(endPane: number): void {
    const rows = this.#rows
    const endRow = this.#rowFrom(endPane)
    // The window has at most a row for each of its panes.
    let row = Math.max(this.#first, endRow - this.#paneCount * width)
    while (row < endRow && read(rows, row) <= endPane - this.#paneCount) row += width
    let count = 0
    let sum = 0
    let min = Infinity
    let max = -Infinity
    for (; row < endRow; row += width) {
      count += read(rows, row + column.count)
      sum += read(rows, row + column.sum)
      if (read(rows, row + column.min) < min) min = read(rows, row + column.min)
      if (read(rows, row + column.max) > max) max = read(rows, row + column.max)
    }
    this.#count = count
    this.#sum = sum
    this.#min = min
    this.#max = max
    this.#endRow = endRow
    this.#foldedEnd = endPane
  }
}

export function addToRow(rows: number[], row: number, timeMs: number, value: number): void {
  rows[row + column.count] = read(rows, row + column.count) + 1
  rows[row + column.sum] = read(rows, row + column.sum) + value
  if (value < read(rows, row + column.min)) rows[row + column.min] = value
  if (value > read(rows, row + column.max)) rows[row + column.max] = value
  if (timeMs < read(rows, row + column.lastTime)) return
  rows[row + column.lastTime] = timeMs
  rows[row + column.last] = value
}

/** Rows are read within their bounds only. */
const read = (rows: readonly number[], position: number): number => rows[position] as number

import { isCounterFunction } from '../language/promql.js'
import type { Bundle } from '../language/bundle.js'
import type { DataPoint } from './data-points.js'
import { derivedId } from './hash.js'
import type { Account } from './memory.js'

/** One series of a resource, which stands for its exports. Plain data. */
interface Witness {
  readonly series: string
  readonly run: number | undefined
  /** A hash of its scope. */
  readonly scope: string
  readonly firstMs: number
  previousMs: number | null
  lastMs: number
}

export type ExportHistoryState = readonly (readonly [resource: string, Witness])[]

const witnessBytes = 384
/** The share of the room for waiting events that the history may use in addition. */
const roomShare = 0.25
/** The default interval of the SDKs and the Collector. Another scope may be exported this rarely, whatever the witness's pace. */
const usualIntervalMs = 60_000

/** When each OTLP resource last exported. A request is not an export: a collector splits and merges them, and processes may share a
 *  resource. But once one series has come twice, every other series that exists has come too. */
export class ExportHistory {
  /** By a hash of the resource, with the most recent export last. */
  readonly #witnesses = new Map<string, Witness>()
  readonly #memory: Account
  readonly #windowMs: number
  /** The last resource and its hash, since the points of a resource come in a row. */
  #recent = { resource: '', key: '' }

  /** @returns null for a bundle that does not need one. */
  static of({ dialect, queries }: Bundle, memory: Account): ExportHistory | null {
    const windows = queries.flatMap(({ query: { range } }) =>
      isCounterFunction(range.fn) ? range.windowMs : [],
    )
    return dialect.runs === true && windows.length > 0
      ? new ExportHistory(memory, Math.max(...windows))
      : null
  }

  private constructor(memory: Account, windowMs: number) {
    this.#memory = memory
    this.#windowMs = windowMs
  }

  /** Notes a data point. @returns the time of the export before its own, if all series of that export have been seen. */
  observe({ resource, scope, series, run }: DataPoint, timeMs: number): number | undefined {
    if (resource !== this.#recent.resource) this.#recent = { resource, key: derivedId([resource]) }
    const { key } = this.#recent
    const witness = this.#witnesses.get(key)
    if (witness === undefined || Math.abs(timeMs - witness.lastMs) > this.#windowMs) {
      this.#keep(key, {
        series,
        run,
        scope: derivedId([scope]),
        firstMs: timeMs,
        previousMs: null,
        lastMs: timeMs,
      })
      return undefined
    }
    if (witness.series === series && witness.run === run && timeMs > witness.lastMs) {
      witness.previousMs = witness.lastMs
      witness.lastMs = timeMs
      this.#keep(key, witness)
    }
    const { firstMs, previousMs, lastMs } = witness
    if (previousMs === null) return undefined
    if (lastMs - firstMs < usualIntervalMs && witness.scope !== derivedId([scope])) return undefined
    return timeMs - lastMs < (lastMs - previousMs) / 2 ? previousMs : lastMs
  }

  save(): ExportHistoryState {
    return Array.from(this.#witnesses, ([key, witness]) => [key, { ...witness }])
  }

  /** Fills an empty history. */
  load(state: ExportHistoryState): void {
    for (const [key, witness] of state) this.#witnesses.set(key, { ...witness })
    this.#memory.bytes += witnessBytes * state.length
  }

  #keep(key: string, witness: Witness): void {
    const witnesses = this.#witnesses
    const sizeBefore = witnesses.size
    witnesses.delete(key)
    witnesses.set(key, witness)
    for (const [oldest, { lastMs }] of witnesses) {
      const hasRoom = witnesses.size * witnessBytes <= roomShare * this.#memory.bufferBytesMax
      if (hasRoom && lastMs >= witness.lastMs - 2 * this.#windowMs) break
      witnesses.delete(oldest)
    }
    this.#memory.bytes += witnessBytes * (witnesses.size - sizeBefore)
  }
}

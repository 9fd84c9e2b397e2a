import type { Snapshot } from './engine-memory.js'
import { Engine } from './engine.js'
import type { Occupant } from './engine.js'
import { compileQuickJs } from './quickjs-binary.js'
import type { QuickJsBinary } from './quickjs-binary.js'

/** A few busy sandboxes stay in their engines; all others are swapped in and out. */
const enginesPerLimitMax = 4
const enginesMax = 8

/** The engines of a worker thread. Each has the memory of one limit. */
export class Engines {
  /** The limit of each engine; the least recently used engine comes first. */
  readonly #limits = new Map<Engine, number>()
  /** The occupants that took a snapshot, and so changed their size, since this was cleared. */
  readonly left = new Set<Occupant>()
  #binary: QuickJsBinary | undefined
  #first: { readonly layout: string; readonly empty: Snapshot } | undefined

  /** An engine in which no agent has run. */
  get empty(): Snapshot {
    if (this.#first === undefined) throw new Error('no engine was prepared')
    return this.#first.empty
  }

  get residentBytes(): number {
    let bytes = 0
    for (const { memory } of this.#limits.keys()) bytes += memory.residentBytes
    return bytes
  }

  /** Makes sure that the next `take` finds an engine. */
  async prepare(limitBytes: number): Promise<void> {
    const fitting = this.#withLimit(limitBytes)
    const isFull = fitting.length >= enginesPerLimitMax || this.#limits.size >= enginesMax
    if (fitting.some(({ occupant }) => occupant === null || isFull)) return
    const [oldest] = this.#limits.keys()
    if (oldest !== undefined && isFull) {
      oldest.occupant?.leave(oldest)
      this.#limits.delete(oldest)
    }
    this.#binary ??= await compileQuickJs()
    const engine = await Engine.load(this.#binary, limitBytes)
    this.#first ??= { layout: engine.layout, empty: engine.memory.captureBase() }
    if (engine.layout !== this.#first.layout) throw new Error('the engines differ in their layout')
    this.#limits.set(engine, limitBytes)
  }

  /** Restores a snapshot in a free engine, or else in the one that was used least recently. */
  take(limitBytes: number, occupant: Occupant, snapshot: Snapshot): Engine {
    const fitting = this.#withLimit(limitBytes)
    const engine = fitting.find((each) => each.occupant === null) ?? fitting[0]
    if (engine === undefined) throw new Error('no engine was prepared')
    engine.occupant?.leave(engine)
    engine.memory.restore(snapshot)
    engine.occupant = occupant
    this.#limits.delete(engine)
    this.#limits.set(engine, limitBytes)
    return engine
  }

  /** Returns the memory of free engines to the system. */
  sweep(): void {
    for (const engine of this.#limits.keys())
      if (engine.occupant === null) this.#limits.delete(engine)
  }

  #withLimit(limitBytes: number): Engine[] {
    const fitting: Engine[] = []
    for (const [engine, limit] of this.#limits) {
      if (engine.isBroken) this.#limits.delete(engine)
      else if (limit === limitBytes) fitting.push(engine)
    }
    return fitting
  }
}

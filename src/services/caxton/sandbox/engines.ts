import type { Snapshot } from './engine-memory.js'
import { Engine } from './engine.js'
import type { Occupant } from './engine.js'
import { compileQuickJs } from './quickjs-binary.js'
import type { QuickJsBinary } from './quickjs-binary.js'

/** A few busy sandboxes stay in their engines; all others are swapped in and out. */
const enginesPerLimitMax = 4
const enginesMax = 8
/** So many more are for sandboxes that read a stream, since a swap costs as much as reading ten tokens. */
const streamingMax = 32

/** The engines of a worker thread. Each has the memory of one limit. */
export class Engines {
  /** The limit of each engine; the least recently used engine comes first. */
  readonly #limits = new Map<Engine, number>()
  /** The occupants that took a snapshot, and so changed their size, since this was cleared. */
  readonly left = new Set<Occupant>()
  /** The engines that nobody has taken since the last sweep found them free. */
  readonly #unused = new WeakSet<Engine>()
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
    const shared = this.#shared()
    const fitting = shared.filter((engine) => this.#limits.get(engine) === limitBytes)
    const isFull = fitting.length >= enginesPerLimitMax || shared.length >= enginesMax
    if (fitting.some(({ occupant }) => occupant === null || isFull)) return
    if (isFull) this.#remove(shared[0] as Engine)
    this.#binary ??= await compileQuickJs()
    const engine = await Engine.load(this.#binary, limitBytes)
    this.#first ??= { layout: engine.layout, empty: engine.memory.captureBase() }
    if (engine.layout !== this.#first.layout) throw new Error('the engines differ in their layout')
    this.#limits.set(engine, limitBytes)
  }

  /** Restores a snapshot in a free engine, or else in the one that was used least recently. */
  take(limitBytes: number, occupant: Occupant, snapshot: Snapshot): Engine {
    const fitting = this.#shared().filter((engine) => this.#limits.get(engine) === limitBytes)
    const engine = fitting.find((each) => each.occupant === null) ?? fitting[0]
    if (engine === undefined) throw new Error('no engine was prepared')
    engine.occupant?.leave(engine)
    engine.memory.restore(snapshot)
    engine.occupant = occupant
    this.#unused.delete(engine)
    this.#limits.delete(engine)
    this.#limits.set(engine, limitBytes)
    return engine
  }

  /** Returns the memory of engines that have stayed free to the system, and of those that streams have left over. */
  sweep(): void {
    for (const engine of this.#limits.keys()) {
      if (this.#unused.has(engine)) this.#limits.delete(engine)
      else if (engine.occupant === null) this.#unused.add(engine)
    }
    const occupied = this.#shared().filter(({ occupant }) => occupant !== null)
    for (const engine of occupied.slice(0, -enginesMax)) this.#remove(engine)
  }

  /** The engines that any sandbox may take. */
  #shared(): Engine[] {
    const shared: Engine[] = []
    let streaming = 0
    for (const engine of this.#limits.keys()) {
      if (engine.isBroken) this.#limits.delete(engine)
      else if (engine.occupant?.isStreaming !== true || ++streaming > streamingMax)
        shared.push(engine)
    }
    return shared
  }

  #remove(engine: Engine): void {
    engine.occupant?.leave(engine)
    this.#limits.delete(engine)
  }
}

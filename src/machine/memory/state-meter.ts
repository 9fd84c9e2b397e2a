import { getHeapStatistics } from 'node:v8'

import { SizeWalk } from './size-walk.js'
import { Slots } from './slots.js'
import type { MemoryStore } from './store.js'

/** A slice takes a few milliseconds. */
const sliceItems = 30_000
const pauseMsMin = 250
/** Keeps measuring at about 1 % of a core, and at ten times that while the state is full. */
const pauseMsPerItem = 0.005
const urgentSpeedup = 10
/** Listing more keys of one object blocks the event loop noticeably, so such a state is measured only when it may have doubled. */
const wideKeysMin = 50_000
/** Above this share of the heap, a loaded state gets its views only as it is read. */
const heapShareMax = 0.6

let lastMark = 0

/** Estimates the size of a state in memory: the last measurement, plus what was stored since. It measures in the background, and
 *  gives the objects of a loaded state their views on the way. */
export class StateMeter {
  readonly #store: MemoryStore
  readonly #hasViews: () => boolean
  #last = { root: null as unknown, bytes: 0, storedBytes: 0, endMs: 0, pauseMs: 0, isWide: false }
  #timer: NodeJS.Timeout | undefined
  /** When the next measurement starts; -Infinity during one. */
  #dueMs = Infinity
  #hasChanged = false

  constructor(store: MemoryStore, hasViews: () => boolean) {
    this.#store = store
    this.#hasViews = hasViews
  }

  get bytes(): number {
    return Math.max(0, this.#last.bytes + this.#store.storedBytes - this.#last.storedBytes)
  }

  /** Entries were applied, or the state was replaced. */
  changed(): void {
    const { root, bytes, endMs, pauseMs, isWide } = this.#last
    if (root === null && this.#store.state === null) return
    this.#hasChanged = true
    if (root !== this.#store.state) this.#schedule(0)
    else if (this.bytes > 2 * bytes) this.hurry()
    else if (!isWide) this.#schedule(endMs + pauseMs)
  }

  /** Brings the next measurement forward, because a command may be refused on this estimate. */
  hurry(): void {
    if (this.#hasChanged) this.#schedule(this.#last.endMs + this.#last.pauseMs / urgentSpeedup)
  }

  /** Lowers the estimate until the next measurement. */
  release(bytes: number): void {
    this.#last.bytes -= bytes
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#dueMs = -Infinity
  }

  #schedule(dueMs: number): void {
    if (dueMs >= this.#dueMs) return
    clearTimeout(this.#timer)
    this.#dueMs = dueMs
    this.#timer = setTimeout(() => this.#measure(), Math.max(0, dueMs - performance.now())).unref()
  }

  #measure(): void {
    const { state: root, storedBytes, views } = this.#store
    const isFirstVisit = newVisits()
    const needsViews = root !== this.#last.root && this.#hasViews()
    let createsViews = false
    const walk = new SizeWalk((object) => {
      if (createsViews) views.lasting(object)
      return isFirstVisit(object)
    })
    const step = (): void => {
      createsViews = needsViews && hasHeapToSpare()
      if (!runSlice(walk, root)) {
        this.#timer = setTimeout(step, 0).unref()
        return
      }
      const pauseMs = Math.max(pauseMsMin, walk.itemCount * pauseMsPerItem)
      const isWide = walk.keyCountMax >= wideKeysMin
      const bytes = root === null ? 0 : walk.bytes
      this.#last = { root, bytes, storedBytes, endMs: performance.now(), pauseMs, isWide }
      this.#dueMs = Infinity
      if (this.#hasChanged) this.changed()
    }
    this.#dueMs = -Infinity
    this.#hasChanged = false
    step()
  }
}

function runSlice(walk: SizeWalk, root: unknown): boolean {
  try {
    if (walk.itemCount === 0) walk.add(root)
    return walk.run(sliceItems)
  } catch {
    // A state without a storage may hold a getter that throws. The next slice continues behind its object.
    return false
  }
}

function newVisits(): (object: object) => boolean {
  const mark = ++lastMark
  // Runtimes may refuse to add a private field to a frozen object.
  const frozen = new Set<object>()
  return (object) =>
    Object.isExtensible(object) ? Slots.mark(object, mark) : frozen.size < frozen.add(object).size
}

function hasHeapToSpare(): boolean {
  const heap = getHeapStatistics()
  return heap.used_heap_size < heapShareMax * heap.heap_size_limit
}

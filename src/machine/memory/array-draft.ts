import type { Fingerprint } from '../codec/fingerprint.js'
import type { CopyOf, Draft, DraftHost, Visit } from './draft.js'

/** An array is changed in place, with a journal to undo that. */
export class ArrayDraft implements Draft {
  readonly target: unknown[]
  readonly #host: DraftHost
  readonly #undo: (() => void)[] = []
  /** Pairs of a position and a value. Other changes have something else in place of the position. */
  readonly #written: unknown[] = []
  readonly #removed: (readonly unknown[])[] = []
  /** New values are only at the positions from `#newStart` up to `#newEnd`. */
  #newStart = Infinity
  #newEnd = 0

  constructor(host: DraftHost, target: unknown[]) {
    this.#host = host
    this.target = target
  }

  set(position: number, value: unknown): void {
    this.#remember(position)
    this.target[position] = this.#accept(value, position)
  }

  delete(position: number): void {
    this.#remember(position)
    this.#written.push(undefined, position)
    Reflect.deleteProperty(this.target, position)
  }

  push(items: readonly unknown[]): number {
    const { target } = this
    const { length } = target
    if (length + items.length >= 2 ** 32) this.#host.refuse(target, 'have more elements')
    this.#undo.push(() => (target.length = length))
    for (const item of items) target.push(this.#accept(item, target.length))
    return target.length
  }

  resize(length: number): void {
    const { target } = this
    const before = target.length
    if (length === before) return
    const removed = target.slice(length)
    target.length = length
    const start = Math.min(target.length, before)
    this.#undo.push(() => replaceFrom(target, start, removed))
    this.#written.push('length', length)
    this.#removed.push(removed)
  }

  splice(start: number, count: number, given: readonly unknown[]): readonly unknown[] {
    const { target } = this
    const hadNew = this.#newEnd > start
    const newEnd = this.#newEnd
    const items = given.map((item, at) => this.#accept(item, start + at))
    if (hadNew) {
      this.#newStart = Math.min(this.#newStart, start)
      this.#newEnd = newEnd + items.length
    }
    const removed = isShift(start, count, items, target)
      ? [target.shift()]
      : target.splice(start, count, ...items)
    this.#undo.push(() => {
      replaceFrom(target, start, removed.concat(target.slice(start + items.length)))
    })
    this.#written.push(-1 - start, removed.length)
    this.#removed.push(removed)
    return removed
  }

  findNew(found: Visit): void {
    for (let at = this.#newStart; at < Math.min(this.#newEnd, this.target.length); at++) {
      if (this.#host.isNew(this.target[at])) found(this.target[at], at)
    }
  }

  compare(gained: (item: unknown) => void, lost: (item: unknown) => void): void {
    for (let at = 0; at < this.#written.length; at += 2) {
      const position = this.#written[at]
      if (typeof position === 'number' && position >= 0) gained(this.#written[at + 1])
    }
    for (const items of this.#removed) items.forEach(lost)
  }

  commit(copyOf: CopyOf, fingerprint: Fingerprint): void {
    const written = this.#written
    this.findNew((value, at) => (this.target[at as number] = copyOf(value)))
    for (let at = 0; at < written.length; at += 2)
      fingerprint.addWrite(written[at], written[at + 1])
  }

  rollback(): void {
    for (const undo of this.#undo.reverse()) undo()
  }

  #remember(position: number): void {
    const { target } = this
    const { length, [position]: before } = target
    const wasThere = position in target
    if (wasThere) this.#removed.push([before])
    this.#undo.push(() => {
      if (wasThere) target[position] = before
      else Reflect.deleteProperty(target, position)
      target.length = length
    })
  }

  #accept(given: unknown, position: number): unknown {
    const value = this.#host.accept(given)
    this.#written.push(position, value)
    if (this.#host.isNew(value)) {
      this.#newStart = Math.min(this.#newStart, position)
      this.#newEnd = Math.max(this.#newEnd, position + 1)
    }
    return value
  }
}

/** V8 often shifts without moving the other elements. */
const isShift = (start: number, count: number, items: unknown[], array: unknown[]): boolean =>
  start === 0 && count === 1 && items.length === 0 && 0 in array

/** Keeps holes, and takes more items than fit into the arguments of a call. */
function replaceFrom(array: unknown[], start: number, items: readonly unknown[]): void {
  array.length = start
  items.forEach((item, at) => (array[start + at] = item))
  array.length = start + items.length
}

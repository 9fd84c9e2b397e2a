import type { Fingerprint } from '../fingerprint.js'
import { ProxyDraft, refuse } from './draft.js'

/** An array. It is changed in place, with a journal to undo that. */
export class ArrayDraft extends ProxyDraft<unknown[]> {
  readonly #undo: (() => void)[] = []
  /** Pairs of a position and a value. */
  readonly #written: unknown[] = []
  /** New values are only at the positions from `#newStart` up to `#newEnd`. */
  #newStart = Infinity
  #newEnd = 0

  get(target: unknown[], key: string | symbol): unknown {
    this.host.assertOpen()
    if (Object.hasOwn(target, key)) return this.host.viewOf(Reflect.get(target, key), this, key)
    // The built-in versions of these would move every element through the traps.
    if (key === 'shift') return () => this.#splice([0, 1])[0]
    if (key === 'splice') return (...given: unknown[]) => this.#splice(given)
    if (key !== 'unshift') return Reflect.get(target, key)
    return (...items: unknown[]) => {
      this.#splice([0, 0, ...items])
      return target.length
    }
  }

  getOwnPropertyDescriptor(
    target: unknown[],
    key: string | symbol,
  ): PropertyDescriptor | undefined {
    const property = Reflect.getOwnPropertyDescriptor(target, key)
    return property && { ...property, value: this.get(target, key) }
  }

  set(target: unknown[], key: string | symbol, value: unknown): boolean {
    if (key === 'length') {
      this.#resize(value as number)
      return true
    }
    const position = this.#willChangeAt(key)
    target[position] = this.#accept(value, position)
    return true
  }

  deleteProperty(target: unknown[], key: string | symbol): boolean {
    const position = this.#willChangeAt(key)
    this.#written.push(undefined, position)
    return Reflect.deleteProperty(target, position)
  }

  override stepTo(key: unknown): string {
    return key === 'length' ? '.length' : `[${String(key)}]`
  }

  findNew(found: (value: unknown, key: unknown) => void): void {
    for (let at = this.#newStart; at < Math.min(this.#newEnd, this.target.length); at++) {
      if (this.host.isNew(this.target[at])) found(this.target[at], at)
    }
  }

  commit(copyOf: (value: unknown) => unknown, fingerprint: Fingerprint): void {
    const written = this.#written
    this.findNew((value, at) => (this.target[at as number] = copyOf(value)))
    for (let at = 0; at < written.length; at += 2)
      fingerprint.addWrite(written[at], written[at + 1])
  }

  override rollback(): void {
    for (const undo of this.#undo.reverse()) undo()
  }

  #willChangeAt(key: string | symbol): number {
    this.host.willChange(this, key)
    const position = typeof key === 'string' ? Number(key) >>> 0 : -1
    const isPosition = String(position) === key && position < 2 ** 32 - 1
    if (!isPosition) refuse(this, `have the property ${String(key)}`)
    const { target } = this
    const { length, [position]: before } = target
    const wasThere = position in target
    this.#undo.push(() => {
      if (wasThere) target[position] = before
      else Reflect.deleteProperty(target, position)
      target.length = length
    })
    return position
  }

  #resize(length: number): void {
    const { target } = this
    const before = target.length
    this.host.willChange(this, 'length')
    if (length === before) return
    const removed = target.slice(length)
    target.length = length
    const start = Math.min(target.length, before)
    this.#undo.push(() => replaceFrom(target, start, removed))
    this.#written.push('length', length)
  }

  #splice(given: readonly unknown[]): unknown[] {
    const { target } = this
    const relative = Math.trunc(Number(given[0])) || 0
    const start =
      relative < 0 ? Math.max(0, target.length + relative) : Math.min(relative, target.length)
    this.host.willChange(this, start)
    const count = given.length === 1 ? Infinity : Number(given[1] ?? 0)
    const hadNew = this.#newEnd > start
    const newEnd = this.#newEnd
    const items = given.slice(2).map((item, at) => this.#accept(item, start + at))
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
    return removed.map((item, at) => this.host.viewOf(item, this, start + at))
  }

  #accept(given: unknown, position: number): unknown {
    const value = this.host.accept(given)
    this.#written.push(position, value)
    if (this.host.isNew(value)) {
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

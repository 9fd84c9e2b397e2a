/** Numbers the objects of one value in the order in which they are met, to find shared references and cycles. */
export interface ObjectNumbers {
  /** @returns the object's number if it was met before. Otherwise it gets the next number, and the result is -1. */
  visit(object: object): number
}

/** Numbers the objects of a small value, such as an input or a result. */
export class ObjectTable implements ObjectNumbers {
  readonly #numbers = new Map<object, number>()

  visit(object: object): number {
    const number = this.#numbers.get(object)
    if (number === undefined) this.#numbers.set(object, this.#numbers.size)
    return number ?? -1
  }
}

/** A class that extends this adds its private fields to the given object instead of a new one. */
export const Existing = function (object: object): object {
  return object
} as unknown as new (object: object) => object

/** Numbers the objects of a state. A Map holds at most 2^24 keys and blocks the event loop each time it grows, so the number is stored on the object, in
 *  a private field that no other code can see.
 *  @returns a function that begins a new numbering. Only the newest numbering may be used. */
export function objectStamps(): () => ObjectNumbers {
  // A class per state, since two states that are written at the same time may share a constant.
  class Stamp extends Existing {
    #serial = -1

    static swap(object: object, first: number, next: number): number {
      const stamp = #serial in object ? object : new Stamp(object)
      if (stamp.#serial >= first) return stamp.#serial - first
      stamp.#serial = next
      return -1
    }
  }
  let next = 0
  return () => {
    const first = next
    // Runtimes may refuse to add a private field to a frozen object.
    const frozen = new Map<object, number>()
    const visitFrozen = (object: object): number => {
      const number = frozen.get(object)
      if (number === undefined) frozen.set(object, next - first)
      return number ?? -1
    }
    return {
      visit: (object) => {
        const number = Object.isExtensible(object)
          ? Stamp.swap(object, first, next)
          : visitFrozen(object)
        if (number === -1) next += 1
        return number
      },
    }
  }
}

/** A value with at most this many items is written again instead of being referred to. */
const smallItemsMax = 256

/** Adapts a numbering for digests, which must not depend on whether small values are shared. A constant that commands put into the state is one object
 *  on a replica that applied them all, and two on a replica that has restored a snapshot in between. */
export function copyingSmallValues(numbers: ObjectNumbers): ObjectNumbers {
  return {
    visit: (object) => {
      const number = numbers.visit(object)
      return number >= 0 && isSmall(object) ? numbers.visit({}) : number
    },
  }
}

/** False for a value with a cycle. */
function isSmall(value: object): boolean {
  const items: unknown[] = [value]
  for (const item of items) {
    if (typeof item !== 'object' || item === null || ArrayBuffer.isView(item)) continue
    const isIterable = item instanceof Map || item instanceof Set || Array.isArray(item)
    for (const inner of isIterable ? (item as Iterable<unknown>) : Object.values(item)) {
      if (items.push(inner) > smallItemsMax) return false
    }
  }
  return true
}

/** Numbers the objects of one value in the order in which they are met, to find shared references and cycles. */
export interface ObjectNumbers {
  /** @returns the object's number if it was met before. Otherwise it gets the next number, and the result is -1. */
  visit(object: object): number
}

/** For commands and results, which are small. */
export class ObjectTable implements ObjectNumbers {
  readonly #numbers = new Map<object, number>()

  visit(object: object): number {
    const number = this.#numbers.get(object)
    if (number === undefined) this.#numbers.set(object, this.#numbers.size)
    return number ?? -1
  }
}

/** A class that extends this adds its private fields to the given object instead of a new one. */
const Existing = function (object: object): object {
  return object
} as unknown as new (object: object) => object

/** For a state. A Map holds at most 2^24 keys and blocks the event loop each time it grows, so the number is stored on the object, in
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

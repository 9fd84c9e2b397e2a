import { Existing } from '../codec/object-numbers.js'

/** What the engine keeps on each object of a state, in private fields that no other code can see. A table beside the state would
 *  take more memory, and would block the event loop whenever it grows. */
export class Slots extends Existing {
  #view: object | undefined = undefined
  #mark = 0

  static viewOf(target: object): object | undefined {
    return #view in target ? target.#view : undefined
  }

  static setView(target: object, view: object): void {
    Slots.#of(target).#view = view
  }

  /** @returns false if the object already has this mark. */
  static mark(target: object, mark: number): boolean {
    const slots = Slots.#of(target)
    if (slots.#mark === mark) return false
    slots.#mark = mark
    return true
  }

  static #of(target: object): Slots {
    return #view in target ? target : new Slots(target)
  }
}

/** Built-in functions reject a proxy of a Date or of bytes. So their view is a copy, which the commit writes back. */
import { copyBytes } from '../../base/values.js'
import type { Fingerprint } from '../codec/fingerprint.js'
import { Existing } from '../codec/object-numbers.js'

export type Bytes = Uint8Array | ArrayBuffer

/** The lasting copy of a Date. */
export class DateView extends Existing {
  readonly #target: Date
  /** The serial number of the transaction that has read it last. */
  #serial = 0

  constructor(target: Date) {
    super(new Date(target.getTime()))
    this.#target = target
  }

  /** A Date that the program has kept from another transaction is an ordinary one. */
  static targetOf(view: object, serial: number): Date | undefined {
    return #target in view && view.#serial === serial ? view.#target : undefined
  }

  /** Discards what was done to the copy before this transaction. @returns false if the transaction has read it already. */
  static refresh(view: Date, serial: number): boolean {
    if (!(#target in view) || view.#serial === serial) return false
    view.#serial = serial
    const timeMs = view.#target.getTime()
    if (view.getTime() !== timeMs) view.setTime(timeMs)
    return true
  }

  static commit(view: Date, fingerprint: Fingerprint): void {
    const timeMs = view.getTime()
    if (!(#target in view) || Object.is(timeMs, view.#target.getTime())) return
    view.#target.setTime(timeMs)
    fingerprint.add([timeMs])
  }
}

/** Links a Date of the state to its copy. It is apart from `Slots`, whose views can be handed out without a further step. */
export class DateSlot extends Existing {
  readonly #view = new DateView(this as object as Date)

  static viewOf(target: Date, onCreate: (target: Date) => void): object {
    if (#view in target) return target.#view
    onCreate(target)
    return new DateSlot(target).#view
  }
}

export const isBytes = (value: object): value is Bytes =>
  value instanceof Uint8Array || value instanceof ArrayBuffer

export const copyOfBytes = (bytes: Bytes): Bytes =>
  ArrayBuffer.isView(bytes) ? copyBytes(bytes) : bytes.slice(0)

export function commitBytes(target: Bytes, view: Bytes, fingerprint: Fingerprint): void {
  const [before, after] = [bytesOf(target), bytesOf(view)]
  if (Buffer.compare(before, after) === 0) return
  before.set(after)
  fingerprint.add([after])
}

/** Empty for a buffer that was transferred away. */
function bytesOf(leaf: Bytes): Uint8Array {
  if (leaf.byteLength === 0) return new Uint8Array(0)
  return ArrayBuffer.isView(leaf) ? leaf : new Uint8Array(leaf)
}

import { types } from 'node:util'

import { copyBytes } from '../../base/values.js'
import type { Fingerprint } from '../fingerprint.js'
import { Draft } from './draft.js'

type Leaf = Date | Uint8Array | ArrayBuffer

/** A Date or bytes. Built-in functions reject a proxy of these, so the view is a copy, which the commit writes back. */
export class LeafDraft extends Draft<Leaf> {
  readonly view: Leaf = copyOf(this.target)

  findNew(): void {
    // A leaf holds no objects.
  }

  commit(_copyOf: unknown, fingerprint: Fingerprint): void {
    const { target, view } = this
    if (types.isDate(target)) {
      const timeMs = (view as Date).getTime()
      if (Object.is(timeMs, target.getTime())) return
      target.setTime(timeMs)
      fingerprint.add([timeMs])
      return
    }
    const [before, after] = [bytesOf(target), bytesOf(view as Uint8Array | ArrayBuffer)]
    if (Buffer.compare(before, after) === 0) return
    before.set(after)
    fingerprint.add([after])
  }
}

function copyOf(leaf: Leaf): Leaf {
  if (types.isDate(leaf)) return new Date(leaf.getTime())
  return ArrayBuffer.isView(leaf) ? copyBytes(leaf) : leaf.slice(0)
}

/** Empty for a buffer that was transferred away. */
function bytesOf(leaf: Uint8Array | ArrayBuffer): Uint8Array {
  if (leaf.byteLength === 0) return new Uint8Array(0)
  return ArrayBuffer.isView(leaf) ? leaf : new Uint8Array(leaf)
}

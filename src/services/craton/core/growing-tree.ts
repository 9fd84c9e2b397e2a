import { createHash } from 'node:crypto'
import { nodeHash } from './tree.js'

/** The root of a tree that leaves are added to one by one. It keeps one hash a level. */
export class GrowingTree {
  /** Complete subtrees from the largest to the smallest. */
  readonly #subtrees: { readonly size: number; readonly hash: Buffer }[] = []
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Adds a leaf, or a complete subtree of `size` leaves that is no larger than any before it. */
  add(hash: Buffer, size = 1): void {
    let added = { size, hash }
    for (
      let last = this.#subtrees.at(-1);
      last?.size === added.size;
      last = this.#subtrees.at(-1)
    ) {
      this.#subtrees.pop()
      added = { size: added.size * 2, hash: nodeHash(last.hash, added.hash) }
    }
    this.#subtrees.push(added)
    this.#size += size
  }

  root(): Buffer {
    const [first, ...rest] = this.#subtrees.map(({ hash }) => hash).reverse()
    if (first === undefined) return createHash('sha256').digest()
    return rest.reduce((right, left) => nodeHash(left, right), first)
  }
}

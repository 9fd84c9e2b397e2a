/** 16 MiB. With ten million keys, a few in a hundred absent keys pass the filter. */
const wordBits = 22

/** A Bloom filter of strings. The bits of a key lie in one word, so a lookup costs one access to memory. */
export class KeyFilter {
  readonly #words = new Int32Array(2 ** wordBits)

  add(key: string): void {
    const hash = hashOf(key)
    const word = hash >>> (32 - wordBits)
    this.#words[word] = (this.#words[word] as number) | maskOf(hash)
  }

  /** False only for a key that was never added. */
  mayHave(key: string): boolean {
    const hash = hashOf(key)
    const mask = maskOf(hash)
    return ((this.#words[hash >>> (32 - wordBits)] as number) & mask) === mask
  }
}

/** FNV-1a. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5 | 0
  for (let position = 0; position < key.length; position++)
    hash = Math.imul(hash ^ key.charCodeAt(position), 0x01000193)
  return hash
}

/** Three bits. A shift uses only the lowest five bits of its count. */
const maskOf = (hash: number): number =>
  (1 << hash) | (1 << (hash >>> 5)) | (1 << (Math.imul(hash, 0x9e3779b1) >>> 27))

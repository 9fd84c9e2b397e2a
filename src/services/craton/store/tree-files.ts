import { mkdirSync } from 'node:fs'
import { open } from 'node:fs/promises'
import path from 'node:path'
import { GrowingTree } from '../core/growing-tree.js'
import { nodeHash, nodeHashText } from '../core/tree.js'
import { AppendFile } from './append-file.js'
import { Recent } from '../core/recent.js'

/** Every eighth level of the tree is a file of hashes: a tile of C2SP tlog-tiles is a piece of one. */
const levelsPerFile = 8
const hashBytes = 32
/** At least so many of the newest hashes are remembered, and at most twice as many. */
const nodesKept = 2048
export const treeDirectory = 'tree'

/** The sizes of the files of a tree, the leaves first. */
export function treeFileBytes(size: number): number[] {
  const sizes: number[] = []
  for (let count = size; count > 0; count = Math.floor(count / 2 ** levelsPerFile)) {
    sizes.push(count * hashBytes)
  }
  return sizes
}

/** The tree over the first `size` records, from a few hashes in the files, which a running node may have open. */
export async function readTree(directory: string, size: number): Promise<GrowingTree> {
  const tree = new GrowingTree()
  for (const [number, end] of [...treeFileBytes(size).entries()].reverse()) {
    const hashes = Buffer.alloc(end % (hashBytes * 2 ** levelsPerFile))
    const file = await open(path.join(directory, String(number)))
    await file.read(hashes, 0, hashes.length, end - hashes.length).finally(() => file.close())
    for (let offset = 0; offset < hashes.length; offset += hashBytes)
      tree.add(hashes.subarray(offset, offset + hashBytes), 2 ** (levelsPerFile * number))
  }
  return tree
}

/** The tree over all records. Level 8·n is the file `n`; the levels between are computed, and the newest are remembered. */
export class TreeFiles {
  readonly #directory: string
  readonly #files: AppendFile[] = []
  readonly #nodes = new Recent<number, string>(nodesKept)
  /** The newest left child of each level: the root is made of these, however old they are. */
  readonly #edge: { readonly index: number; readonly hash: string }[] = []
  #size: number

  constructor(directory: string, size: number) {
    mkdirSync(directory, { recursive: true })
    this.#directory = directory
    this.#size = size
    for (const bytes of treeFileBytes(size)) this.#openFile(bytes)
  }

  get size(): number {
    return this.#size
  }

  /** @param leaf its hash in base64. */
  append(leaf: string): void {
    let level = 0
    let index = this.#size
    let hash = leaf
    this.#keep(level, index, hash)
    while (index % 2 === 1) {
      hash = nodeHashText(this.#textAt(level, index - 1), hash)
      level += 1
      index = (index - 1) / 2
      this.#keep(level, index, hash)
    }
    this.#size += 1
  }

  /** The hash of a complete subtree. */
  readonly at = (level: number, index: number): Buffer =>
    Buffer.from(this.#textAt(level, index), 'base64')

  /** Hashes of file `file` as they stand there. */
  readTile(file: number, first: number, count: number): Buffer {
    return this.#files[file]?.read(first * hashBytes, count * hashBytes) ?? Buffer.alloc(0)
  }

  write(): void {
    for (const file of this.#files) file.write()
  }

  async sync(): Promise<void> {
    await Promise.all(this.#files.map((file) => file.sync()))
  }

  close(): void {
    for (const file of this.#files) file.close()
  }

  #textAt(level: number, index: number): string {
    const name = nameOf(level, index)
    const edge = this.#edge[level]
    if (edge?.index === index) return edge.hash
    const known = this.#nodes.get(name)
    if (known !== undefined) return known
    const hash =
      level % levelsPerFile === 0
        ? this.readTile(level / levelsPerFile, index, 1)
        : nodeHash(this.at(level - 1, index * 2), this.at(level - 1, index * 2 + 1))
    return this.#nodes.set(name, hash.toString('base64'))
  }

  #keep(level: number, index: number, hash: string): void {
    this.#nodes.set(nameOf(level, index), hash)
    if (index % 2 === 0) this.#edge[level] = { index, hash }
    if (level % levelsPerFile !== 0) return
    const file = this.#files[level / levelsPerFile] ?? this.#openFile(0)
    file.appendText(hash, 'base64')
  }

  #openFile(bytes: number): AppendFile {
    const name = path.join(this.#directory, String(this.#files.length))
    const file = new AppendFile(name, bytes)
    this.#files.push(file)
    return file
  }
}

const nameOf = (level: number, index: number): number => index * 64 + level

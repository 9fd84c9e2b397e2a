import { mkdirSync } from 'node:fs'
import { open } from 'node:fs/promises'
import path from 'node:path'
import { CratonError } from '../core/errors.js'
import { GrowingTree } from '../core/growing-tree.js'
import { nodeHash, nodeHashText } from '../core/tree.js'
import { AppendFile } from './append-file.js'
import { unlessDamaged } from './damage.js'
import { allSyncs } from './disk-errors.js'
import { Recent } from '../core/recent.js'

/** Every eighth level of the tree is a file of hashes: a tile of C2SP tlog-tiles is a piece of one. */
const levelsPerFile = 8
export const tileWidth = 2 ** levelsPerFile
export const hashBytes = 32
const tilesKept = 32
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

/** The true leaf of a position, as far as the records tell. @param stored what the tree's file has. */
type RecoverLeaf = (position: number, stored: Buffer) => Buffer

/** The tree over all records. Level 8·n is the file `n`; the levels between are computed, and the newest are remembered. The right
 *  edge is in memory, and a tile is verified against the hashes above it before it is used. A damaged one is computed again. */
export class TreeFiles {
  readonly #directory: string
  readonly #files: AppendFile[] = []
  readonly #nodes = new Recent<number, string>(nodesKept)
  /** The newest left child of each level: the root is made of these, however old they are. */
  readonly #edge: { readonly index: number; readonly hash: string }[] = []
  readonly #tiles = new Recent<number, Buffer>(tilesKept)
  readonly #recoverLeaf: RecoverLeaf
  #size: number

  constructor(directory: string, size: number, recoverLeaf: RecoverLeaf = (_, stored) => stored) {
    mkdirSync(directory, { recursive: true })
    this.#directory = directory
    this.#size = size
    this.#recoverLeaf = recoverLeaf
    for (const bytes of treeFileBytes(size)) this.#openFile(bytes)
    for (const file of this.#files.keys()) this.#loadEdge(file)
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

  /** Hashes of one tile of file `file`; fewer at its end. @throws log_damaged. */
  readTile(file: number, first: number, count: number): Buffer {
    if (this.#files[file] === undefined || first >= this.#countIn(file)) return Buffer.alloc(0)
    const tile = Math.floor(first / tileWidth)
    const start = (first % tileWidth) * hashBytes
    const end = start + count * hashBytes
    const known = this.#tiles.get(nameOf(file, tile))
    const hashes = known !== undefined && known.length >= end ? known : this.#loadTile(file, tile)
    return hashes.subarray(start, end)
  }

  /** Hashes of file `file` as they stand there. */
  readUnverified(file: number, first: number, count: number): Buffer {
    return this.#files[file]?.readEntries(first * hashBytes, count * hashBytes) ?? Buffer.alloc(0)
  }

  /** Verifies on the disk the tile with a position's leaf, and the higher tiles that begin there. One that cannot be computed again
   *  is left: it has a damaged record below it, which reports itself. */
  scrub(position: number): void {
    for (const file of this.#files.keys()) {
      const span = tileWidth ** (file + 1)
      if (file > 0 && position % span !== 0) return
      unlessDamaged(() => this.#loadTile(file, Math.floor(position / span)))
    }
  }

  write(): void {
    for (const file of this.#files) file.write()
  }

  async sync(): Promise<void> {
    await allSyncs(this.#files.map((file) => file.sync()))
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

  /** Nothing above vouches for the last, incomplete tile of a file, so it is compared with what lies below. */
  #loadEdge(file: number): void {
    const tile = Math.floor(this.#countIn(file) / tileWidth)
    const hashes = this.#recompute(file, tile)
    if (!hashes.equals(this.#storedTile(file, tile))) this.#overwrite(file, tile, hashes)
    for (const { level, index, hash } of subtreesOf(file, tile, hashes))
      this.#edge[level] = { index, hash }
  }

  #loadTile(file: number, tile: number): Buffer {
    const isTrue = (hashes: Buffer): boolean =>
      hashes.length === Math.min(tileWidth, this.#countIn(file) - tile * tileWidth) * hashBytes &&
      subtreesOf(file, tile, hashes).every(
        ({ level, index, hash }) => hash === this.#textAt(level, index),
      )
    let hashes = this.#storedTile(file, tile)
    if (!isTrue(hashes)) {
      hashes = this.#recompute(file, tile)
      if (!isTrue(hashes)) throw damagedTile(file, tile)
      this.#overwrite(file, tile, hashes)
    }
    return this.#tiles.set(nameOf(file, tile), hashes)
  }

  /** A tile as the level below has it. Where the two disagree, that level is recomputed in turn. */
  #recompute(file: number, tile: number): Buffer {
    const stored = this.#storedTile(file, tile)
    const hashes = Array.from({ length: stored.length / hashBytes }, (_, order) => {
      const index = tile * tileWidth + order
      const hash = stored.subarray(order * hashBytes, (order + 1) * hashBytes)
      if (file === 0) return this.#recoverLeaf(index, hash)
      if (rootOf(this.#storedTile(file - 1, index)) === hash.toString('base64')) return hash
      return Buffer.from(rootOf(this.#recompute(file - 1, index)), 'base64')
    })
    return Buffer.concat(hashes)
  }

  #storedTile(file: number, tile: number): Buffer {
    return this.readUnverified(file, tile * tileWidth, tileWidth)
  }

  #overwrite(file: number, tile: number, hashes: Buffer): void {
    this.#files[file]?.overwrite(tile * tileWidth * hashBytes, hashes)
  }

  #countIn(file: number): number {
    return Math.floor(this.#size / tileWidth ** file)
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

/** The complete subtrees that a tile consists of: one for a full tile. */
function subtreesOf(
  file: number,
  tile: number,
  hashes: Buffer,
): { readonly level: number; readonly index: number; readonly hash: string }[] {
  const subtrees = []
  for (let height = levelsPerFile, done = 0; height >= 0; height -= 1) {
    const width = 2 ** height
    if ((done + width) * hashBytes > hashes.length) continue
    const hash = rootOf(hashes.subarray(done * hashBytes, (done + width) * hashBytes))
    const index = (tile * tileWidth + done) / width
    subtrees.push({ level: file * levelsPerFile + height, index, hash })
    done += width
  }
  return subtrees
}

/** The root, in base64, over a power of two of hashes. */
function rootOf(hashes: Buffer, start = 0, end = hashes.length): string {
  if (end - start <= hashBytes) return hashes.toString('base64', start, end)
  const middle = (start + end) / 2
  return nodeHashText(rootOf(hashes, start, middle), rootOf(hashes, middle, end))
}

function damagedTile(file: number, tile: number): CratonError {
  const position = String(tile * tileWidth ** (file + 1))
  const message = `log/tree/${file} is damaged from position ${position} on, and so is a record there; replace this node, or restore a backup`
  return new CratonError('log_damaged', message, { position })
}

const nameOf = (level: number, index: number): number => index * 64 + level

/** `log/index`: the positions of each tenant's records, and of each of its event types. The log is cut into blocks, and a key
 *  `TERM/BLOCK` lists the offsets of the term's records in that block. It is local to a node, and can be built again. */
import { rm } from 'node:fs/promises'
import type { RecordLabel } from '../core/record.js'
import { keysBelow, read } from '../core/state.js'
import { isOutOfSpace } from './disk-errors.js'
import type { Pace } from './leveldb/database.js'
import { StateStore } from './state-store.js'

/** The records of a tenant, or those of one of its types. */
export interface Term {
  readonly tenant: number
  readonly typeTag?: string | undefined
}

/** The positions from `first` to `last`. */
export interface PositionRange {
  readonly first: number
  readonly last: number
  readonly isBackward: boolean
}

interface Coverage {
  /** The number of indexed records, in whole blocks. */
  readonly size: number
  /** The tree's root over them, which ties the index to one history. */
  readonly root: string
  /** Erasures up to this position have left no types here. */
  readonly erased: number
}

export const blockRecords = 1024
const blockDigits = 13
const blocksAtOnce = 8
const coverageKey = 'coverage'
const empty: Coverage = { size: 0, root: '', erased: -1 }

/** Changes must be made one at a time. */
export class Postings {
  readonly #store: StateStore
  #coverage: Coverage

  /** Starts empty if the files are damaged, or belong to other records. @param rootAt null beyond the end of the log. */
  static async open(directory: string, rootAt: (size: number) => string | null): Promise<Postings> {
    let store: StateStore | undefined
    try {
      store = await StateStore.open(directory)
      const coverage = (read(store, coverageKey) as Coverage | null) ?? empty
      if (coverage.size === 0 || rootAt(coverage.size) === coverage.root)
        return new Postings(store, coverage)
    } catch (error) {
      if (isOutOfSpace(error)) throw error
    }
    await store?.close()
    await rm(directory, { recursive: true, force: true })
    return new Postings(await StateStore.open(directory), empty)
  }

  private constructor(store: StateStore, coverage: Coverage) {
    this.#store = store
    this.#coverage = coverage
  }

  get coverage(): Coverage {
    return this.#coverage
  }

  get isDamaged(): boolean {
    return this.#store.damage !== null
  }

  /** Whether it must be opened again before it takes changes. */
  get hasFailed(): boolean {
    return this.#store.hasFailed
  }

  /** @throws log_damaged. */
  verify(pace?: Pace): Promise<void> {
    return this.#store.verify(pace)
  }

  /** Adds the next blocks. @param root of the log up to their end. */
  async add(labels: readonly RecordLabel[], root: string): Promise<void> {
    const { size } = this.#coverage
    for (let start = 0; start < labels.length; start += blockRecords) {
      for (const [name, offsets] of offsetsByTerm(labels.slice(start, start + blockRecords)))
        this.#store.put(keyOf(name, blockOf(size + start)), offsets.join())
    }
    await this.#commit({ size: size + labels.length, root })
  }

  /** The positions of a term, a block at a time. No iterator stays open in between, since that would delay an erasure. */
  async *find(term: Term, { first, last, isBackward }: PositionRange): AsyncGenerator<number[]> {
    const name = nameOf(term)
    const range = { from: keyOf(name, blockOf(first)), to: keyOf(name, blockOf(last) + 1) }
    for (let hasMore = first <= last; hasMore;) {
      const entries = []
      for await (const batch of this.#store.batches({
        ...range,
        limit: blocksAtOnce,
        reverse: isBackward,
      }))
        entries.push(...batch)
      hasMore = entries.length === blocksAtOnce
      for (const [key, offsets] of entries) {
        const positions = positionsIn(key, offsets).filter((at) => at >= first && at <= last)
        yield isBackward ? positions.reverse() : positions
        if (isBackward) range.to = key
        else range.from = `${key}\0`
      }
    }
  }

  /** Removes the types of some records of a tenant. Their bytes stay on the disk until `finishErasure`. */
  async removeTypes(tenant: number, positions: ReadonlySet<number>): Promise<void> {
    if (positions.size === 0) return
    const blocks = new Set([...positions].map(blockOf))
    await this.#store.flush()
    for await (const batch of this.#store.batches(keysBelow(`type/${tenant}`))) {
      for (const [key, offsets] of batch.filter(([key]) => blocks.has(blockIn(key)))) {
        const kept = positionsIn(key, offsets).filter((position) => !positions.has(position))
        if (kept.length === 0) this.#store.remove(key)
        else this.#store.put(key, kept.map((position) => position % blockRecords).join())
      }
      await this.#store.flush()
    }
  }

  async finishErasure(erased: number): Promise<void> {
    const { from, to } = keysBelow('type')
    await this.#store.compact(from, to)
    await this.#commit({ erased })
  }

  close(): Promise<void> {
    return this.#store.close()
  }

  async #commit(change: Partial<Coverage>): Promise<void> {
    const coverage = { ...this.#coverage, ...change }
    this.#store.put(coverageKey, JSON.stringify(coverage))
    await this.#store.flush()
    this.#coverage = coverage
  }
}

function offsetsByTerm(block: readonly RecordLabel[]): Map<string, number[]> {
  const found = new Map<string, number[]>()
  const add = (name: string, offset: number): void => {
    const offsets = found.get(name)
    if (offsets === undefined) found.set(name, [offset])
    else offsets.push(offset)
  }
  for (const [offset, { tenant, typeTag }] of block.entries()) {
    add(nameOf({ tenant }), offset)
    if (typeof typeTag === 'string') add(nameOf({ tenant, typeTag }), offset)
  }
  return found
}

function positionsIn(key: string, offsets: string): number[] {
  const start = blockIn(key) * blockRecords
  return offsets.split(',').map((offset) => start + Number(offset))
}

const nameOf = ({ tenant, typeTag }: Term): string =>
  typeTag === undefined ? `tenant/${tenant}` : `type/${tenant}/${typeTag}`

const keyOf = (name: string, block: number): string =>
  `${name}/${String(block).padStart(blockDigits, '0')}`
const blockIn = (key: string): number => Number(key.slice(-blockDigits))
const blockOf = (position: number): number => Math.floor(position / blockRecords)

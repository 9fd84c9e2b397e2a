import { rm } from 'node:fs/promises'
import path from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { CratonError } from '../../core/errors.js'
import type { RecordLabel } from '../../core/record.js'
import { erasureKey } from '../../core/state.js'
import { isDamage, unlessDamaged } from '../../store/damage.js'
import type { Pace } from '../../store/leveldb/database.js'
import type { EventLog } from '../../store/event-log.js'
import type { PositionRange, Term } from '../../store/postings.js'
import { blockRecords, Postings } from '../../store/postings.js'
import { Turns } from '../../store/turns.js'
import type { Category, CategorySources } from './categories.js'
import { inCategory } from './categories.js'
import { erasedRecords, openRecord, readRecords } from './records.js'
import { StreamNames } from './stream-names.js'
import type { Tenants } from './tenants.js'

const blocksAtOnce = 4
const removedAtOnce = 100_000

/** Finds the records of a tenant or a type. The index follows the log in the background; what it lacks is searched by labels, so
 *  results never depend on how far it is. */
export class EventIndex {
  readonly names = new StreamNames()
  readonly #log: EventLog
  readonly #tenants: Tenants
  readonly #directory: string
  readonly #changes = new Turns()
  #postings: Postings | null = null
  #problem: string | null = null
  #isClosed = false

  constructor(log: EventLog, tenants: Tenants, dataDirectory: string) {
    this.#log = log
    this.#tenants = tenants
    this.#directory = path.join(dataDirectory, 'log', 'index')
  }

  /** The number of indexed records. */
  get size(): number {
    return this.#postings?.coverage.size ?? 0
  }

  /** Why the index does not grow; null when it does. */
  get problem(): string | null {
    return this.#problem
  }

  /** Follows the log until `close`. */
  async run(): Promise<void> {
    while (!this.#isClosed) {
      try {
        await this.#change((postings) => this.#extend(postings))
        this.#problem = null
      } catch (error) {
        this.#problem = (error as Error).message
      }
      if (this.#problem !== null || this.#missingBlocks <= 0) await this.#log.synced.next()
    }
  }

  /** The positions of a term, in the order of the range. They may include others, such as a damaged record. */
  async *find(term: Term, range: PositionRange): AsyncGenerator<number[], void> {
    const postings = this.#postings?.isDamaged === false ? this.#postings : null
    const size = postings?.coverage.size ?? 0
    const parts = [
      postings?.find(term, { ...range, last: Math.min(range.last, size - 1) }) ?? [],
      this.#search(term, { ...range, first: Math.max(range.first, size) }),
    ]
    for (const part of range.isBackward ? parts.reverse() : parts) yield* part
  }

  /** Leaves out the positions of streams that are known to have another prefix. */
  inCategory(groups: AsyncIterable<number[]>, category: Category): AsyncGenerator<number[]> {
    const labelsAt: CategorySources['labelsAt'] = (positions) => this.#labelsAt(positions)
    return inCategory({ log: this.#log, names: this.names, labelsAt }, category, groups)
  }

  /** Verifies the files, and begins again if they are damaged. */
  async verify(pace?: Pace): Promise<void> {
    try {
      await this.#postings?.verify(pace)
    } catch (error) {
      if (!isDamage(error)) throw error
      await this.#change((postings) => this.#extend(postings))
    }
  }

  /** Removes the types of the events that were erased up to a position: a type can say much about a person. @throws unavailable. */
  async forgetErased(upTo: number): Promise<void> {
    await this.#change(async (postings) => {
      const { erased } = postings.coverage
      this.#log.labels.clear()
      this.names.clear()
      if (erased >= upTo) return
      for (const { id } of this.#tenants.list()) {
        if (Number(this.#log.state.get(erasureKey(id)) ?? -1) > erased)
          await this.#removeTypes(postings, id)
      }
      this.#log.requireReadable()
      await postings.finishErasure(upTo)
    }).catch((cause: unknown) => {
      const message = `log/index could not be cleaned: ${(cause as Error).message}`
      throw new CratonError('unavailable', message, {}, { cause })
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#changes.take(async () => this.#postings?.close())
  }

  get #missingBlocks(): number {
    return Math.floor((this.#log.durable.size - this.size) / blockRecords)
  }

  /** The files are opened here, so that a node with a full disk starts without them. */
  #change(work: (postings: Postings) => Promise<void>): Promise<void> {
    return this.#changes.take(async () => {
      if (this.#isClosed) throw new CratonError('unavailable', 'this node is stopping')
      this.#log.requireReadable()
      const old = this.#postings
      if (old !== null && (old.isDamaged || old.hasFailed)) {
        // On a full disk the old files still answer, and new ones could not be opened.
        if (!old.isDamaged) this.#log.disk.requireWritable()
        this.#postings = null
        await old.close()
        if (old.isDamaged) await rm(this.#directory, { recursive: true, force: true })
      }
      this.#postings ??= await Postings.open(this.#directory, (size) =>
        size > this.#log.size ? null : this.#rootAt(size),
      )
      await work(this.#postings)
    })
  }

  #rootAt(size: number): string {
    this.#log.requireReadable()
    return this.#log.root(size).toString('base64')
  }

  async #extend(postings: Postings): Promise<void> {
    const count = Math.min(this.#missingBlocks, blocksAtOnce) * blockRecords
    if (count <= 0) return
    this.#log.disk.requireWritable()
    const labels = await this.#readLabels(this.size, count)
    await this.#addTypes(labels)
    await postings.add(labels, this.#rootAt(this.size + count))
  }

  async *#search(
    { tenant, typeTag }: Term,
    { first, last, isBackward }: PositionRange,
  ): AsyncGenerator<number[]> {
    for (let done = 0; done <= last - first; done += blockRecords) {
      if (done > 0) await setImmediate()
      const count = Math.min(blockRecords, last - first + 1 - done)
      const from = isBackward ? last - done - count + 1 : first + done
      const all = Array.from({ length: count }, (_, order) => from + order)
      const labels = await this.#labelsAt(all)
      if (typeTag !== undefined) {
        const own = labels.filter((label): label is RecordLabel => label?.tenant === tenant)
        await this.#addTypes(own).catch((error: unknown) => {
          if (!isDamage(error)) throw error
        })
      }
      // What cannot be told is included, so that a read fails only if it gets as far as the damage.
      const hasType = (tag: RecordLabel['typeTag']): boolean =>
        typeTag === undefined || tag === undefined || tag === typeTag
      const positions = all.filter((_, order) => {
        const label = labels[order]
        return label === undefined || (label.tenant === tenant && hasType(label.typeTag))
      })
      yield isBackward ? positions.reverse() : positions
    }
  }

  /** The label of each position; undefined if its first line is damaged. @param positions rise or fall. */
  async #labelsAt(positions: readonly number[]): Promise<(RecordLabel | undefined)[]> {
    if ((positions[0] ?? 0) > (positions[1] ?? Infinity))
      return (await this.#labelsAt(positions.toReversed())).reverse()
    const found: (RecordLabel | undefined)[] = []
    while (found.length < positions.length) {
      const from = positions[found.length] as number
      const known = this.#log.labels.get(from)
      if (known !== undefined) {
        found.push(known)
        continue
      }
      let count = 1
      while (positions[found.length + count] === from + count) count += 1
      found.push(...(unlessDamaged(() => this.#log.labels.read(from, count)) ?? [undefined]))
      await setImmediate()
    }
    return found
  }

  async #readLabels(from: number, count: number): Promise<RecordLabel[]> {
    const labels = this.#log.labels.read(from, count)
    while (labels.length < count) {
      await setImmediate()
      labels.push(...this.#log.labels.read(from + labels.length, count - labels.length))
    }
    return labels
  }

  /** Decrypts the records whose labels lack the type. */
  async #addTypes(labels: readonly RecordLabel[]): Promise<void> {
    const { state } = this.#log
    const untyped = new Map(
      labels.filter(({ typeTag }) => typeTag === undefined).map((label) => [label.position, label]),
    )
    for await (const records of readRecords(this.#log, [[...untyped.keys()]])) {
      for (const record of records) {
        const label = untyped.get(record.position) as RecordLabel
        const { tenant } = label
        const tenantKeys = this.#tenants.has(tenant) ? await this.#tenants.keys(tenant) : null
        this.#log.requireReadable()
        const opened = tenantKeys && openRecord(state, record, tenant, tenantKeys)
        label.typeTag = opened && tenantKeys.typeTag(opened.event.type)
      }
    }
  }

  /** An event that retains data keeps its type. */
  async #removeTypes(postings: Postings, tenant: number): Promise<void> {
    const tenantKeys = await this.#tenants.keys(tenant)
    const positions = new Set<number>()
    for await (const records of erasedRecords(
      this.#log,
      tenant,
      tenantKeys,
      postings.coverage.erased,
    )) {
      for (const record of records)
        if (openRecord(this.#log.state, record, tenant, tenantKeys) === null)
          positions.add(record.position)
      if (positions.size < removedAtOnce) continue
      await postings.removeTypes(tenant, positions)
      positions.clear()
    }
    await postings.removeTypes(tenant, positions)
  }
}

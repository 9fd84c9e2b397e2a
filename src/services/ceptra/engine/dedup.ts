import type { IdKey } from './id-table.js'
import { IdTable } from './id-table.js'

/** Ids that came within one stretch of the leader's time. */
interface Generation {
  readonly since: number
  /** The newest event time among them. */
  newestEvent: number
  readonly ids: IdTable
}

/** A generation as plain data. */
export interface SavedGeneration {
  readonly since: number
  readonly newestEvent: number
  readonly records: Uint8Array
}

const generationMs = 5 * 60_000
/** Each lookup asks every generation: from so many on, a generation lasts in proportion to the time that all of them cover. */
const generationsUsual = 8
/** An id is remembered for at least this long, memory permitting. */
const retentionMs = 30 * 60_000
const bytesMaxDefault = 256 * 1024 * 1024

/** Which events came already, and at which index of the log. An id is forgotten half an hour after it came, if an event of that
 *  age would no longer be counted anyway; earlier only when memory runs out, whole generations at a time. */
export class Dedup {
  readonly #bytesMax: number
  #generations: Generation[] = []

  constructor(bytesMax = bytesMaxDefault) {
    this.#bytesMax = bytesMax
  }

  get size(): number {
    return this.#generations.reduce((total, { ids }) => total + ids.count, 0)
  }

  /** How far back it reaches. */
  windowMs(leaderMs: number): number {
    const oldest = this.#generations[0]
    return oldest === undefined ? retentionMs : Math.max(0, leaderMs - oldest.since)
  }

  /** The index at which a key came first; undefined when it did not. */
  find(key: IdKey): number | undefined {
    for (const { ids } of this.#generations) {
      const index = ids.find(key)
      if (index !== undefined) return index
    }
    return undefined
  }

  add(
    key: IdKey,
    index: number,
    { eventMs, leaderMs }: { eventMs: number; leaderMs: number },
  ): void {
    const generation = this.#current(leaderMs)
    generation.ids.add(key, index)
    generation.newestEvent = Math.max(generation.newestEvent, eventMs)
  }

  /** Forgets what is old enough.
   *  @param countedAfter events up to this time no query counts any more. */
  expire(leaderMs: number, countedAfter: number): void {
    for (;;) {
      const [oldest, next] = this.#generations
      if (oldest === undefined || next === undefined) return
      if (next.since > leaderMs - retentionMs || oldest.newestEvent > countedAfter) return
      this.#generations.shift()
    }
  }

  /** Finds an id whatever its source is, by looking at all. */
  findId(id: string): number | undefined {
    return this.#generations.map(({ ids }) => ids.findId(id)).find((index) => index !== undefined)
  }

  save(): SavedGeneration[] {
    return this.#generations.map(({ ids, ...times }) => ({ ...times, records: ids.records }))
  }

  load(generations: readonly SavedGeneration[]): void {
    this.#generations = generations.map(({ since, newestEvent, records }) => ({
      since,
      newestEvent,
      ids: new IdTable(records),
    }))
  }

  #current(leaderMs: number): Generation {
    const newest = this.#generations.at(-1)
    const roomBytes = this.#bytesMax / generationsUsual
    if (newest !== undefined && newest.ids.bytes < roomBytes) {
      const lastsMs = Math.max(generationMs, this.windowMs(newest.since) / generationsUsual)
      if (leaderMs < newest.since + lastsMs) return newest
    }
    while (this.#bytes + roomBytes > this.#bytesMax) this.#generations.shift()
    const made = { since: leaderMs, newestEvent: 0, ids: new IdTable() }
    this.#generations.push(made)
    return made
  }

  get #bytes(): number {
    return this.#generations.reduce((total, { ids }) => total + ids.bytes, 0)
  }
}

import type { IdKey, Sighting } from './id-table.js'
import { IdTable } from './id-table.js'
import type { SettingValues } from './settings.js'
import { defaultSettings } from './settings.js'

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

/** Which events came already, and at which index of the log. An id is forgotten `dedup_window_ms` after it came, if an event of that
 *  age would no longer be counted anyway; earlier only when memory runs out, whole generations at a time. */
export class Dedup {
  limits: Pick<SettingValues, 'dedup_window_ms' | 'dedup_bytes_max'> = defaultSettings
  #generations: Generation[] = []

  get size(): number {
    return this.#generations.reduce((total, { ids }) => total + ids.count, 0)
  }

  /** How far back it reaches. */
  windowMs(leaderMs: number): number {
    const oldest = this.#generations[0]
    return oldest === undefined ? this.limits.dedup_window_ms : Math.max(0, leaderMs - oldest.since)
  }

  /** Undefined for a key that is not known. */
  find(key: IdKey): Sighting | undefined {
    for (const { ids } of this.#generations) {
      const first = ids.find(key)
      if (first !== undefined) return first
    }
    return undefined
  }

  add(key: IdKey, seen: Sighting & { eventMs: number; leaderMs: number }): void {
    const { eventMs, leaderMs } = seen
    const generation = this.#current(leaderMs)
    generation.ids.add(key, seen)
    generation.newestEvent = Math.max(generation.newestEvent, eventMs)
  }

  /** Forgets what is old enough.
   *  @param countedAfter events up to this time no query counts any more. */
  expire(leaderMs: number, countedAfter: number): void {
    for (;;) {
      const [oldest, next] = this.#generations
      if (oldest === undefined || next === undefined) return
      if (next.since > leaderMs - this.limits.dedup_window_ms || oldest.newestEvent > countedAfter)
        return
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
    const bytesMax = this.limits.dedup_bytes_max
    const roomBytes = bytesMax / generationsUsual
    if (newest !== undefined && newest.ids.bytes < roomBytes) {
      const lastsMs = Math.max(generationMs, this.windowMs(newest.since) / generationsUsual)
      if (leaderMs < newest.since + lastsMs) return newest
    }
    while (this.#bytes + roomBytes > bytesMax) this.#generations.shift()
    const made = { since: leaderMs, newestEvent: 0, ids: new IdTable() }
    this.#generations.push(made)
    return made
  }

  get #bytes(): number {
    return this.#generations.reduce((total, { ids }) => total + ids.bytes, 0)
  }
}

import { setImmediate } from 'node:timers/promises'
import { CratonError } from '../../core/errors.js'
import { isDamage } from '../../store/damage.js'
import type { EventLog } from '../../store/event-log.js'
import { sliceBytes } from '../../store/log-files.js'
import type { ReadCopies, Repair, RepairStep } from '../../store/repair.js'
import { repairFrom, repairLog } from '../../store/repair.js'
import { Signal } from '../../store/signal.js'
import { tileWidth } from '../../store/tree-files.js'
import type { Logger } from '../telemetry/log.js'
import type { EventIndex } from './event-index.js'

interface ScrubberParts {
  readonly log: EventLog
  readonly index: EventIndex
  readonly readCopies: ReadCopies
  readonly logger: Logger
}

/** The pause after each slice, which bounds the cost: at most 1 MiB of records a second, and as much of the databases. */
const stepMs = 250
const betweenPassesMs = 60_000
/** How often a repair that has failed is tried again. */
const retryMs = 5000

/** Verifies the files of the log in the background, and repairs what it or a read finds damaged. */
export class Scrubber {
  readonly #parts: ScrubberParts
  readonly #closed = new Signal()
  #isClosed = false

  constructor(parts: ScrubberParts) {
    this.#parts = parts
  }

  /** Runs until `close`. @param onStateDamaged the state must be built again, which needs a restart. */
  async run(onStateDamaged: (error: CratonError) => void): Promise<void> {
    const { log } = this.#parts
    const { state, damage } = log
    await Promise.all([
      this.#repeat(
        () => this.#scrubRecords(),
        () => this.#closed.next(betweenPassesMs),
      ),
      this.#repeat(
        () => this.#scrubDatabases(),
        () => this.#closed.next(betweenPassesMs),
      ),
      this.#repeat(
        () => this.#repairKnown(),
        () => damage.found.next(retryMs),
      ),
      this.#repeat(
        async () => {
          if (state.damage !== null) onStateDamaged(state.damage)
          await Promise.resolve()
        },
        () => state.damaged.next(),
      ),
    ])
  }

  /** Checks and repairs everything now, without pauses. */
  async repairAll(): Promise<Repair> {
    const { log, index, readCopies, logger } = this.#parts
    const repair = await repairLog(log, readCopies)
    for (const place of repair.repaired) logger.warn({ ...place }, repairedMessage)
    await index.verify()
    await log.state.verify()
    return repair
  }

  close(): void {
    this.#isClosed = true
    this.#closed.notify()
    this.#parts.log.damage.found.notify()
  }

  async #repeat(work: () => Promise<void>, wait: () => Promise<void>): Promise<void> {
    const isOpen = (): boolean => !this.#isClosed
    while (isOpen()) {
      await work().catch((error: unknown) => {
        // The log is unavailable while a snapshot replaces it, and damage is reported by the health check.
        const isExpected = error instanceof CratonError && error.code === 'unavailable'
        if (isExpected || isDamage(error) || !isOpen()) return
        this.#parts.logger.warn({ problem: (error as Error).message }, 'A scrub or repair failed')
      })
      if (isOpen()) await wait()
    }
  }

  /** A pass begins anywhere, so that a node that is restarted often does not check the same records each time. */
  async #scrubRecords(): Promise<void> {
    const { size } = this.#parts.log
    const start = Math.floor((Math.random() * size) / tileWidth) * tileWidth
    for (const [from, to] of [
      [start, size],
      [0, start],
    ] as const) {
      for (let position = from; position < to;) {
        await this.#pause(sliceBytes)
        position = (await this.#step(position)).last + 1
      }
    }
  }

  async #scrubDatabases(): Promise<void> {
    const { log, index } = this.#parts
    // Both were verified when they were opened.
    await this.#closed.next(stepMs)
    await index.verify((bytes) => this.#pause(bytes))
    await log.state.verify((bytes) => this.#pause(bytes))
  }

  async #repairKnown(): Promise<void> {
    const { log } = this.#parts
    const tried = new Set<number>()
    const untried = (): number | undefined => log.damage.positions.find((at) => !tried.has(at))
    for (let position = untried(); position !== undefined && !this.#isClosed;) {
      await setImmediate()
      const { outcome, first, last } = await this.#step(position)
      for (const known of log.damage.positions)
        if (known >= first && known <= last) tried.add(known)
      // Damage often goes on behind the record that was found.
      position = outcome === 'repaired' && last + 1 < log.size ? last + 1 : untried()
    }
  }

  async #step(position: number): Promise<RepairStep> {
    const { log, readCopies, logger } = this.#parts
    const step = await repairFrom(log, position, readCopies)
    const { outcome, ...place } = step
    if (outcome === 'repaired') logger.warn(place, repairedMessage)
    return step
  }

  /** @throws unavailable after `close`. */
  async #pause(bytes: number): Promise<void> {
    if (!this.#isClosed) await this.#closed.next(stepMs * Math.ceil(bytes / sliceBytes))
    if (this.#isClosed) throw new CratonError('unavailable', 'this node is stopping')
  }
}

const repairedMessage = 'Records were damaged, and have been repaired'

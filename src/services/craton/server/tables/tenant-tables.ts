import type { ErasureReport } from '../../core/erasure-report.js'
import { CratonError } from '../../core/errors.js'
import { parseHead } from '../../core/record.js'
import { erasedMark, erasureKey, keys } from '../../core/state.js'
import type { FeedRecord, PlannedErasure, Preview } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import { Turns } from '../../store/turns.js'
import type { Logger } from '../telemetry/log.js'
import type { Database } from './database.js'
import { DatabaseEnded } from './database.js'
import { compareTables, withoutOldRows } from './erasure-report.js'
import type { TableStore } from './table-store.js'

/** A replay that makes no progress for so long has met a rule that never ends. */
const stalledMs = 600_000
/** An erasure does not wait longer for the old tables, just to report on them. */
const reportMs = 60_000
const reportsKept = 20

interface TablesParts {
  readonly tenant: number
  readonly log: EventLog
  readonly logger: Logger
  readonly store: TableStore
  /** The records of the streams that were erased after a position; null asks for a replay. */
  readonly readErased: (after: number) => Promise<readonly FeedRecord[] | null>
}

/** The report of one rebuild, which all erasures in its range of positions share. */
interface SharedReport {
  readonly after: number
  readonly upTo: number
  readonly report: ErasureReport
}

/** A tenant's live database, and a second one during a rebuild or a dry run. Each is marked with the last erasure that it was made after. */
export class TenantTables {
  readonly #parts: TablesParts
  readonly #turns = new Turns()
  readonly #rebuilds = new Turns()
  #reports: SharedReport[] = []
  #current: Database | null = null
  #next: Database | null = null
  /** The last erasure whose rows are known to be gone. */
  #erased: number | null = null
  #isEnded = false

  constructor(parts: TablesParts) {
    this.#parts = parts
  }

  get current(): Database | null {
    return this.#current?.isOpen === true ? this.#current : null
  }

  /** The running database. One whose files are damaged is made again from the log. */
  open(): Promise<Database> {
    if (this.current !== null) return Promise.resolve(this.current)
    return this.#turns.take(async () => {
      if (this.#current?.isOpen === true) return this.#current
      const { store, tenant } = this.#parts
      if (this.#isEnded) throw new DatabaseEnded(tenant)
      await this.#current?.close()
      // Tables that know of a later erasure than the log does were made from another log.
      const isForeign = ((await this.#readMark()) ?? -1) > this.#lastErasure
      if (isForeign || this.#current?.isBroken === true) await store.drop('live')
      this.#current = await store.open('live', markOf(this.#lastErasure))
      return this.#current
    })
  }

  /** Replays the log into a second database while the first one answers, and then lets it take the place of the first.
   *  @throws DatabaseEnded when the end of the server comes between. */
  rebuild(): Promise<void> {
    return this.#rebuilds.take(() => this.#replace((mark) => this.#replay(mark)))
  }

  /** Like `rebuild`, but where the rules allow, the second database is a copy without what depends on the erased events. */
  removeErased(): Promise<void> {
    const { tenant, logger } = this.#parts
    const build = async (mark: string): Promise<Database> => {
      const copy = await this.#copyWithoutErased(mark).catch((error: unknown) => {
        logger.warn(
          { tenant },
          `Tables could not be copied for an erasure: ${(error as Error).message}`,
        )
        return null
      })
      logger.info(
        { tenant, method: copy === null ? 'replay' : 'copy' },
        'Erased events are being removed from the tables',
      )
      return copy ?? this.#replay(mark)
    }
    return this.#rebuilds.take(() => this.#replace(build))
  }

  /** Whether the live database was made before the last erasure. Also removes what a crash left of a second one. */
  async hasErased(): Promise<boolean> {
    const last = this.#lastErasure
    if (last === this.#erased) return false
    await this.#rebuilds.take(() => this.#dropNext())
    // An earlier report may quote rows of the stream that is erased now.
    this.#reports = this.#reports.map((shared) =>
      shared.upTo < last ? withoutRows(shared) : shared,
    )
    const noted = await this.#turns.take(() => this.#readMark())
    if (noted !== null && noted !== last) return true
    this.#erased = last
    return false
  }

  /** Deletes the live database; the next query makes it again. */
  discard(): Promise<void> {
    return this.#turns.take(async () => {
      await this.#current?.close()
      await this.#parts.store.drop('live')
    })
  }

  /** What the erasure at a position changed here; null if this process has not rebuilt the tables for it. */
  reportOf(position: number): ErasureReport | null {
    return (
      this.#reports.find(({ after, upTo }) => position > after && position <= upTo)?.report ?? null
    )
  }

  /** Replays the log without a stream into a second database, and compares. */
  preview({ stream, ...links }: PlannedErasure): Promise<ErasureReport> {
    return this.#rebuilds.take(async () => {
      const position = this.#parts.log.size
      const live = await this.open()
      await catchUp(live, position - 1)
      const stopped = live.stopped.map(({ rule, position: at }) => ({ rule, position: at }))
      const preview = { stream, erasure: { position, stopped, ...links } }
      try {
        return await this.#compare(await this.#replay('preview', preview), stream)
      } finally {
        await this.#dropNext()
      }
    })
  }

  async close(): Promise<void> {
    await this.#turns.take(() => Promise.all([this.#current?.close(), this.#next?.close()]))
  }

  /** Closes for good, so that a rebuild under way opens nothing again. */
  end(): Promise<void> {
    this.#isEnded = true
    return this.close()
  }

  /** Deletes all databases for good. */
  async destroy(): Promise<void> {
    await this.end()
    await this.#rebuilds.take(() => this.#dropNext())
    await this.discard()
  }

  get #lastErasure(): number {
    return Number(this.#parts.log.state.get(erasureKey(this.#parts.tenant)) ?? -1)
  }

  async #readMark(): Promise<number | null> {
    const mark = await this.#parts.store.readMark('live')
    if (mark === null) return null
    return /^\d+$/.test(mark) ? Number(mark) : -1
  }

  async #replace(build: (mark: string) => Promise<Database>): Promise<void> {
    const upTo = this.#lastErasure
    try {
      const next = await build(markOf(upTo))
      const after = (await this.#readMark()) ?? upTo
      if (after < upTo) await this.#report(next, after, upTo)
      await catchUp(next, this.#parts.log.size - 1)
      await this.#turns.take(async () => {
        // Queries go to the new database from here on, and do not wait until the old one is closed and deleted.
        const old = this.#current
        this.#current = next
        await old?.close()
        await this.#parts.store.swap()
        this.#next = null
      })
    } finally {
      await this.#dropNext()
    }
  }

  /** @returns null if the log must be replayed. */
  async #copyWithoutErased(mark: string): Promise<Database | null> {
    const { store, log, readErased } = this.#parts
    const limits = { runMsMax: stalledMs }
    const live = await this.open()
    const records = await readErased((await this.#readMark()) ?? -1)
    if (records === null) return null
    await catchUp(live, log.size - 1, reportMs)
    if (!(await live.ask({ kind: 'can-erase', records }, limits))) return null
    await this.#dropNext()
    const next = await this.#turns.take(async () => {
      if (this.#isEnded) throw new DatabaseEnded(this.#parts.tenant)
      await this.#current?.close()
      await store.copy(mark)
      return (this.#next = await store.open('next', mark))
    })
    await catchUp(next, log.size - 1)
    if (!(await next.erase(records))) return null
    await catchUp(next, log.size - 1)
    return (await next.ask({ kind: 'scrub' }, limits)) ? next : null
  }

  /** A second database that has caught up with the log. */
  async #replay(mark: string, preview?: Preview): Promise<Database> {
    const { store, log } = this.#parts
    await this.#dropNext()
    const next = await this.#turns.take(async () => {
      if (this.#isEnded) throw new DatabaseEnded(this.#parts.tenant)
      this.#next = await store.open(preview === undefined ? 'next' : 'preview', mark, preview)
      return this.#next
    })
    await catchUp(next, log.size - 1)
    return next
  }

  /** An erasure must end also when the old tables are broken, so a report that fails is only logged. */
  async #report(next: Database, after: number, upTo: number): Promise<void> {
    const { tenant, logger } = this.#parts
    try {
      const report = withoutOldRows(await this.#compare(next))
      this.#reports = [...this.#reports, { after, upTo, report }].slice(-reportsKept)
    } catch (error) {
      logger.warn({ tenant }, `The erasure has no report: ${(error as Error).message}`)
    }
  }

  /** @param pretended a stream that counts as erased. */
  async #compare(after: Database, pretended?: string): Promise<ErasureReport> {
    const { log, tenant } = this.#parts
    const position = log.size - 1
    const before = await this.open()
    await Promise.all([catchUp(before, position, reportMs), catchUp(after, position)])
    const isErased = (at: number): boolean => {
      const [record] = at < 0 ? [] : log.read(at, 1)
      if (record === undefined) return false
      const { stream } = parseHead(record.head)
      return stream === pretended || log.state.get(keys.streamKeys(tenant, stream)) === erasedMark
    }
    return compareTables({ before, after, position, isErased })
  }

  async #dropNext(): Promise<void> {
    await this.#next?.close()
    this.#next = null
    await this.#parts.store.drop('next')
    await this.#parts.store.drop('preview')
  }
}

const markOf = (erasure: number): string => (erasure < 0 ? 'none' : String(erasure))

const withoutRows = ({ report, ...range }: SharedReport): SharedReport => ({
  ...range,
  report: {
    ...report,
    tables: report.tables.map((table) => ({ ...table, rows: [] })),
    parked: report.parked.map((event) => ({ ...event, error: '' })),
  },
})

/** Waits until all tables show the log up to a position, for as long as they make progress. */
async function catchUp(database: Database, position: number, idleMsMax = stalledMs): Promise<void> {
  for (;;) {
    const { steps } = database
    const deadlineMs = Date.now() + idleMsMax
    try {
      await database.reach(position, deadlineMs)
      await database.backfilled(null, deadlineMs)
      return
    } catch (error) {
      const isLate = error instanceof CratonError && !(error instanceof DatabaseEnded)
      if (!isLate || database.steps === steps) throw error
    }
  }
}

import { CratonError } from '../../core/errors.js'
import type {
  Answers,
  FeedRecord,
  Preview,
  Progress,
  Request,
  Stop,
  TableWarning,
} from '../../sql/messages.js'
import { isDamage } from '../../store/damage.js'
import type { EventLog } from '../../store/event-log.js'
import { Signal } from '../../store/signal.js'
import type { Logger } from '../telemetry/log.js'
import { Turns } from '../../store/turns.js'
import type { Host } from './host.js'
import { readBatch, takeRequest } from './feed.js'
import type { EventIndex } from '../events/event-index.js'

const batchRecords = 1000
/** When tables are far behind, and no backfill has to overtake the feed. */
const catchUpRecords = 5000
const closeMs = 5000
/** Events gather for so long unless somebody waits for them: a transaction costs as much as some dozens of them. */
const gatherMs = 100

export interface DatabaseParts {
  readonly tenant: number
  readonly log: EventLog
  readonly index: EventIndex
  readonly logger: Logger
  readonly preview?: Preview | undefined
}

/** What ends a request early. PGlite cannot be interrupted, so there one that has begun ends with the thread. */
export interface Limits {
  /** Counts from the moment that it is this request's turn. */
  readonly runMsMax?: number
  readonly signal?: AbortSignal | undefined
  /** Asked when it is this request's turn. Unlike the signal it never ends the database, which others share. */
  readonly isAbandoned?: () => boolean
  /** The names that it may read, none of which may be in a backfill; null for all. */
  readonly relations?: readonly string[] | null
}

/** The host ended through no fault of this request, so the next one may be asked the same. */
export class DatabaseEnded extends CratonError {
  constructor(tenant: number, why = 'the log of the server says why') {
    super('unavailable', `the tables of tenant ${tenant} were closed: ${why}`)
  }
}

type Ask = <Asked extends Request>(request: Asked) => Promise<Answers[Asked['kind']]>

/** A tenant's open tables, which this feeds with the log. */
export class Database {
  readonly tenant: number
  readonly host: Host
  /** The names of the cursors that end with it. A server's cursors are in other connections. */
  readonly cursors = new Set<string>()
  readonly #log: EventLog
  readonly #logger: Logger
  readonly #turns = new Turns()
  readonly #advanced = new Signal()
  readonly #wanted = new Signal()
  #progress: Progress | null = null
  /** Somebody waits until the tables are here. */
  #wantedPosition = -1
  #isOpen = true
  #isBroken = false
  /** The damaged record that the tables could not get past. */
  #damage: CratonError | null = null
  #steps = 0

  constructor(host: Host, key: Buffer, parts: DatabaseParts) {
    const { tenant, log, logger } = parts
    this.tenant = tenant
    this.#log = log
    this.#logger = logger
    this.host = host
    const end = (): void => {
      this.#isOpen = false
      this.#advanced.notify()
    }
    host.ended.then(end, end)
    this.#feed(key, parts).catch((error: unknown) => {
      this.#fail(error as Error)
    })
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Its files could not be opened, or took no events. */
  get isBroken(): boolean {
    return this.#isBroken
  }

  /** Tables that get no events any more, because a rule failed. */
  get failed(): readonly string[] {
    return this.#progress?.failed ?? []
  }

  get failedMigrations(): readonly string[] {
    return this.#progress?.failedMigrations ?? []
  }

  get stopped(): readonly Stop[] {
    return this.#progress?.stopped ?? []
  }

  /** Grows for as long as the tables take events or are backfilled. */
  get steps(): number {
    return this.#steps
  }

  get warnings(): readonly TableWarning[] {
    return this.#progress?.warnings ?? []
  }

  /** The log is in the tables up to here. */
  get position(): number {
    return this.#progress?.position ?? -1
  }

  /** @throws what the database refuses; DatabaseEnded. */
  ask<Asked extends Request>(request: Asked, limits: Limits = {}): Promise<Answers[Asked['kind']]> {
    return this.inTurn((ask) => ask(request), limits)
  }

  /** Runs work while no other request does. */
  inTurn<Value>(work: (ask: Ask) => Promise<Value>, limits: Limits = {}): Promise<Value> {
    return this.#turns.take(() => {
      if (!this.#isOpen) throw this.#ended()
      if (limits.relations !== undefined && this.#inBackfill(limits.relations) !== undefined)
        throw new DatabaseEnded(this.tenant, 'a backfill has begun; try again')
      return work(((request) => this.#run(request, limits)) as Ask)
    })
  }

  /** Resolves when the tables show everything up to a position. @throws unavailable after the deadline; DatabaseEnded. */
  async reach(position: number, deadlineMs: number): Promise<void> {
    this.#wantedPosition = Math.max(this.#wantedPosition, position)
    this.#wanted.notify()
    while (this.#progress === null || this.position < position) {
      if (!this.#isOpen) throw this.#ended()
      if (Date.now() > deadlineMs) throw new CratonError('unavailable', this.#whyBehind(position))
      await this.#advanced.next(1000)
    }
  }

  /** Resolves when none of the relations is being backfilled. @param relations null for all.
   *  @throws unavailable after the deadline; DatabaseEnded. */
  async backfilled(relations: readonly string[] | null, deadlineMs: number): Promise<void> {
    for (;;) {
      const waited = this.#inBackfill(relations)
      if (waited === undefined) return
      if (!this.#isOpen) throw this.#ended()
      if (Date.now() > deadlineMs)
        throw new CratonError('unavailable', `${waited} is being backfilled; try again`)
      await this.#advanced.next(1000)
    }
  }

  /** Takes the records of erased streams out, which may begin a backfill. @returns false if only a replay can. */
  async erase(records: readonly FeedRecord[]): Promise<boolean> {
    const progress = await this.ask({ kind: 'erase', records })
    if (progress === null) return false
    this.#advance(progress)
    // The feed runs the backfill, and may be waiting for the log.
    this.#log.changed.notify()
    return true
  }

  /** Resolves when the host has ended. */
  async close(): Promise<void> {
    const timer = setTimeout(() => {
      this.#kill()
    }, closeMs)
    await this.#turns.take(async () => {
      if (!this.#isOpen) return
      this.#isOpen = false
      const reply = await this.host.exchange({ kind: 'close' })
      if (reply !== null && 'value' in reply) this.host.release(reply.value)
      else this.host.kill()
    })
    await this.host.ended
    clearTimeout(timer)
  }

  async #run(request: Request, limits: Limits): Promise<unknown> {
    if (limits.isAbandoned?.() === true) throw cancelled('its client has left')
    if (limits.signal?.aborted === true) throw cancelled('its client asked for that')
    let reason: CratonError | undefined
    const unwatch = watchLimits(limits, (why) => {
      reason = why
      this.#kill()
    })
    const reply = await this.host.exchange(request)
    unwatch()
    if (reply === null) throw reason ?? this.host.whyEnded()
    if ('value' in reply) return reply.value
    throw new CratonError(reply.failure.code, reply.failure.message, reply.failure.fields)
  }

  #whyBehind(position: number): string {
    if (this.#progress !== null)
      return `the tables of tenant ${this.tenant} are at position ${this.position}, not yet at ${position}; try again`
    const activity = this.host.isBeingCreated === true ? 'created' : 'opened'
    return `the database of tenant ${this.tenant} is being ${activity}; try again`
  }

  #inBackfill(relations: readonly string[] | null): string | undefined {
    return this.#progress?.backfilling.find((name) => relations?.includes(name) ?? true)
  }

  /** A request that was not under way is not to blame for a crash. */
  #ended(): CratonError {
    if (this.#damage !== null) return this.#damage
    const reason = this.host.whyEnded()
    return reason instanceof DatabaseEnded ? reason : new DatabaseEnded(this.tenant)
  }

  async #feed(key: Buffer, source: DatabaseParts): Promise<void> {
    this.#advance(await this.ask({ kind: 'open', key }))
    this.#logger.debug({ tenant: this.tenant, position: this.position }, 'Tables were opened')
    while (this.#isOpen) {
      const isBackfilling = (): boolean => this.#progress?.backfilling.length !== 0
      const count = isBackfilling() ? batchRecords : catchUpRecords
      if (this.position >= this.#log.size - 1 && !isBackfilling()) {
        await this.#log.changed.next()
        continue
      }
      const { records, upTo } = await readBatch(source, this.position, count)
      const isLast = upTo === this.#log.size - 1
      this.#advance(await this.ask(takeRequest(source, records, upTo)))
      const isFew = this.#log.size - upTo < batchRecords && !isBackfilling()
      if (isLast && isFew && this.#wantedPosition <= this.position)
        await this.#wanted.next(gatherMs)
    }
  }

  #advance(progress: Progress): void {
    for (const table of progress.failed.filter((name) => !this.failed.includes(name))) {
      const message = 'A rule failed, and its table is stopped; see craton-admin projection status'
      this.#logger.error({ tenant: this.tenant, table }, message)
    }
    this.#progress = progress
    this.#steps += 1
    this.#advanced.notify()
  }

  #fail(error: Error): void {
    if (error instanceof DatabaseEnded) return
    this.#logger.error({ tenant: this.tenant }, `Tables cannot follow the log: ${error.message}`)
    this.#isBroken = error instanceof CratonError && error.code === 'sql_failed'
    if (isDamage(error)) this.#damage = error
    this.#kill()
  }

  #kill(): void {
    this.#isOpen = false
    this.host.kill()
  }
}

/** Calls `stop` when a request runs out of time or is cancelled. @returns what ends the watch. */
export function watchLimits(
  { runMsMax, signal }: Limits,
  stop: (reason: CratonError) => void,
): () => void {
  const cancel = (): void => {
    stop(cancelled('its client asked for that'))
  }
  const expire = (): void => {
    stop(cancelled(`it ran for more than ${(runMsMax ?? 0) / 1000} s`))
  }
  const timer = runMsMax === undefined ? undefined : setTimeout(expire, runMsMax)
  signal?.addEventListener('abort', cancel)
  return () => {
    signal?.removeEventListener('abort', cancel)
    clearTimeout(timer)
  }
}

export const cancelled = (why: string): CratonError =>
  new CratonError('sql_failed', `the statement was cancelled: ${why}`, { sqlstate: '57014' })

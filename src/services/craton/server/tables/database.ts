import type { ChildProcess } from 'node:child_process'
import { fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { deserialize } from 'node:v8'
import { CratonError } from '../../core/errors.js'
import type { Answers, Preview, Progress, Reply, Request, Stop } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import { Signal } from '../../store/signal.js'
import type { Logger } from '../telemetry/log.js'
import { Turns } from '../../store/turns.js'
import { takeRequest } from './feed.js'

const program = fileURLToPath(new URL('../../sql/process.js', import.meta.url))
const batchRecords = 1000
const closeMs = 5000
/** Events gather for so long unless somebody waits for them: a transaction costs as much as some dozens of them. */
const gatherMs = 100

export interface DatabaseParts {
  readonly tenant: number
  readonly log: EventLog
  readonly logger: Logger
  readonly preview?: Preview | undefined
}

/** What ends a request early. PostgreSQL cannot be interrupted here, so one that has begun ends with the process. */
export interface Limits {
  /** Counts from the moment that it is this request's turn. */
  readonly runMsMax?: number
  readonly signal?: AbortSignal | undefined
  /** Asked when it is this request's turn. Unlike the signal it never ends the process, which others share. */
  readonly isAbandoned?: () => boolean
}

/** The process ended through no fault of this request, so the next process may be asked the same. */
export class DatabaseEnded extends CratonError {
  constructor(tenant: number) {
    super(
      'unavailable',
      `the tables of tenant ${tenant} were closed; the log of the server says why`,
    )
  }
}

/** A tenant's tables, in a process of their own that this one feeds. */
export class Database {
  readonly tenant: number
  readonly #log: EventLog
  readonly #logger: Logger
  readonly #child: ChildProcess
  readonly #ended: Promise<void>
  readonly #turns = new Turns()
  readonly #advanced = new Signal()
  readonly #wanted = new Signal()
  /** Takes the reply to the request that is under way; null when the process has ended. */
  #onReply: (reply: Reply | null) => void = () => undefined
  #progress: Progress | null = null
  /** Somebody waits until the tables are here. */
  #wantedPosition = -1
  #isOpen = true
  #isBroken = false
  #steps = 0

  constructor(directory: string, key: Buffer, { tenant, log, logger, preview }: DatabaseParts) {
    this.tenant = tenant
    this.#log = log
    this.#logger = logger
    this.#child = fork(program, [directory], {
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    this.#child.stderr?.on('data', (words: Buffer) => {
      logger.warn({ tenant }, words.toString().trim())
    })
    this.#child.on('message', (bytes: Buffer) => {
      this.#onReply(deserialize(bytes) as Reply)
    })
    this.#child.on('error', () => {
      this.#kill()
    })
    this.#ended = new Promise((resolve) => {
      this.#child.once(this.#child.pid === undefined ? 'error' : 'exit', () => {
        this.#isOpen = false
        this.#onReply(null)
        this.#advanced.notify()
        resolve()
      })
    })
    this.#feed(key, preview).catch((error: unknown) => {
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

  get stopped(): readonly Stop[] {
    return this.#progress?.stopped ?? []
  }

  /** Grows for as long as the tables take events or are backfilled. */
  get steps(): number {
    return this.#steps
  }

  /** The log is in the tables up to here. */
  get position(): number {
    return this.#progress?.position ?? -1
  }

  /** @throws what the database refuses; DatabaseEnded. */
  ask<Asked extends Request>(request: Asked, limits: Limits = {}): Promise<Answers[Asked['kind']]> {
    return this.#turns.take(async () => {
      if (!this.#isOpen) throw new DatabaseEnded(this.tenant)
      return (await this.#run(request, limits)) as Answers[Asked['kind']]
    })
  }

  /** Resolves when the tables show everything up to a position. @throws unavailable after the deadline; DatabaseEnded. */
  async reach(position: number, deadlineMs: number): Promise<void> {
    this.#wantedPosition = Math.max(this.#wantedPosition, position)
    this.#wanted.notify()
    while (this.#progress === null || this.position < position) {
      if (!this.#isOpen) throw new DatabaseEnded(this.tenant)
      if (Date.now() > deadlineMs) {
        const message = `the tables of tenant ${this.tenant} are at position ${this.position}, not yet at ${position}; try again`
        throw new CratonError('unavailable', message)
      }
      await this.#advanced.next(1000)
    }
  }

  /** Resolves when none of the relations is being backfilled. @param relations null for all.
   *  @throws unavailable after the deadline; DatabaseEnded. */
  async backfilled(relations: readonly string[] | null, deadlineMs: number): Promise<void> {
    for (;;) {
      const waited = this.#progress?.backfilling.find((name) => relations?.includes(name) ?? true)
      if (waited === undefined) return
      if (!this.#isOpen) throw new DatabaseEnded(this.tenant)
      if (Date.now() > deadlineMs)
        throw new CratonError('unavailable', `${waited} is being backfilled; try again`)
      await this.#advanced.next(1000)
    }
  }

  /** Resolves when the process has ended. */
  async close(): Promise<void> {
    const timer = setTimeout(() => {
      this.#kill()
    }, closeMs)
    await this.#turns.take(async () => {
      if (!this.#isOpen) return
      this.#isOpen = false
      await this.#exchange({ kind: 'close' })
      if (this.#child.connected) this.#child.disconnect()
    })
    await this.#ended
    clearTimeout(timer)
  }

  async #run(request: Request, { runMsMax, signal, isAbandoned }: Limits): Promise<unknown> {
    if (isAbandoned?.() === true) throw cancelled('its client has left')
    if (signal?.aborted === true) throw cancelled('its client asked for that')
    let reason: CratonError | undefined
    const end = (why: string) => (): void => {
      reason = cancelled(why)
      this.#kill()
    }
    const cancel = end('its client asked for that')
    const timer =
      runMsMax === undefined
        ? undefined
        : setTimeout(end(`it ran for more than ${runMsMax / 1000} s`), runMsMax)
    signal?.addEventListener('abort', cancel)
    const reply = await this.#exchange(request)
    signal?.removeEventListener('abort', cancel)
    clearTimeout(timer)
    if (reply === null) throw reason ?? this.#whyEnded()
    if ('value' in reply) return reply.value
    throw new CratonError(reply.failure.code, reply.failure.message, reply.failure.fields)
  }

  #exchange(request: Request): Promise<Reply | null> {
    return new Promise((resolve) => {
      this.#onReply = resolve
      this.#child.send(request)
    })
  }

  #whyEnded(): CratonError {
    if (this.#child.signalCode === 'SIGKILL') return new DatabaseEnded(this.tenant)
    const message = `PostgreSQL crashed for tenant ${this.tenant}, and starts again; the log of the server says why`
    return new CratonError('sql_failed', message, { sqlstate: 'XX000' })
  }

  async #feed(key: Buffer, preview: Preview | undefined): Promise<void> {
    this.#advance(await this.ask({ kind: 'open', key }))
    this.#logger.debug({ tenant: this.tenant, position: this.position }, 'Tables were opened')
    while (this.#isOpen) {
      const records = this.#log.read(this.position + 1, batchRecords)
      const upTo = records.at(-1)?.position ?? this.position
      const isBackfilling = (): boolean => this.#progress?.backfilling.length !== 0
      if (records.length === 0 && !isBackfilling()) {
        await this.#log.changed.next()
        continue
      }
      const isLast = upTo === this.#log.size - 1
      const source = { log: this.#log, tenant: this.tenant, preview }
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
    this.#kill()
  }

  #kill(): void {
    this.#isOpen = false
    this.#child.kill('SIGKILL')
  }
}

const cancelled = (why: string): CratonError =>
  new CratonError('sql_failed', `the statement was cancelled: ${why}`, { sqlstate: '57014' })

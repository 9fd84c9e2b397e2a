import type { ChildProcess } from 'node:child_process'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import type { ErrorCode } from '../../core/errors.js'
import { CratonError } from '../../core/errors.js'
import { parseHead } from '../../core/record.js'
import { erasureKey, keys } from '../../core/state.js'
import type { Answers, FeedRecord, FromDatabase, Request } from '../../sql/messages.js'
import type { EventLog } from '../../store/event-log.js'
import { Signal } from '../../store/signal.js'
import type { Tenants } from '../events/tenants.js'

const program = fileURLToPath(new URL('../../sql/process.js', import.meta.url))
const batchRecords = 500
const queryMs = 30_000
/** A rebuild, or what a start has to catch up with, takes longer than a query. */
const longMs = 600_000
const closeMs = 5000
/** Events gather for so long unless somebody waits for them: a transaction costs as much as some dozens of them. */
const gatherMs = 100
const erasureMark = 'last-erasure'

interface Waiting {
  readonly resolve: (value: never) => void
  readonly reject: (error: Error) => void
  readonly timer: NodeJS.Timeout
}

/** What tables are made of. */
export interface Source {
  readonly log: EventLog
  /** The position of the newest event that was answered anywhere. @throws without a quorum. */
  readonly newest: () => Promise<number>
}

/** A tenant's tables, in a process of their own that this one feeds. */
export class Database {
  readonly tenant: number
  readonly ready: Promise<{ readonly socket: string }>
  /** Resolves when the process has ended, for whatever reason. */
  readonly ended: Promise<unknown>
  readonly #child: ChildProcess
  readonly #newest: Source['newest']
  readonly #waiting = new Map<number, Waiting>()
  readonly #advanced = new Signal()
  readonly #wanted = new Signal()
  #requests = 0
  #position = -1
  /** Somebody waits until the tables are here. */
  #wantedPosition = -1
  #failed: readonly string[] = []
  #isClosing = false

  constructor(tenant: number, directory: string, key: Buffer, { log, newest }: Source) {
    this.tenant = tenant
    this.#newest = newest
    this.#child = fork(program, [directory], {
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    this.#child.on('message', (message: FromDatabase) => {
      this.#receive(message, log)
    })
    this.ended = once(this.#child, 'exit').then(() => {
      this.#end()
    })
    this.#child.send(key.toString('base64'))
    this.ready = this.#start(log)
    this.ready.catch(() => undefined)
  }

  get isOpen(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null && !this.#isClosing
  }

  /** Tables that get no events any more, because a rule failed. */
  get failed(): readonly string[] {
    return this.#failed
  }

  /** The log is in the tables up to here. */
  get position(): number {
    return this.#position
  }

  /** @throws what the database refuses; unavailable when it takes too long, after which it is started anew. */
  async ask<Kind extends Request['kind']>(
    request: Extract<Request, { kind: Kind }>,
    limitMs = queryMs,
  ): Promise<Answers[Kind]> {
    await this.ready
    return this.#send(request, limitMs)
  }

  /** Resolves when the tables show everything up to a position. @throws unavailable. */
  async reach(position: number): Promise<void> {
    await this.ready
    this.#want(position)
    const deadline = Date.now() + queryMs
    while (this.#position < position) {
      if (!this.isOpen || Date.now() > deadline) {
        throw new CratonError(
          'unavailable',
          `the tables of tenant ${this.tenant} are at position ${this.#position}, not yet at ${position}`,
        )
      }
      await this.#advanced.next(1000)
    }
  }

  async close(): Promise<void> {
    if (!this.isOpen) return
    this.#isClosing = true
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), closeMs)
    this.#send({ kind: 'close' }, closeMs).catch(() => undefined)
    await this.ended
    clearTimeout(timer)
  }

  #send<Kind extends Request['kind']>(
    request: Extract<Request, { kind: Kind }>,
    limitMs: number,
  ): Promise<Answers[Kind]> {
    return new Promise((resolve, reject) => {
      this.#requests += 1
      const id = this.#requests
      const timer = setTimeout(() => this.#child.kill('SIGKILL'), limitMs)
      this.#waiting.set(id, { resolve, reject, timer })
      this.#child.send({ id, ...request })
    })
  }

  async #start(log: EventLog): Promise<{ readonly socket: string }> {
    const socket = await new Promise<string>((resolve, reject) => {
      this.#child.on('message', (message: FromDatabase) => {
        if (message.kind !== 'ready') return
        this.#position = message.position
        resolve(message.socket)
      })
      this.#child.once('exit', () => {
        reject(new CratonError('unavailable', `the tables of tenant ${this.tenant} did not open`))
      })
    })
    this.#feed(log).catch(() => this.#child.kill('SIGKILL'))
    return { socket }
  }

  async #feed(log: EventLog): Promise<void> {
    while (this.isOpen) {
      const records = log.read(this.#position + 1, batchRecords)
      const last = records.at(-1)
      if (last === undefined) {
        await log.changed.next()
        continue
      }
      const own = records.flatMap(({ position, head, stored }): FeedRecord[] => {
        const { tenant, time, version, stream } = parseHead(head)
        const streamKeys = log.state.get(keys.streamKeys(tenant, stream))
        return tenant === this.tenant ? [{ position, time, version, stored, streamKeys }] : []
      })
      const took = await this.#send({ kind: 'take', records: own, upTo: last.position }, longMs)
      this.#failed = took.failed
      this.#position = took.position
      this.#advanced.notify()
      const isBehind = records.length === batchRecords || this.#wantedPosition > this.#position
      if (!isBehind) await this.#wanted.next(gatherMs)
    }
  }

  #want(position: number): void {
    this.#wantedPosition = Math.max(this.#wantedPosition, position)
    this.#wanted.notify()
  }

  /** Where a question begins that must see what was answered before it. */
  async #locateNewest(): Promise<number> {
    const position = await this.#newest()
    this.#want(position)
    return position
  }

  #receive(message: FromDatabase, log: EventLog): void {
    if (message.kind === 'ready') return
    if (message.kind === 'locate') {
      const { id, time } = message
      const position = time === null ? this.#locateNewest() : Promise.resolve(lastAt(log, time))
      position
        .catch(() => null)
        .then((found) => this.#child.send({ kind: 'located', id, position: found }))
        .catch(() => undefined)
      return
    }
    const waiting = this.#waiting.get(message.id)
    this.#waiting.delete(message.id)
    clearTimeout(waiting?.timer)
    if (message.kind === 'answer') waiting?.resolve(message.value as never)
    else {
      const { code, message: text, fields } = message.failure
      waiting?.reject(new CratonError(code as ErrorCode, text, fields))
    }
  }

  #end(): void {
    for (const { reject, timer } of this.#waiting.values()) {
      clearTimeout(timer)
      const message = `the query was ended: it took longer than ${queryMs / 1000} s, or another one did`
      reject(new CratonError('unavailable', message, { sqlstate: '57014' }))
    }
    this.#waiting.clear()
    this.#advanced.notify()
  }
}

/** The databases that are open. Each takes some hundred megabytes, so those asked longest ago are closed. */
export class Databases {
  readonly #directory: string
  readonly #tenants: Tenants
  readonly #source: Source
  readonly #openMax: number
  readonly #open = new Map<number, Promise<Database>>()
  readonly #running = new Set<Database>()

  constructor(directory: string, tenants: Tenants, source: Source, openMax: number) {
    this.#directory = directory
    this.#tenants = tenants
    this.#source = source
    this.#openMax = openMax
  }

  /** Those whose processes run. */
  opened(): Database[] {
    return [...this.#running]
  }

  async get(tenant: number): Promise<Database> {
    const database = this.#open.get(tenant) ?? this.#start(tenant)
    this.#open.delete(tenant)
    this.#open.set(tenant, database)
    await this.#closeOldest()
    return database
  }

  /** Ends and removes the tables that still show erased events; they are made again without them. */
  async dropErased(): Promise<void> {
    for (const { id } of this.#tenants.list()) {
      if (!this.#isStale(id)) continue
      await (await this.#open.get(id))?.close()
      this.#remove(id)
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#open.values()].map(async (database) => (await database).close()))
  }

  async #start(tenant: number): Promise<Database> {
    const directory = this.#directoryOf(tenant)
    if (this.#isStale(tenant)) this.#remove(tenant)
    mkdirSync(directory, { recursive: true })
    writeFileSync(path.join(directory, erasureMark), this.#lastErasure(tenant))
    try {
      const key = await this.#tenants.rawKey(tenant)
      const database = new Database(tenant, directory, key, this.#source)
      this.#running.add(database)
      database.ended.then(() => this.#forget(database)).catch(() => undefined)
      return database
    } catch (error) {
      this.#open.delete(tenant)
      throw error
    }
  }

  /** A directory notes the last erasure that it was made after. */
  #isStale(tenant: number): boolean {
    const mark = path.join(this.#directoryOf(tenant), erasureMark)
    return existsSync(mark) && readFileSync(mark, 'utf8') !== this.#lastErasure(tenant)
  }

  #remove(tenant: number): void {
    rmSync(this.#directoryOf(tenant), { recursive: true, force: true })
  }

  #lastErasure(tenant: number): string {
    return this.#source.log.state.get(erasureKey(tenant)) ?? 'none'
  }

  #directoryOf(tenant: number): string {
    return path.join(this.#directory, `tenant_${String(tenant).padStart(3, '0')}`)
  }

  #forget(database: Database): void {
    this.#running.delete(database)
    this.#open.delete(database.tenant)
  }

  async #closeOldest(): Promise<void> {
    if (this.#open.size <= this.#openMax) return
    const [oldest] = this.#open
    if (oldest === undefined) return
    this.#open.delete(oldest[0])
    await (await oldest[1]).close()
  }
}

/** The last position written at a time or before, by halving: times never fall. */
export function lastAt(log: EventLog, time: string): number {
  const wanted = new Date(time)
  if (Number.isNaN(wanted.getTime())) return -1
  const iso = wanted.toISOString()
  let low = 0
  let high = log.size
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const [record] = log.read(middle, 1)
    if (record !== undefined && parseHead(record.head).time <= iso) low = middle + 1
    else high = middle
  }
  return low - 1
}

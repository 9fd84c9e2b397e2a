import type { ChildProcess } from 'node:child_process'
import { fork } from 'node:child_process'
import { constants, cp } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { deserialize } from 'node:v8'
import type { CratonError } from '../../core/errors.js'
import { snapshotLost, splitFrames, sqlError } from '../../sql/frames.js'
import type { Known } from '../../sql/lazy-tables.js'
import type { Reply, Request, TableWarning } from '../../sql/messages.js'
import { copiedName } from '../../sql/messages.js'
import type { Emit, Read } from '../../sql/reading.js'
import type { Logger } from '../telemetry/log.js'
import type { Backend, Location, ReadLimits, SqlConnection, Use } from './backend.js'
import type { Host } from './host.js'
import type { Database } from './database.js'
import { DatabaseEnded } from './database.js'

const program = fileURLToPath(new URL('../../sql/process.js', import.meta.url))
/** About what an open database takes of `projections.cache_size`. */
const databaseBytes = 256 * 1024 * 1024
/** How long a process whose database was closed waits for another. */
const spareMs = 10_000

/** Tables in PGlite, with a process for each open database. A process that is done serves the next tenant: it has PostgreSQL compiled. */
export class EmbeddedBackend implements Backend {
  readonly openMax: number
  readonly whenFull: string
  readonly fault = null
  readonly place = null
  readonly connectionLimits = []
  readonly #logger: Logger
  readonly #nameOf: (tenant: number) => string
  readonly #spares = new Map<ChildProcess, NodeJS.Timeout>()
  /** Of the databases that each tenant has closed since it last opened one, by generation. A swap closes two. */
  readonly #closed = new Map<number, Map<string, Known | null>>()

  constructor(cacheBytes: number, logger: Logger, nameOf: (tenant: number) => string) {
    this.openMax = Math.max(1, Math.floor(cacheBytes / databaseBytes))
    this.whenFull = `projections.cache_size has room for the tables of ${this.openMax} tenants, and all are in use; raise it, or try again`
    this.#logger = logger
    this.#nameOf = nameOf
  }

  /** `pg_dump` refuses a server that is newer than itself. Its queries for version 15 work on this one. */
  version(application: string | undefined): Promise<string> {
    return Promise.resolve(application === 'pg_dump' ? '15.0' : '19.0')
  }

  start(location: Location): Promise<Host> {
    const { tenant, generation } = location
    const closed = this.#closed.get(tenant)
    this.#closed.delete(tenant)
    const host = new ProcessHost(this.#takeProcess(), location, {
      name: this.#nameOf(tenant),
      known: closed?.get(generation) ?? null,
      logger: this.#logger,
      keep: (child, known) => {
        this.#closed.set(tenant, new Map(this.#closed.get(tenant)).set(generation, known))
        this.#spares.set(
          child,
          setTimeout(() => {
            this.#dismiss(child)
          }, spareMs),
        )
      },
    })
    return Promise.resolve(host)
  }

  copy(from: Location, to: Location): Promise<void> {
    return cp(from.directory, path.join(to.directory, copiedName), {
      recursive: true,
      mode: constants.COPYFILE_FICLONE,
    })
  }

  sweep(): Promise<void> {
    return Promise.resolve()
  }

  dropAbandoned(): Promise<void> {
    return Promise.resolve()
  }

  connect(): SqlConnection {
    return new EmbeddedConnection()
  }

  close(): Promise<void> {
    for (const child of this.#spares.keys()) this.#dismiss(child)
    return Promise.resolve()
  }

  #takeProcess(): ChildProcess {
    for (const [child, timer] of this.#spares) {
      clearTimeout(timer)
      this.#spares.delete(child)
      if (child.connected) return child
    }
    const child = fork(program, {
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    return child.on('error', () => child.kill('SIGKILL'))
  }

  #dismiss(child: ChildProcess): void {
    clearTimeout(this.#spares.get(child))
    this.#spares.delete(child)
    child.kill('SIGKILL')
  }
}

interface HostParts {
  /** What `current_database()` returns. */
  readonly name: string
  readonly known: Known | null
  readonly logger: Logger
  /** Takes back a process that has closed its database. */
  readonly keep: (child: ChildProcess, known: Known | null) => void
}

class ProcessHost implements Host {
  readonly generation: string
  readonly ended: Promise<void>
  readonly #location: Location
  readonly #parts: HostParts
  readonly #child: ChildProcess
  #end: () => void = () => undefined
  #hasEnded = false
  #onReply: (reply: Reply | null) => void = () => undefined

  constructor(child: ChildProcess, location: Location, parts: HostParts) {
    this.generation = location.generation
    this.#location = location
    this.#parts = parts
    this.#child = child
    const warn = (words: Buffer): void => {
      parts.logger.warn({ tenant: location.tenant }, words.toString().trim())
    }
    const receive = (bytes: Buffer): void => {
      this.#onReply(deserialize(bytes) as Reply)
    }
    this.ended = new Promise((resolve) => {
      this.#end = () => {
        child.off('message', receive).off('close', this.#end).off('error', this.#end)
        child.stderr?.off('data', warn)
        this.#hasEnded = true
        this.#onReply(null)
        resolve()
      }
    })
    child.stderr?.on('data', warn)
    child.on('message', receive).once(child.pid === undefined ? 'error' : 'close', this.#end)
  }

  exchange(request: Request): Promise<Reply | null> {
    if (this.#hasEnded) return Promise.resolve(null)
    const place = {
      directory: this.#location.directory,
      name: this.#parts.name,
      known: this.#parts.known,
    }
    return new Promise((resolve) => {
      this.#onReply = resolve
      this.#child.send(request.kind === 'open' ? { ...request, ...place } : request)
    })
  }

  whyEnded(): CratonError {
    const { tenant } = this.#location
    if (this.#child.signalCode === 'SIGKILL') return new DatabaseEnded(tenant)
    return sqlError(
      'XX000',
      `PostgreSQL crashed for tenant ${tenant}, and starts again; the log of the server says why`,
    )
  }

  release(answer: unknown): void {
    if (this.#hasEnded) return
    this.#end()
    this.#parts.keep(this.#child, answer as Known | null)
  }

  kill(): void {
    if (!this.#hasEnded) this.#child.kill('SIGKILL')
  }
}

/** All clients of a tenant share PGlite's one session, and take turns in it. */
class EmbeddedConnection implements SqlConnection {
  #pin: { readonly position: number; readonly generation: string } | null = null
  /** The database that ran the last statement, and so has the cursors. */
  #last: Database | null = null

  async read(
    use: Use,
    read: Read,
    { isPinned, ...limits }: ReadLimits,
    emit: Emit,
  ): Promise<readonly TableWarning[]> {
    const { answer, warnings } = await use(async (database) => {
      const { generation } = database.host
      if (isPinned && this.#pin === null) {
        // The schema that the transaction may need is created first: `pg_dump` fails if one appears while it reads the catalog.
        await database.ask({ kind: 'era', position: database.position })
        this.#pin = { position: database.position, generation }
      }
      const pin = isPinned ? this.#pin : null
      if (pin !== null && pin.generation !== generation) throw snapshotLost()
      await database.reach(pin?.position ?? -1, Date.now() + (limits.runMsMax ?? 0))
      this.#last = database
      const request = { kind: 'read', read, pinned: pin?.position ?? null } as const
      return { answer: await database.ask(request, limits), warnings: database.warnings }
    })
    await emit(splitFrames(answer))
    return warnings
  }

  unpin(): Promise<void> {
    this.#pin = null
    return Promise.resolve()
  }

  async closeCursor(name: string): Promise<void> {
    const read = { sql: `CLOSE ${name}`, settings: new Map(), asOf: null }
    await this.#last?.ask({ kind: 'read', read, pinned: null }).catch(() => undefined)
  }

  close(): void {
    this.#last = null
  }
}

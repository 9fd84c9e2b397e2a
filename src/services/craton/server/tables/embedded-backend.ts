import { constants, cp } from 'node:fs/promises'
import path from 'node:path'
import type { Known } from '../../sql/lazy-tables.js'
import { copiedName } from '../../sql/messages.js'
import type { Logger } from '../telemetry/log.js'
import type { Backend, Location, OpenLocation, SqlConnection } from './backend.js'
import { EmbeddedConnection } from './embedded-connection.js'
import { EmbeddedProcess } from './embedded-process.js'
import type { Host } from './host.js'
import { bufferBytesBeside, slotsIn } from './memory-budget.js'
import { ThreadHost } from './thread-host.js'

interface BackendParts {
  /** The folder of all databases. */
  readonly directory: string
  readonly cacheBytes: number
  readonly logger: Logger
  readonly nameOf: (tenant: number) => string
}

/** Tables in PGlite: one process, which starts with the first database, and a thread in it for each open one. */
export class EmbeddedBackend implements Backend {
  readonly openMax: number
  readonly whenFull: string
  readonly fault = null
  readonly place = null
  readonly connectionLimits = []
  readonly #parts: BackendParts
  /** Of the databases that each tenant has closed since it last opened one, by generation. A swap closes two. */
  readonly #closed = new Map<number, Map<string, Known | null>>()
  #process: EmbeddedProcess | null = null

  constructor(parts: BackendParts) {
    this.openMax = slotsIn(parts.cacheBytes)
    this.whenFull = `projections.cache_size has room for the tables of ${this.openMax} tenants, and all are in use; raise it, or try again`
    this.#parts = parts
  }

  /** `pg_dump` refuses a server that is newer than itself. Its queries for version 15 work on this one. */
  version(application: string | undefined): Promise<string> {
    return Promise.resolve(application === 'pg_dump' ? '15.0' : '19.0')
  }

  start(location: OpenLocation): Promise<Host> {
    const { tenant, generation } = location
    const { directory, logger, nameOf } = this.#parts
    const closed = this.#closed.get(tenant)
    this.#closed.delete(tenant)
    if (this.#process === null || this.#process.hasEnded)
      this.#process = new EmbeddedProcess(directory, logger)
    const host = new ThreadHost(this.#process, location, {
      bufferBytes: bufferBytesBeside(this.#process.threadCount),
      name: nameOf(tenant),
      known: closed?.get(generation) ?? null,
      logger,
      remember: (known) => {
        this.#closed.set(tenant, new Map(this.#closed.get(tenant)).set(generation, known))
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
    this.#process?.kill()
    return Promise.resolve()
  }
}

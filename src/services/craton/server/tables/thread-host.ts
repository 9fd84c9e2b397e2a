import { deserialize, serialize } from 'node:v8'
import type { CratonError } from '../../core/errors.js'
import { sqlError } from '../../sql/frames.js'
import type { Known } from '../../sql/lazy-tables.js'
import type { Reply, Request } from '../../sql/messages.js'
import type { ThreadEvent, ThreadRequest } from '../../sql/process-messages.js'
import type { Logger } from '../telemetry/log.js'
import type { OpenLocation } from './backend.js'
import { DatabaseEnded } from './database.js'
import type { EmbeddedProcess, Thread } from './embedded-process.js'
import type { Host } from './host.js'
import { slotsOf } from './memory-budget.js'

interface HostParts {
  /** What `current_database()` returns. */
  readonly name: string
  readonly bufferBytes: number
  readonly known: Known | null
  readonly logger: Logger
  /** Takes what the database said when it was closed. */
  readonly remember: (known: Known | null) => void
}

/** One open database of PGlite. */
export class ThreadHost implements Host {
  readonly generation: string
  readonly ended: Promise<void>
  readonly #location: OpenLocation
  readonly #parts: HostParts
  readonly #thread: Thread
  #onEnd: () => void = () => undefined
  #onReply: (reply: Reply | null) => void = () => undefined
  #state: 'running' | 'ending' | 'ended' | 'crashed' = 'running'
  #isBeingCreated = false
  #slots = 1

  constructor(process: EmbeddedProcess, location: OpenLocation, parts: HostParts) {
    this.generation = location.generation
    this.#location = location
    this.#parts = parts
    this.ended = new Promise((resolve) => {
      this.#onEnd = resolve
    })
    this.#thread = process.startThread((event) => {
      this.#receive(event)
    })
  }

  get isBeingCreated(): boolean {
    return this.#isBeingCreated
  }

  get slots(): number {
    return this.#slots
  }

  exchange(request: Request): Promise<Reply | null> {
    if (this.#state !== 'running') return this.ended.then(() => null)
    const { directory, liveDirectory } = this.#location
    const { name, bufferBytes, known } = this.#parts
    const sent: ThreadRequest =
      request.kind === 'open'
        ? { ...request, directory, liveDirectory, name, bufferBytes, known }
        : request
    return new Promise((resolve) => {
      this.#onReply = resolve
      this.#thread.request(serialize(sent))
    })
  }

  whyEnded(): CratonError {
    const { tenant } = this.#location
    if (this.#state !== 'crashed') return new DatabaseEnded(tenant)
    return sqlError(
      'XX000',
      `PostgreSQL crashed for tenant ${tenant}, and starts again; the log of the server says why`,
    )
  }

  release(answer: unknown): void {
    this.#parts.remember(answer as Known | null)
    this.kill()
  }

  kill(): void {
    if (this.#state !== 'running') return
    this.#state = 'ending'
    this.#thread.end()
  }

  #receive(event: ThreadEvent): void {
    switch (event.kind) {
      case 'reply':
        this.#isBeingCreated = false
        this.#slots = slotsOf(event.memoryBytes)
        this.#onReply(deserialize(event.bytes) as Reply)
        return
      case 'warning':
        this.#parts.logger.warn({ tenant: this.#location.tenant }, event.message)
        return
      case 'creating':
        this.#isBeingCreated = true
        return
      case 'damaged':
        this.#state = 'ending'
        this.#parts.logger.warn(
          { tenant: this.#location.tenant, problem: event.problem },
          'Tables are damaged, and are made again from the log',
        )
        return
      case 'ended':
        this.#state = event.hasCrashed && this.#state !== 'ending' ? 'crashed' : 'ended'
        this.#onReply(null)
        this.#onEnd()
    }
  }
}

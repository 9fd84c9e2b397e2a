import { randomUUID } from 'node:crypto'
import { setTimeout } from 'node:timers/promises'
import { emitResponseWarnings, HttpClient, keysOf, readLines, warnUnknown } from 'clustor/service'
import type { HttpResponse } from 'clustor/service'
import type { ErasureReport } from '../core/erasure-report.js'
import type { ErrorCode } from '../core/errors.js'
import { CratonError, errorTable } from '../core/errors.js'
import type { CloudEvent } from '../core/event.js'
import { parseKeepingDigits } from '../core/json.js'
import { keepAliveMs } from '../core/keep-alive.js'
import { originHeader } from '../core/origin.js'
import type { SqlResult, Projection, Schema } from '../sql/messages.js'
import { exactJson } from './exact-json.js'
import { retry, retryPauseMs } from './retry.js'
import type { TlsOptions } from './transport.js'
import { requestFrom } from './transport.js'

/** An event to be written. What is absent the server fills in; with an `id` of its own an event is written once, however often
 *  it is sent within a day. */
export interface NewEvent extends Partial<CloudEvent> {
  readonly subject: string
  readonly type: string
}

export interface Append {
  readonly events?: readonly NewEvent[]
  /** The version that a stream must have; 0: it must not exist; `exists`: any but 0. */
  readonly expect?: Readonly<Record<string, number | 'exists'>>
  /** Moves a consumer's cursor together with the events, or not at all. */
  readonly cursor?: {
    readonly name: string
    readonly from: number
    readonly to: number
    /** The origin that `to` was read under. */
    readonly origin?: string | undefined
  }
}

export interface Appended {
  readonly position: string
  readonly versions: Readonly<Record<string, number>>
  readonly receipt?: string
  readonly duplicate?: true
}

export interface StoredEvent extends CloudEvent {
  readonly position: string
  readonly version: number
  /** With `annotate`: the origin to store beside `position`. */
  readonly cratonorigin?: string
  /** With `annotate`: the name under which `$erasures` reports the erasure of its stream. */
  readonly cratonpseudonym?: string
}

export interface ClientOptions {
  /** Such as http://127.0.0.1:7000; several nodes are tried in turn. */
  readonly endpoints: readonly string[]
  /** Number or name. */
  readonly tenant?: number | string
  readonly apiKey?: string
  /** For endpoints that begin with https. */
  readonly tls?: TlsOptions
  readonly timeoutMs?: number
  /** How long a call that is safe to repeat is retried while no node can answer it. Default: 15 s; 0 turns retries off. */
  readonly retryMs?: number
}

export interface ReadOptions {
  readonly stream?: string
  /** Streams whose name begins with this. */
  readonly streamPrefix?: string
  /** Events of this type, or of any of these. */
  readonly type?: string | readonly string[]
  /** With `stream`: this version and later ones. */
  readonly fromVersion?: number
  /** Positions above this one. */
  readonly after?: number
  /** The origin that `after` was read under. If a recovery has abandoned that position, the read fails with `history_changed`. */
  readonly origin?: string | undefined
  /** Adds `cratonorigin` and `cratonpseudonym` to each event. */
  readonly annotate?: boolean
  /** Positions below this one. */
  readonly before?: number
  /** `backward` begins with the newest event. */
  readonly direction?: 'forward' | 'backward'
  readonly limit?: number
  readonly consistency?: 'linearizable' | 'local' | `after:${number}`
}

const clientKeys = keysOf<ClientOptions>({
  endpoints: 0,
  tenant: 0,
  apiKey: 0,
  tls: 0,
  timeoutMs: 0,
  retryMs: 0,
})
const readKeys = keysOf<ReadOptions>({
  stream: 0,
  streamPrefix: 0,
  type: 0,
  fromVersion: 0,
  after: 0,
  before: 0,
  direction: 0,
  limit: 0,
  consistency: 0,
  annotate: 0,
  origin: 0,
})

export interface EventPage {
  readonly events: readonly StoredEvent[]
  /** Pass it as `after` to read on, or as `before` when reading backward. */
  readonly next: string
  /** The history that the positions belong to. Absent from a server of an earlier release. */
  readonly origin?: string
  /** With `stream`: its current version. */
  readonly version?: number
}

export interface ErasureJob {
  /** `done` once no node has the stream's key or its rows. */
  readonly state: 'running' | 'done'
  readonly nodes: readonly number[]
  readonly waits_for: readonly string[]
  /** Of the erasures that shared a rebuild. Absent if no node had the tenant's tables, or all have restarted since. */
  readonly changes?: ErasureReport
}

interface FeedOptions {
  readonly signal: AbortSignal | undefined
  /** Of the feed that broke. */
  readonly origin?: string | undefined
}

interface CallOptions {
  readonly body?: unknown
  readonly timeoutMs?: number
  /** Default: true for GET and DELETE. */
  readonly isIdempotent?: boolean
}

const timeoutMsDefault = 30_000
/** Work that grows with the log. */
const longMs = 600_000
/** A feed leaves its node after two missed keep-alives. */
const feedSilenceMs = 2 * keepAliveMs + 1_000

/** The HTTP API with types. Every method throws CratonError with the code that the server answered. */
export class CratonClient {
  readonly #options: ClientOptions
  readonly #transport: HttpClient
  #endpoint = 0
  /** For each feed, the endpoint after its own. */
  readonly #nextEndpoints = new WeakMap<HttpResponse, number>()
  /** Those of the region that the tenant lives in, once that is known. */
  #endpoints: readonly string[]

  constructor(options: ClientOptions) {
    warnUnknown('CratonClient', options, clientKeys)
    this.#options = options
    this.#endpoints = options.endpoints
    this.#transport = new HttpClient(options.tls)
  }

  /** Appends events, all or none. They get their ids here, so that an answer that is lost on the way is asked for again: each is written
   *  once. A server with too much to do says when to come back, and that is waited for. */
  append({ events = [], ...rest }: Append): Promise<Appended> {
    const body = {
      ...rest,
      events: events.map((event) => ({ ...event, id: event.id ?? randomUUID() })),
    }
    return this.#json('POST', this.#tenant('/events'), { body, isIdempotent: events.length > 0 })
  }

  async read(options: ReadOptions = {}): Promise<readonly StoredEvent[]> {
    return (await this.readPage(options)).events
  }

  /** Like `read`, and also tells where to go on. */
  readPage(options: ReadOptions = {}): Promise<EventPage> {
    return this.#json('GET', this.#tenant(`/events?${query(options)}`))
  }

  /** Events from a position on, then those to come, until the signal or the loop ends. When the node that sends them is gone, frozen or without a leader, the next one
   *  goes on behind the last event.
   *  @throws history_changed when a recovery has abandoned that event; erased when the one stream that is followed is erased. */
  async *follow({
    signal,
    ...read
  }: ReadOptions & { readonly signal?: AbortSignal } = {}): AsyncGenerator<
    StoredEvent,
    void,
    undefined
  > {
    let { after = -1 } = read
    let feed = await this.#openFeed(read, { signal })
    for (;;) {
      const { body, headers } = feed
      try {
        for await (const line of readLines(body, { dropsUnfinished: true })) {
          if (line.startsWith('data:{')) throwIfFinal(line.slice(5))
          if (!line.startsWith('data: ')) continue
          const event = JSON.parse(line.slice(6)) as StoredEvent
          after = Number(event.position)
          yield event
        }
      } catch (error) {
        if (
          signal?.aborted === true ||
          error instanceof SyntaxError ||
          error instanceof CratonError
        )
          throw error
      } finally {
        body.destroy()
      }
      // A server of an earlier release ignores the header, where it would refuse the parameter.
      const origin = headers[originHeader]?.toString()
      await setTimeout(retryPauseMs, undefined, { signal })
      this.#endpoint = this.#nextEndpoints.get(feed) ?? this.#endpoint
      feed = await this.#openFeed({ ...read, after }, { signal, origin })
    }
  }

  receipt(position: number | string): Promise<string> {
    return this.#text('GET', this.#tenant(`/receipts/${position}`))
  }

  async cursor(name: string): Promise<number> {
    const path = this.#tenant(`/cursors/${encodeURIComponent(name)}`)
    return Number((await this.#json<{ position: string }>('GET', path)).position)
  }

  /** A number that a double cannot hold is a string, also inside `jsonb`. */
  async sql(sql: string, params: readonly unknown[] = []): Promise<SqlResult> {
    const body = { sql, params: params.map((value) => value ?? null) }
    const timeoutMs = this.#options.timeoutMs ?? longMs
    const call = { body, timeoutMs, isIdempotent: true }
    return parseKeepingDigits(await this.#text('POST', this.#tenant('/sql'), call)) as SqlResult
  }

  migrate(
    name: string,
    sql: string,
  ): Promise<{
    readonly position?: string
    readonly applied: boolean
    readonly failed?: readonly Projection[]
    /** What may give other rows in a rebuild. */
    readonly warnings?: readonly string[]
  }> {
    const call = { body: { name, sql }, timeoutMs: longMs, isIdempotent: true }
    return this.#json('POST', this.#tenant('/migrations'), call)
  }

  schema(): Promise<Schema> {
    return this.#json('GET', this.#tenant('/schema'), {
      timeoutMs: this.#options.timeoutMs ?? longMs,
    })
  }

  projections(): Promise<{ readonly projections: readonly Projection[]; readonly tip: string }> {
    return this.#json('GET', this.#tenant('/projections'), {
      timeoutMs: this.#options.timeoutMs ?? longMs,
    })
  }

  rebuild(projection: string): Promise<{ readonly rows: number }> {
    return this.#json(
      'POST',
      this.#tenant(`/projections/${encodeURIComponent(projection)}:rebuild`),
      { body: {}, timeoutMs: longMs, isIdempotent: true },
    )
  }

  /** Lets a stopped projection go on without the event at which it stopped. @returns its new state: it may have stopped again. */
  park(projection: string, position: number | string): Promise<Projection> {
    return this.#json('POST', this.#tenant('/parked-events'), {
      body: { projection, position: String(position) },
      timeoutMs: longMs,
    })
  }

  /** Reports which rows an erasure would change. It takes as long as a rebuild. */
  previewErasure(stream: string): Promise<ErasureReport> {
    const path = this.#tenant(`/streams/${encodeURIComponent(stream)}/erasure-preview`)
    return this.#json('POST', path, { body: {}, timeoutMs: longMs, isIdempotent: true })
  }

  /** Whether an erasure is done, and then what it changed. */
  job(job: string): Promise<ErasureJob> {
    return this.#json('GET', `/v1/jobs/${encodeURIComponent(job)}`)
  }

  erase(stream: string): Promise<{ readonly job: string }> {
    return this.#json('DELETE', this.#tenant(`/streams/${encodeURIComponent(stream)}`))
  }

  /** Erases a whole tenant permanently, with its key and its tables. `job` tells when that is done. */
  eraseTenant(id: number): Promise<{ readonly job: string }> {
    return this.#json('DELETE', `/v1/tenants/${encodeURIComponent(id)}`)
  }

  /** Any call of the API that answers JSON. */
  async call<Value>(method: string, path: string, body?: unknown): Promise<Value> {
    return this.#json<Value>(method, path, { body })
  }

  /** Ends the connections that are kept for later calls. */
  close(): void {
    this.#transport.close()
  }

  /** Tries the nodes in turn. What may have taken effect is not sent again.
   *  @param options `follow`: the answer goes on without end. */
  async request(
    method: string,
    path: string,
    body?: unknown,
    options: {
      readonly follow?: true
      readonly origin?: string | undefined
      readonly signal?: AbortSignal | undefined
      readonly timeoutMs?: number | undefined
    } = {},
  ): Promise<HttpResponse> {
    const { apiKey, timeoutMs = timeoutMsDefault } = this.#options
    const call = {
      method,
      headers: {
        ...(body === undefined ? {} : { 'content-type': 'application/json' }),
        ...(options.follow === true ? { accept: 'text/event-stream' } : {}),
        ...(options.origin === undefined ? {} : { [originHeader]: options.origin }),
        ...(apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` }),
      },
      ...(body === undefined ? {} : { body: exactJson(body) }),
      signal: options.signal,
      timeoutMs: options.follow === true ? feedSilenceMs : (options.timeoutMs ?? timeoutMs),
      frozenMs: (options.timeoutMs ?? timeoutMs) > timeoutMsDefault ? timeoutMsDefault : undefined,
    }
    const first = this.#endpoint
    for (let attempt = 1; ; attempt += 1) {
      const endpoints = this.#endpoints
      const endpoint = endpoints[(first + attempt - 1) % endpoints.length] ?? ''
      try {
        const answer = await requestFrom(this.#transport, endpoint, path, call)
        emitResponseWarnings(answer.headers)
        if (options.follow === true) this.#nextEndpoints.set(answer, first + attempt)
        if (answer.status < 400) return answer
        throw await toError(answer)
      } catch (error) {
        const elsewhere = regionOf(error, endpoint)
        if (elsewhere.length > 0 && attempt <= endpoints.length) {
          this.#endpoints = elsewhere
          continue
        }
        if (options.signal?.aborted === true) throw error
        if (error instanceof CratonError && error.code !== 'unavailable') throw error
        this.#endpoint = first + attempt
        if (error instanceof CratonError) throw error
        if (attempt >= endpoints.length || !isRefused(error)) throw unreachable(endpoint, error)
      }
    }
  }

  #openFeed(read: ReadOptions, options: FeedOptions): Promise<HttpResponse> {
    const path = this.#tenant(`/events?${query(read)}`)
    return retry(() => this.request('GET', path, undefined, { follow: true, ...options }), {
      isIdempotent: true,
      retryMs: this.#options.retryMs,
      signal: options.signal,
    })
  }

  async #json<Value>(method: string, path: string, options?: CallOptions): Promise<Value> {
    return JSON.parse(await this.#text(method, path, options)) as Value
  }

  #text(method: string, path: string, options: CallOptions = {}): Promise<string> {
    const { body, timeoutMs, isIdempotent = /^(GET|DELETE)$/i.test(method) } = options
    const call = async (): Promise<string> => {
      const response = await this.request(method, path, body, { timeoutMs })
      return response.text().catch((cause: unknown) => {
        const message = `the response was cut off: ${(cause as Error).message}`
        throw new CratonError('unavailable', message, { outcome: 'unknown' }, { cause })
      })
    }
    return retry(call, {
      isIdempotent,
      reportsRateLimit: method === 'GET',
      retryMs: this.#options.retryMs,
    })
  }

  #tenant(path: string): string {
    return `/v1/tenants/${encodeURIComponent(this.#options.tenant ?? 1)}${path}`
  }
}

/** A feed's last message says why it ends. After `unavailable`, another attempt can continue it. */
function throwIfFinal(text: string): void {
  const { code, detail, ...fields } = JSON.parse(text) as { code: ErrorCode; detail: string }
  if (code !== 'unavailable') throw new CratonError(code, detail, fields)
}

/** What a server that is being stopped answers, or a proxy in front of one. */
const isGone = (status: number): boolean => [502, 503, 504].includes(status)

async function toError(response: HttpResponse): Promise<CratonError> {
  const { status } = response
  const text = await response.text()
  try {
    const { code, detail, ...fields } = JSON.parse(text) as { code: ErrorCode; detail: string }
    if (code in errorTable) return new CratonError(code, detail, fields)
  } catch {
    // It is not an answer of craton.
  }
  const message = `${status} ${text.slice(0, 200)}`
  return new CratonError(isGone(status) ? 'unavailable' : 'internal', message, {
    outcome: 'unknown',
  })
}

/** Where another region's cluster answers for the tenant; empty when that is not the reason. */
function regionOf(error: unknown, asked: string): readonly string[] {
  if (!(error instanceof CratonError) || error.code !== 'wrong_region') return []
  const { endpoints } = error.fields
  if (!Array.isArray(endpoints)) return []
  // A call that was encrypted stays so: it may carry an API key.
  const scheme = asked.startsWith('https:') ? 'https' : 'http'
  return endpoints.map((address) =>
    String(address).includes('://') ? String(address) : `${scheme}://${String(address)}`,
  )
}

/** Nothing was sent. */
const isRefused = (error: unknown): boolean =>
  ['ECONNREFUSED', 'ENOTFOUND', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')

function unreachable(endpoint: string, error: unknown): CratonError {
  const { message } = error as Error
  const outcome = isRefused(error) ? 'not-applied' : 'unknown'
  return new CratonError(
    'unavailable',
    `no answer from ${endpoint}: ${message}`,
    { outcome },
    { cause: error },
  )
}

function query(options: ReadOptions): string {
  warnUnknown('read', options, readKeys)
  const { stream, type, after, origin, before, direction, limit, consistency, annotate } = options
  const renamed = { stream_prefix: options.streamPrefix, from_version: options.fromVersion }
  const all = {
    stream,
    after,
    origin,
    before,
    direction,
    limit,
    consistency,
    annotate,
    ...renamed,
  }
  const given = Object.entries(all)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]): [string, string] => [name, String(value)])
  // No event has the empty type, so an empty list selects none.
  const types = type === undefined ? [] : [type].flat()
  if (type !== undefined && types.length === 0) types.push('')
  const parameters = new URLSearchParams(given)
  for (const each of types) parameters.append('type', each)
  return parameters.toString()
}
